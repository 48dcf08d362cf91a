//! Finds the program's own frame in a stack trace of Rust, Go, C, C++, Java, Python or Node.js. Pure.

use std::path::Path;

/// Functions that only report a crash, or that the crashed code has called.
const RUNTIME_FUNCTIONS: &str = "panic free raise gsignal abort killpg malloc operator";
/// The beginnings of more such functions, and of the standard libraries of Java and Rust.
const RUNTIME_PREFIXES: &str = "__ pthread_ go.uber.org/zap java. jdk. sun. std:: core:: alloc::";
/// The packages of Go's standard library that report panics, or panic when they are misused.
const GO_PACKAGES: &str = "bufio bytes container context database encoding fmt internal io log maps \
                           math net os reflect regexp runtime slices sort strconv strings sync time";
/// The other packages of Go's standard library.
const GO_LIBRARIES: &str = "archive cmp compress crypto debug embed errors expvar flag go hash html \
                            image index iter mime path plugin syscall testing text unicode unique weak";
/// Parts of the paths of runtimes, and of the crate that captures Rust's backtraces.
const RUNTIME_PATHS: &str =
    "node: <frozen /rustc/ /rustlib/ /anyhow- /include/c++/ /libsanitizer/ /sysdeps/";
/// The frames at which a runtime or a signal handler has interrupted the crashed code.
const INTERRUPTIONS: [&str; 4] = ["panic(", " __sigaction", " __restore_rt", " killpg"];
/// Folders of libraries, each with the number of folders below it that differ between machines.
const LIBRARY_FOLDERS: [(&str, usize); 5] = [
    ("-packages/", 0),
    ("/node_modules/", 0),
    ("/pkg/mod/", 0),
    ("/registry/src/", 1),
    ("/rustc/", 1),
];

/// More parts of the paths of libraries. Go's `-trimpath` leaves `example.org/raft@v1.2.0/log.go`.
const OTHER_LIBRARIES: [&str; 3] = ["@v", "vendor/", "/git/checkouts/"];

/// A place in a program. The function or the file is empty if the trace does not name it.
#[derive(Debug, Default, Clone)]
pub(super) struct Frame<'a> {
    pub(super) function: String,
    file: &'a str,
    pub(super) line: Option<u32>,
}

impl<'a> Frame<'a> {
    /// `place` is `FILE`, `FILE:LINE` or `FILE:LINE:COLUMN`.
    pub(super) fn new(function: &str, place: &'a str) -> Frame<'a> {
        let (mut file, mut line) = (place.trim_start_matches("file://"), None);
        while let Some((before, number)) = file.rsplit_once(':')
            && let Ok(number) = number.parse()
        {
            (file, line) = (before, Some(number));
        }
        Frame { function: stacks::source_name(function), file, line }
    }

    /// Such as `append in wal/log.py`. `project` is the folder of the adapter file.
    pub(super) fn name(&self, project: &Path) -> String {
        let path = path_in_project(self.file, project);
        let joint = if self.function.is_empty() || path.is_empty() { "" } else { " in " };
        format!("{}{joint}{path}", self.function)
    }

    /// Whether the file is in the folder of a package manager, or in Go's standard library.
    pub(super) fn is_of_library(&self) -> bool {
        let mut folders = LIBRARY_FOLDERS.iter().map(|(folder, _)| folder).chain(&OTHER_LIBRARIES);
        folders.any(|folder| self.file.contains(folder)) || self.is_in_go_package(GO_LIBRARIES)
    }

    fn package(&self) -> &str {
        self.function.split(['.', '/']).next().unwrap_or_default()
    }

    fn is_in_go_package(&self, packages: &str) -> bool {
        // The path of a module can begin with a host such as `io.example.com`.
        self.file.ends_with(".go")
            && packages.split(' ').any(|it| it == self.package())
            && self.function.split_once('/').is_none_or(|(root, _)| root == self.package())
    }

    pub(super) fn is_of_runtime(&self) -> bool {
        let Frame { function, file, .. } = self;
        let module = stacks::functions::module(function);
        let is_script = [".py", "js", ".ts"].iter().any(|end| file.ends_with(end));
        let is_runtime_function = RUNTIME_FUNCTIONS.split(' ').any(|it| it == self.package())
            || RUNTIME_PREFIXES
                .split(' ')
                .any(|it| function.starts_with(it) || module.starts_with(it));
        self.is_in_go_package(GO_PACKAGES)
            || is_runtime_function && !is_script
            || RUNTIME_PATHS.split(' ').any(|part| file.contains(part))
            || file.contains("/python3.") && !file.contains("-packages/")
    }
}

/// The innermost frame of a stack trace that is outside of the language's runtime.
pub(super) fn own_frame(lines: &[String]) -> Option<Frame<'_>> {
    outside_of_runtime(lines).next()
}

/// The program's own function in a stack trace: the one that has called into a library, if the crash is in one.
pub(super) fn own_function(lines: &[String]) -> Option<String> {
    outside_of_runtime(lines).find(|frame| !frame.is_of_library()).map(|frame| frame.function)
}

/// The function whose recursion has overflowed the stack.
pub(super) fn recursing_function(lines: &[String]) -> Option<String> {
    let frames = Vec::from_iter(outside_of_runtime(lines));
    let own = Vec::from_iter(frames.iter().filter(|it| !it.is_of_library()).map(|it| &it.function));
    stacks::recursing_function(&own).map(|function| (*function).clone())
}

