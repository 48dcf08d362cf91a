//! The files that the Antithesis SDKs expect in a container. Their sources are in `../sdk`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use crate::layers::create_folders;

/// The path at which a node's container has its pipes and sockets to the harness.
pub const CHANNELS: &str = "/dev/.breakwater/channels";
/// The program that asks for a period without faults.
pub const STOP_FAULTS: &str = "/dev/.breakwater/stop-faults";
/// The path from which the SDKs load the library.
pub(crate) const LIBRARY_LINK: &str = "/usr/lib/libvoidstar.so";
/// The real path of the library. It differs from the link, or a tracer would take the symbols from the stub that the
/// image may have.
const LIBRARY: &str = "/dev/.breakwater/libvoidstar.so";

/// Must be called within the container, once it has its own /dev.
pub(crate) fn install() -> io::Result<()> {
    write(LIBRARY, include_bytes!(concat!(env!("OUT_DIR"), "/libvoidstar.so")))?;
    write(STOP_FAULTS, include_bytes!(concat!(env!("OUT_DIR"), "/stop-faults")))?;
    let link = Path::new(LIBRARY_LINK);
    if link.read_link().is_ok_and(|target| target == Path::new(LIBRARY)) {
        return Ok(());
    }
    link.parent().map_or(Ok(()), create_folders)?;
    // Most images have no such file.
    let _ = fs::remove_file(link);
    symlink(LIBRARY, link)
}

fn write(path: &str, content: &[u8]) -> io::Result<()> {
    Path::new(path).parent().map_or(Ok(()), create_folders)?;
    fs::write(path, content)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}
