//! The folder through which the programs in a node's container report to the harness.
//!
//! ```text
//! node.sdk        the SDKs in the node              ──> assertions/n1-START.jsonl
//! command-0.sdk   those in a running test command   ──> assertions/n1-command-NUMBER.jsonl
//! scripts.sdk     $ANTITHESIS_OUTPUT_DIR/sdk.jsonl  ──> assertions/n1.jsonl
//! node.random     the state of their random numbers; each command has such a file too
//! stop-faults     the socket of $ANTITHESIS_STOP_FAULTS
//! ```

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use images::sdk::{CHANNELS, STOP_FAULTS};
use images::{Bind, Container};
use parking_lot::Mutex;
use platform::NodeId;

use super::assertion_pipe::AssertionPipe;
use super::assertions::{self, FILE_VARIABLE, FOLDER_VARIABLE, LIBRARY_VARIABLE};
use super::stop_requests::StopRequests;
use crate::seed::stream_seed;
use crate::{Adapter, SystemOptions};

const SCRIPTS: &str = "scripts.sdk";

/// Numbers the runs of this process. `doctor` makes several, and the name of a run is too long for a socket.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// The channels of all nodes of a run.
pub(crate) struct Channels {
    /// A folder in memory.
    root: PathBuf,
    pub(crate) assertions: PathBuf,
    seed: u64,
    nodes: Mutex<BTreeMap<NodeId, NodeChannels>>,
    pub(super) stop_requests: Arc<StopRequests>,
}

struct NodeChannels {
    main: AssertionPipe,
    scripts: AssertionPipe,
    /// The pipes for test commands. They are reused, because a command may leave a process behind that still writes.
    commands: Vec<Arc<AssertionPipe>>,
}

/// The channel of one test command. No other command gets it until this is dropped.
pub(crate) struct CommandChannel {
    pub(crate) environment: Vec<(String, String)>,
    _pipe: Arc<AssertionPipe>,
}

impl Channels {
    /// None if the run or its adapter file has no assertions.
    pub(super) fn new(adapter: &Adapter, options: &SystemOptions) -> Option<Channels> {
        Some(Channels {
            assertions: assertions::folder(adapter, options)?,
            root: images::layers_folder()
                .join(format!("channels-{}", RUNS.fetch_add(1, Ordering::Relaxed))),
            seed: options.seed,
            nodes: Mutex::default(),
            stop_requests: Arc::default(),
        })
    }

    /// Prepares a container for the start with this number.
    pub(super) fn connect(
        &self,
        container: &mut Container,
        node: NodeId,
        start: u64,
    ) -> io::Result<()> {
        let mut nodes = self.nodes.lock();
        let own = match nodes.entry(node) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.create(node)?),
        };
        container.has_sdk_library = true;
        container.binds.push(Bind { inside: CHANNELS.into(), outside: self.folder(node) });
        container.environment.extend(self.assign(
            &own.main,
            node,
            "node",
            &format!("{node}-{start}"),
        )?);
        container.environment.extend([
            (
                FOLDER_VARIABLE.to_owned(),
                self.assertions.join(node.to_string()).display().to_string(),
            ),
            ("ANTITHESIS_STOP_FAULTS".to_owned(), STOP_FAULTS.to_owned()),
        ]);
        Ok(())
    }

    pub(crate) fn for_command(&self, node: NodeId, number: u64) -> io::Result<CommandChannel> {
        let mut nodes = self.nodes.lock();
        let pipes = &mut nodes.get_mut(&node).ok_or(io::ErrorKind::NotFound)?.commands;
        let free =
            pipes.iter().position(|pipe| Arc::strong_count(pipe) == 1).unwrap_or(pipes.len());
        let channel = format!("command-{free}");
        if free == pipes.len() {
            pipes.push(Arc::new(AssertionPipe::create(
                &self.folder(node).join(format!("{channel}.sdk")),
            )?));
        }
        let environment =
            self.assign(&pipes[free], node, &channel, &format!("{node}-command-{number}"))?;
        Ok(CommandChannel { environment, _pipe: pipes[free].clone() })
    }

    /// The files to which the present container of a node reports.
    pub(crate) fn files_of(&self, node: NodeId) -> Vec<PathBuf> {
        self.nodes
            .lock()
            .get(&node)
            .map_or(Vec::new(), |own| vec![own.main.file(), own.scripts.file()])
    }

    /// Returns when the files have all that was written so far. Fails if assertions were lost.
    pub(crate) fn flush(&self) -> Result<(), String> {
        let nodes = self.nodes.lock();
        let pipes = nodes.values().flat_map(|own| {
            [&own.main, &own.scripts].into_iter().chain(own.commands.iter().map(AsRef::as_ref))
        });
        Vec::from_iter(pipes.map(AssertionPipe::flush)).into_iter().collect()
    }

    fn folder(&self, node: NodeId) -> PathBuf {
        self.root.join(node.to_string())
    }

    fn create(&self, node: NodeId) -> io::Result<NodeChannels> {
        let folder = self.folder(node);
        let output = self.assertions.join(node.to_string());
        for (path, mode) in [(&folder, 0o755), (&self.assertions, 0o755), (&output, 0o777)] {
            fs::create_dir_all(path)?;
            if images::has_all_users() {
                fs::set_permissions(path, Permissions::from_mode(mode))?;
            }
        }
        symlink(Path::new(CHANNELS).join(SCRIPTS), output.join("sdk.jsonl"))?;
        self.stop_requests.listen(&folder.join("stop-faults"))?;
        let scripts = AssertionPipe::create(&folder.join(SCRIPTS))?;
        scripts.redirect(output.with_extension("jsonl"));
        Ok(NodeChannels {
            main: AssertionPipe::create(&folder.join("node.sdk"))?,
            scripts,
            commands: Vec::new(),
        })
    }

    /// Gives a channel to a program such as `n1-command-7`. Returns the variables of that program.
    fn assign(
        &self,
        pipe: &AssertionPipe,
        node: NodeId,
        channel: &str,
        program: &str,
    ) -> io::Result<Vec<(String, String)>> {
        pipe.redirect(self.assertions.join(format!("{program}.jsonl")));
        let random = format!("{channel}.random");
        // A process may have mapped the file, so it must never be empty.
        let mut state = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.folder(node).join(&random))?;
        state.write_all(&stream_seed(self.seed, program).to_le_bytes())?;
        state.set_permissions(Permissions::from_mode(0o666))?;
        let path = format!("{CHANNELS}/{channel}.sdk");
        Ok(vec![
            (FILE_VARIABLE.to_owned(), path.clone()),
            (LIBRARY_VARIABLE.to_owned(), path),
            ("BREAKWATER_RANDOM".to_owned(), format!("{CHANNELS}/{random}")),
        ])
    }
}
