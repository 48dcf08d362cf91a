//! A node's program, arguments and environment, prepared before the fork: nothing may be allocated
//! between fork and exec.

use std::env;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::{NodeCommand, PlatformError};

/// The running program, even if its file was replaced.
const SELF: &str = "/proc/self/exe";

/// The arguments of execve(2).
pub(crate) struct Image {
    program: CString,
    _strings: Vec<CString>,
    arguments: Vec<*const libc::c_char>,
    environment: Vec<*const libc::c_char>,
}

// SAFETY: the pointers lead into `_strings`, whose heap buffers are owned by this value, never
// change, and do not move with it.
unsafe impl Send for Image {}

impl Image {
    /// Finds the program on the PATH and lays out the strings. `tmp` replaces the value of TMPDIR.
    pub(crate) fn new(command: &NodeCommand, tmp: Option<&str>) -> Result<Image, PlatformError> {
        let name = command.argv.first().ok_or_else(|| {
            PlatformError::Unsupported("a node's command needs at least a program".to_owned())
        })?;
        let program = find_program(name).map_err(|error| {
            PlatformError::os(
                format!("find the program {}", record::program::shown(&name.to_string_lossy())),
                error,
            )
        })?;
        let mut strings = vec![c_string(&shown_name(name))?];
        for argument in &command.argv[1..] {
            strings.push(c_string(argument)?);
        }
        let argument_count = strings.len();
        for (key, value) in env::vars_os() {
            let value = tmp.filter(|_| key == "TMPDIR").map_or(value, OsString::from);
            let entry = [key.as_bytes(), b"=", value.as_bytes()].concat();
            strings.push(c_string(OsStr::from_bytes(&entry))?);
        }
        let pointers = |strings: &[CString]| {
            let pointers = strings.iter().map(|string| string.as_ptr());
            pointers.chain([std::ptr::null()]).collect::<Vec<_>>()
        };
        let arguments = pointers(&strings[..argument_count]);
        let environment = pointers(&strings[argument_count..]);
        let program = c_string(program.as_os_str())?;
        Ok(Image { program, _strings: strings, arguments, environment })
    }

    /// Executes the program. Returns the errno if that fails. Async-signal-safe.
    pub(crate) fn exec(&self) -> i32 {
        // SAFETY: all three are zero-terminated: a string, and two arrays of pointers to strings
        // that `self` owns.
        unsafe {
            libc::execve(self.program.as_ptr(), self.arguments.as_ptr(), self.environment.as_ptr());
            *libc::__errno_location()
        }
    }
}

/// The name that `ps` shows: the path of the harness rather than `/proc/self/exe`.
fn shown_name(name: &OsStr) -> OsString {
    if name == SELF {
        env::current_exe().map_or_else(|_| name.to_owned(), PathBuf::into_os_string)
    } else {
        name.to_owned()
    }
}

/// Finds the file to execute: a path is taken as it is if it is executable, a name is searched on
/// the PATH.
pub fn find_program(name: &OsStr) -> io::Result<PathBuf> {
    if name.as_bytes().contains(&b'/') {
        let path = PathBuf::from(name);
        return match path.metadata()? {
            _ if name == SELF || is_executable(&path) => Ok(path),
            _ => Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is not executable")),
        };
    }
    let missing = || io::Error::new(io::ErrorKind::NotFound, "it is not on the PATH");
    find_on_path(name).ok_or_else(missing)
}

/// The first executable file with this name on the PATH, or in the usual directories of
/// administrators' programs, which are not on an ordinary user's PATH.
pub(crate) fn find_on_path(name: &OsStr) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let usual = ["/usr/sbin", "/sbin"].map(PathBuf::from);
    env::split_paths(&path).chain(usual).map(|folder| folder.join(name)).find(|p| is_executable(p))
}

fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn c_string(text: &OsStr) -> Result<CString, PlatformError> {
    CString::new(text.as_bytes())
        .map_err(|error| PlatformError::os(format!("pass {}", text.display()), error.into()))
}
