//! A running client program: each request and each reply is a JSON object on one line.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use platform::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use workloads::generator::Invocation;
use workloads::history::effect::Effects;
use workloads::history::{EventKind, Value};

use super::failure::{ANSWERED, ENDED, NOT_OPEN, WROTE};
use super::idle_programs::IdlePrograms;
use super::messages::{self, Messages};
use super::start_slots::StartSlots;
use crate::adapted::assertions;
use crate::adapted::temporary::Owners;
use crate::adapter_file::containers::Stage;
use crate::adapter_file::mistake::Mistake;
use crate::adapter_file::scope::Scope;
use crate::{Adapter, SystemOptions};

/// Longest reply.
const LINE_BYTES_MAX: u64 = 64 << 20;

/// Time for the answer to `status`, unless the adapter file sets another.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// A request to the client program.
#[derive(Debug, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub(super) enum Request<'a> {
    /// The first request: the node and the workload.
    Open {
        /// The workload.
        workload: &'a str,
        /// The name of the run, which is unique.
        run: &'a str,
        /// The address of the node.
        address: String,
        /// The output of `cluster.init`.
        #[serde(skip_serializing_if = "Option::is_none")]
        init: Option<&'a str>,
    },
    /// An operation.
    Invoke { f: &'a str, key: Option<&'a Value>, value: &'a Value },
    /// Asks whether the node serves, and whether it leads.
    Status,
    /// Tells a concurrent program that a client has ended. It has no reply.
    Close,
}

impl<'a> Request<'a> {
    pub(super) fn of(Invocation { f, key, value }: &'a Invocation) -> Request<'a> {
        Request::Invoke { f, key: key.as_ref(), value }
    }
}

/// The run that the programs are started for.
#[derive(Debug)]
pub(super) struct RunContext {
    adapter: Adapter,
    options: SystemOptions,
    /// The client addresses, once the nodes were started.
    nodes: Mutex<BTreeMap<NodeId, SocketAddr>>,
    /// The command for those addresses, once it was needed.
    command: Mutex<Option<ClientCommand>>,
    pub(super) status_timeout: Duration,
    /// The output of `cluster.init`.
    pub(super) init: Mutex<Option<String>>,
    /// Log for their output on stderr.
    messages: Messages,
    assertions: Option<PathBuf>,
    /// Number of programs so far.
    started: AtomicU64,
    pub(super) start_slots: StartSlots,
    pub(super) idle: IdlePrograms,
}

#[derive(Debug, Clone)]
struct ClientCommand {
    argv: Vec<String>,
    environment: Vec<(String, String)>,
    stage: Option<Stage>,
}

impl RunContext {
    pub(super) fn new(adapter: &Adapter, options: &SystemOptions) -> RunContext {
        RunContext {
            adapter: adapter.clone(),
            options: options.clone(),
            nodes: Mutex::default(),
            command: Mutex::default(),
            init: Mutex::default(),
            status_timeout: adapter.client.status_timeout.unwrap_or(STATUS_TIMEOUT),
            messages: Messages::new(options.folder.as_ref().map(|run| run.join(messages::FILE))),
            assertions: assertions::folder(adapter, options),
            started: AtomicU64::new(0),
            start_slots: StartSlots::default(),
            idle: IdlePrograms::default(),
        }
    }

    /// Whether the programs take requests with ids.
    pub(super) fn is_concurrent(&self) -> bool {
        self.adapter.client.concurrent
    }

    pub(super) fn follows_leader(&self) -> bool {
        self.adapter.follows_leader()
    }

    pub(super) fn effects(&self, workload: &str) -> &Effects {
        self.adapter.effects(workload)
    }

    /// The workload of programs that make no operations.
    pub(super) fn first_workload(&self) -> &'static str {
        self.options.workload
    }

    pub(super) fn set_nodes(&self, nodes: &BTreeMap<NodeId, SocketAddr>) {
        let mut known = self.nodes.lock();
        if *known != *nodes {
            known.clone_from(nodes);
            *self.command.lock() = None;
        }
    }

