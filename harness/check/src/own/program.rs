//! A model as a program. It reads a question from each line of its stdin, and writes a line with the
//! list of states after the operation.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use parking_lot::Mutex;
use workloads::checker::transitions::{Call, Transitions};
use workloads::history::Value;

use super::Question;

/// The timeout for an answer of the program.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// Maximum length of an answer, in bytes.
const BYTES_MAX: usize = 16 << 20;

/// A running program.
pub(super) struct Program(Mutex<Pipes>);

struct Pipes {
    child: Child,
    /// None once the program was told to end.
    questions: Option<ChildStdin>,
    answers: ChildStdout,
    /// Bytes that were read beyond the last answer.
    rest: Vec<u8>,
}

impl Program {
    /// Starts the program in a file.
    pub(super) fn start(path: &Path) -> anyhow::Result<Program> {
        if let Some(flaw) = flaw_of_script(path) {
            return Err(anyhow!("cannot start the model {}: {flaw}", path.display()));
        }
        let full = std::path::absolute(path)?;
        let mut command = Command::new(full);
        // Ctrl-C must not end the program before the check has ended.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        // SAFETY: the call only sets an attribute of the new process.
        unsafe {
            command.pre_exec(|| {
                // The program must not outlive this one.
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                Ok(())
            });
        }
        let mut child = command.spawn().map_err(|error| {
            anyhow!(
                "cannot start the model {}: {error}\n\
                 hint: a program must be executable (chmod +x) and begin with a line such as \
                 #!/usr/bin/env python3; a filter for jq must end with .jq",
                path.display()
            )
        })?;
        let (questions, answers) = (child.stdin.take(), child.stdout.take());
        let answers = answers.ok_or_else(|| anyhow!("the model has no stdout"))?;
        Ok(Program(Mutex::new(Pipes { child, questions, answers, rest: Vec::new() })))
    }
}

/// The reason why the first line of a script cannot start its interpreter.
fn flaw_of_script(path: &Path) -> Option<String> {
    /// The kernel reads at most this many bytes of a shebang line.
    const LINE_MAX: u64 = 256;
    const MARKED: &[&[u8]] = &[b"\xef\xbb\xbf#!", b"\xff\xfe", b"\xfe\xff", b"#\0!\0", b"\0#\0!"];
    let mut beginning = Vec::new();
    File::open(path).ok()?.take(LINE_MAX).read_to_end(&mut beginning).ok()?;
    if MARKED.iter().any(|mark| beginning.starts_with(mark)) {
        let flaw =
            "it has a byte-order mark, or is in UTF-16\nhint: save it as UTF-8 without a mark";
        return Some(flaw.to_owned());
    }
    let text = String::from_utf8_lossy(beginning.strip_prefix(b"#!")?);
    let line = text.split('\n').next()?;
    if line.contains('\r') {
        let flaw = "its line ends have carriage returns (CRLF)\nhint: save it with Unix line ends \
            (LF), for example with dos2unix";
        return Some(flaw.to_owned());
    }
    let interpreter = line.split_whitespace().next()?;
    (!Path::new(interpreter).exists())
        .then(|| format!("its interpreter {interpreter} does not exist"))
}

impl Transitions for Program {
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String> {
        let mut pipes = self.0.lock();
        let mut question =
            serde_json::to_vec(&Question::new(state, call)).map_err(|error| error.to_string())?;
        question.push(b'\n');
        let Some(questions) = &mut pipes.questions else {
            return Err("the model's program has exited".to_owned());
        };
        if questions.write_all(&question).is_err() {
            return Err(pipes.ended());
        }
        let answer = pipes.line()?;
        match answer.parse() {
            Ok(Value::List(states)) => Ok(states.to_vec()),
            _ => Err(format!(
                "expected a line with the list of states after the operation, such as [7], or [] if \
                it is impossible, got `{}`",
                answer.chars().take(200).collect::<String>()
            )),
        }
    }
}

impl Pipes {
    /// The next line of the program.
    fn line(&mut self) -> Result<String, String> {
        let began = Instant::now();
        let mut line = std::mem::take(&mut self.rest);
        loop {
            if let Some(end) = line.iter().position(|&byte| byte == b'\n') {
                self.rest = line.split_off(end + 1);
                return Ok(String::from_utf8_lossy(&line[..end]).trim().to_owned());
            }
            let left = ANSWER_MAX.saturating_sub(began.elapsed());
            let timeout = PollTimeout::try_from(left).unwrap_or(PollTimeout::ZERO);
            let mut ready = [PollFd::new(self.answers.as_fd(), PollFlags::POLLIN)];
            if matches!(poll(&mut ready, timeout), Ok(0)) {
                return Err(format!("no answer within {} s", ANSWER_MAX.as_secs()));
            }
            let mut buffer = [0; 1 << 13];
            match self.answers.read(&mut buffer) {
                Ok(0) => return Err(self.ended()),
                Ok(length) => line.extend_from_slice(&buffer[..length]),
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.to_string()),
            }
            if line.len() > BYTES_MAX {
                return Err(format!("an answer of more than {} MiB", BYTES_MAX >> 20));
            }
        }
    }

    /// Says how the program ended.
    fn ended(&mut self) -> String {
        self.questions = None;
        match self.child.wait() {
            Ok(status) => format!("the program ended early ({status})"),
            Err(error) => error.to_string(),
        }
    }
}

impl Drop for Pipes {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