/// The frames of the crashed thread that are outside of the language's runtime, the innermost first.
fn outside_of_runtime(lines: &[String]) -> impl Iterator<Item = Frame<'_>> {
    // Go prints the crashed goroutine first.
    let mut goroutines = (0..lines.len()).filter(|it| lines[*it].starts_with("goroutine "));
    let lines = &lines[..goroutines.nth(1).unwrap_or(lines.len())];
    let is_interruption = |line: &String| INTERRUPTIONS.iter().any(|it| line.contains(it));
    let start = lines.iter().rposition(is_interruption).unwrap_or(0);
    let frames = (start..lines.len())
        .filter_map(|at| parse(&lines[at], lines.get(at + 1).map_or("", |next| next.trim())));
    frames.filter(|frame| !frame.is_of_runtime())
}

/// The frame that begins in `line`. Go and Rust print its file in the `next` line.
fn parse<'a>(line: &'a str, next: &'a str) -> Option<Frame<'a>> {
    let line = line.trim().trim_end_matches([' ', '{']);
    if let Some(rest) = line.strip_prefix("File \"") {
        // File "/db/log.py", line 8, in append
        let (file, rest) = rest.split_once("\", line ")?;
        let (number, function) = rest.split_once(" in ")?;
        Some(Frame {
            function: function.into(),
            file,
            line: number.trim_end_matches(',').parse().ok(),
        })
    } else if let Some(rest) =
        line.strip_prefix("at ").or_else(|| logs::entries::frame_of_abort(line))
    {
        // at java.base/org.db.Log.append(Log.java:12), or at async Log.append (/db/log.js:4:9)
        let (function, place) = rest.rsplit_once('(').unwrap_or(("", rest));
        let function = function.trim_start_matches("async ").split(" [as ").next()?;
        let place = place.trim_start_matches("async ").split(')').next()?;
        let frame = Frame::new(function.rsplit('/').next()?.trim(), place);
        Some(frame).filter(|it| it.line.is_some() || !function.ends_with(' ') && place != rest)
    } else if let Some(rest) = line.strip_prefix('#') {
        // #0 0x4f in append /src/log.c:12, or #0 0x4f in append+1c. ThreadSanitizer has no address.
        let (_, rest) = rest.split_once(' ').filter(|(number, _)| number.parse::<u32>().is_ok())?;
        let rest = rest.split_once(" in ").map_or(rest, |(_, rest)| rest);
        let place = rest.split(' ').rfind(|word| Frame::new("", word).line.is_some());
        let function = rest.split(['(', '+', ' ']).next()?;
        (!function.is_empty() && !function.starts_with("0x"))
            .then(|| Frame::new(function, place.unwrap_or_default()))
    } else if let Some(file) = next.split(' ').next().filter(|file| file.contains(".go:")) {
        // main.(*log).append(0xc0)
        Some(Frame::new(line.rsplit_once('(')?.0, file))
    } else if let Some((_, rest)) = line.split_once(": ").filter(|it| it.0.parse::<u32>().is_ok()) {
        // 6: db::apply
        let function = rest.rsplit(" - ").next().filter(|it| it.contains("::"))?;
        Some(Frame::new(function.trim(), next.strip_prefix("at ").unwrap_or_default()))
    } else {
        // ./db(append+0x1c)[0x55d1]
        let (place, _) = line.rsplit_once("[0x").filter(|_| !line.contains(".so"))?;
        let function = place.trim_end().strip_suffix(')')?.rsplit_once('(')?.1.split('+').next()?;
        (!function.is_empty()).then(|| Frame::new(function, ""))
    }
}

/// `file` without the folders that differ between checkouts: those above the package of a library, or
/// else those that the path shares with `project`.
fn path_in_project(file: &str, project: &Path) -> String {
    let in_library = LIBRARY_FOLDERS
        .iter()
        .find_map(|(folder, varying)| file.rsplit_once(folder)?.1.splitn(varying + 1, '/').last());
    let path = Path::new(in_library.unwrap_or(file).trim_start_matches("./"));
    let below = project.ancestors().find_map(|folder| path.strip_prefix(folder).ok());
    below.unwrap_or(path).to_string_lossy().trim_start_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_caller_of_any_standard_package_of_go_is_the_own_function() {
        for callee in ["strings.Repeat", "crypto/aes.(*aesCipher).Encrypt", "hash/crc32.Update"] {
            let trace = format!(
                "goroutine 1 [running]:\n{callee}(0x1)\n\t/go/src/a.go:5 +0x1\n\
                 main.seal(0x1)\n\t/db/main.go:9 +0x2"
            );
            let lines = Vec::from_iter(trace.lines().map(str::to_owned));
            assert_eq!(own_function(&lines).as_deref(), Some("main.seal"), "{callee}");
        }
    }

    #[test]
    fn a_path_keeps_all_that_tells_two_files_of_a_project_apart() {
        for (file, expected) in [
            ("/home/ci/db/wal/src/index.js", "wal/src/index.js"),
            ("/home/ci/db/tests/node.py", "node.py"),
            ("/srv/db/raft/index.js", "srv/db/raft/index.js"),
            ("./src/log.rs", "src/log.rs"),
            ("/home/ci/.cargo/registry/src/index-6f17/raft-0.7.0/src/a.rs", "raft-0.7.0/src/a.rs"),
            ("/opt/venv/lib/python3.11/site-packages/raft/log.py", "raft/log.py"),
        ] {
            assert_eq!(path_in_project(file, Path::new("/home/ci/db/tests")), expected);
        }
    }
}