    fn render(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> Result<ClientCommand, Mistake> {
        let RunContext { adapter, options, .. } = self;
        let scope = Scope::new(adapter).of_run(options).with_peers(nodes);
        let argv = scope.render_command("client.run", &adapter.client.run)?;
        let environment = scope.render_environment("client.env", &adapter.client.env)?;
        let stage = adapter.client_stage(options.folder.as_deref());
        let stage = stage.map_err(|error| Mistake::new("client.image", error.to_string()))?;
        Ok(ClientCommand { argv, environment, stage })
    }

    /// The adapter file's command for the node with this address.
    fn described_command(&self, address: SocketAddr) -> Result<ClientCommand, Mistake> {
        let nodes = self.nodes.lock();
        let mut rendered = self.command.lock();
        let mut command = match &*rendered {
            Some(command) => command.clone(),
            None => rendered.insert(self.render(&nodes)?).clone(),
        };
        let own = nodes.iter().find(|(_, known)| **known == address).map(|(node, _)| *node);
        let owners = Owners::new(self.options.folder.as_deref(), nodes.keys().copied(), own);
        let values = command.environment.iter_mut().map(|(_, value)| value);
        for text in command.argv.iter_mut().chain(values) {
            *text = owners.rewrite_tmp_paths(text);
        }
        Ok(command)
    }

    /// The command of one more program.
    fn command(&self, address: SocketAddr) -> io::Result<Command> {
        let ClientCommand { mut argv, mut environment, stage } = self.described_command(address)?;
        if let Some(folder) = &self.assertions {
            let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
            environment.extend(assertions::environment(folder, "client", number)?);
        }
        if let Some(mut stage) = stage {
            stage.container.environment.append(&mut environment);
            assertions::add_library(&mut stage.container);
            argv = stage.container.host_command(stage.with_entrypoint(argv));
        }
        let [program, arguments @ ..] = argv.as_slice() else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        let mut command = Command::new(program);
        command.args(arguments).envs(environment);
        Ok(command)
    }
}

/// Outcome of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ReplyKind {
    /// The operation took effect.
    Ok,
    /// The operation had no effect and never will.
    Fail,
    /// The operation may have taken effect.
    Info,
}

impl From<ReplyKind> for EventKind {
    fn from(kind: ReplyKind) -> EventKind {
        match kind {
            ReplyKind::Ok => EventKind::Ok,
            ReplyKind::Fail => EventKind::Fail,
            ReplyKind::Info => EventKind::Info,
        }
    }
}

/// A reply of the client program.
#[derive(Debug, Deserialize)]
pub(super) struct Reply {
    #[serde(rename = "type")]
    pub(super) kind: ReplyKind,
    /// The id of the request, from a concurrent program.
    #[serde(default, deserialize_with = "if_it_fits")]
    pub(super) id: Option<u64>,
    /// None if the reply has no such field, which differs from null.
    #[serde(default, deserialize_with = "present")]
    pub(super) value: Option<Value>,
    pub(super) error: Option<String>,
    /// In a `fail`: whether it is a correct "no" of the system.
    #[serde(default, deserialize_with = "if_it_fits")]
    pub(super) served: Option<bool>,
    /// In a `fail` or `info`: whether the program has found the node's answer impossible.
    #[serde(default, deserialize_with = "if_it_fits")]
    pub(super) unexpected: Option<bool>,
    /// In a status: whether the node believes that it leads.
    #[serde(default)]
    pub(super) leads: bool,
    /// In a status: if two nodes believe that they lead, the one with the higher term does.
    #[serde(default)]
    pub(super) term: u64,
    /// In a status: the position that the node's own replica has reached.
    pub(super) committed: Option<u64>,
    /// In a status: the node's wall clock, in nanoseconds since 1970.
    #[serde(default, deserialize_with = "if_it_fits")]
    pub(super) wall_clock: Option<i64>,
    /// In a status: the version of the running node.
    #[serde(default, deserialize_with = "if_it_fits")]
    pub(super) version: Option<String>,
}

fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

/// Deserializes a field only if its value has the expected type. Other fields of a reply are ignored, so a program may
/// use such a name for something else.
fn if_it_fits<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    field: D,
) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(serde_json::Value::deserialize(field)?).ok())
}

/// A running client program. Dropping this value ends it.
pub(super) struct Program {
    /// Purpose and process id, such as `client of n2 [4711]`.
    name: String,
    messages: Messages,
    child: Child,
    /// The output of `cluster.init` that it was given.
    init: Option<String>,
    pub(super) stream: BufReader<UnixStream>,
}

impl Program {
    /// Starts the program, and tells it which node to use. Its messages are shown under `name`.
    pub(super) async fn start(
        context: &RunContext,
        name: &str,
        address: SocketAddr,
        workload: &str,
    ) -> io::Result<Program> {
        let mut command = context.command(address)?;
        let program = command.get_program().display().to_string();
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let input = OwnedFd::from(theirs.try_clone()?);
        let mut child = command
            .stdin(Stdio::from(input))
            .stdout(Stdio::from(OwnedFd::from(theirs)))
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("run {}: {error}", record::program::shown(&program)),
                )
            })?;
        // The command holds the other end of the socket, which would hide the end of the program.
        drop(command);
        let stderr = child.stderr.take();
        let name = format!("{name} [{}]", child.id());
        let stream = BufReader::new(UnixStream::from_std(ours)?);
        let RunContext { options: SystemOptions { cluster: run, .. }, messages, .. } = context;
        let messages = messages.clone();
        let init = context.init.lock().clone();
        let mut program = Program {
            init: init.clone(),
            name: name.clone(),
            messages: messages.clone(),
            child,
            stream,
        };
        if let Some(stderr) = stderr {
            messages.spawn_pipe_reader(name, stderr.into())?;
        }
        let open =
            Request::Open { workload, run, address: address.to_string(), init: init.as_deref() };
        match program.ask(&open).await? {
            Reply { kind: ReplyKind::Ok, .. } => Ok(program),
            reply => Err(io::Error::other(match reply.error {
                Some(error) => format!("{NOT_OPEN}: {error}"),
                None => NOT_OPEN.to_owned(),
            })),
        }
    }

    /// Sends a request and waits for the reply. After an error the program must not be used again.
    pub(super) async fn ask(&mut self, request: &Request<'_>) -> io::Result<Reply> {
        // Output from before the first request is read as its reply.
        if !matches!(request, Request::Open { .. }) {
            self.refuse_unasked()?;
        }
        let mut line = serde_json::to_string(request)?;
        line.push('\n');
        self.stream.get_mut().write_all(line.as_bytes()).await.map_err(program_ended_error)?;
        read_reply(&mut self.stream).await
    }

    /// Whether it knows the latest output of `cluster.init`.
    pub(super) fn is_current(&self, context: &RunContext) -> bool {
        self.init == *context.init.lock()
    }

    /// Ends a program that has not answered in time. Faults cause such timeouts all the time, so the
    /// reason goes only to the log.
    pub(super) fn end_after_timeout(self, reason: &str) {
        self.messages.log(&format!("{}: ended by the harness: {reason}", self.name));
    }

    /// Ends a program that has broken the protocol, and shows the reason.
    pub(super) fn end(self, reason: &str) {
        self.messages.show(&format!("{}: ended by the harness: {reason}", self.name));
    }

    /// Refuses output without a request. It would be taken for the next reply, and each later reply
    /// for the wrong request.
    fn refuse_unasked(&mut self) -> io::Result<()> {
        let mut unasked = self.stream.buffer().to_vec();
        if unasked.is_empty() {
            let mut more = [0; LINE_SHOWN];
            match self.stream.get_ref().try_read(&mut more) {
                Ok(length) => unasked.extend(&more[..length]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(program_ended_error(error)),
            }
        }
        let shown = shortened(String::from_utf8_lossy(&unasked).trim_end());
        Err(if unasked.is_empty() {
            program_ended_error(io::ErrorKind::UnexpectedEof.into())
        } else {
            io::Error::other(format!("{WROTE} `{shown}` without a request"))
        })
    }
}

pub(super) async fn read_reply(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Reply> {
    let mut reply = read_line(stream).await?;
    if reply.starts_with(assertions::PYTHON_BANNER) {
        read_line(stream).await?;
        reply = read_line(stream).await?;
    }
    serde_json::from_str(&reply).map_err(|error| {
        let shown = shortened(reply.trim_end());
        io::Error::other(format!("{ANSWERED} `{shown}`, which is no reply: {error}"))
    })
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    stream.take(LINE_BYTES_MAX).read_line(&mut line).await.map_err(program_ended_error)?;
    if line.ends_with('\n') {
        Ok(line)
    } else {
        Err(program_ended_error(io::ErrorKind::UnexpectedEof.into()))
    }
}

pub(super) fn program_ended_error(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{ENDED} ({error})"))
}

/// Number of characters of a program's output that are shown in an error.
const LINE_SHOWN: usize = 200;

pub(crate) fn shortened(line: &str) -> String {
    match line.char_indices().nth(LINE_SHOWN) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The program has no state to save. If it has ended already, nothing is left to do.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
