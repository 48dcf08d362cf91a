//! Gets the image of a name from an installed docker, podman or skopeo.

use std::io;
use std::path::Path;
use std::time::Duration;

use platform::{find_program, output, short_command};

use crate::refuse;

const INSPECT_TIMEOUT: Duration = Duration::from_secs(60);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(1800);
/// The beginnings of names that only skopeo understands; see containers-transports(5).
const TRANSPORTS: [&str; 6] = [
    "docker://",
    "docker-daemon:",
    "docker-archive:",
    "containers-storage:",
    "oci:",
    "oci-archive:",
];
const SKOPEO: &str = "skopeo";

/// An installed tool (docker, podman or skopeo) that can provide an image.
pub(crate) struct Exporter {
    program: &'static str,
    /// The name of the image, as the program takes it.
    name: String,
    /// A text that changes with the image: for docker and podman, its ID.
    pub(crate) identity: String,
}

fn run(words: &[&str], timeout: Duration) -> Result<String, String> {
    let argv = Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
    let finished = short_command::run(&argv, timeout).map_err(|error| error.to_string());
    let stdout = finished.and_then(short_command::Finished::into_stdout);
    stdout.map_err(|reason| format!("{} {}", words[0], output::one_line(&reason)))
}

/// Removes the tag from `docker://NAME:TAG@DIGEST`, which skopeo refuses. The digest alone names the image.
fn without_needless_tag(name: &str) -> String {
    let pinned = name.split_once('@').filter(|_| name.starts_with("docker://"));
    let shortened = pinned.and_then(|(tagged, digest)| {
        // A colon before a slash belongs to the transport or to the port of the registry.
        let (repository, _) = tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'))?;
        Some(format!("{repository}@{digest}"))
    });
    shortened.unwrap_or_else(|| name.to_owned())
}

impl Exporter {
    /// Asks docker and podman for an image that they have, and then skopeo for one in its registry.
    pub(crate) fn find(name: &str) -> io::Result<Exporter> {
        if !name.starts_with(|letter: char| letter.is_ascii_alphanumeric()) {
            return refuse("this is not a valid image name");
        }
        let has_transport = TRANSPORTS.iter().any(|transport| name.starts_with(transport));
        let programs = if has_transport { &[SKOPEO][..] } else { &["docker", "podman", SKOPEO] };
        let mut reasons = String::new();
        for &program in programs {
            let name = match program {
                SKOPEO if has_transport => without_needless_tag(name),
                SKOPEO => without_needless_tag(&format!("docker://{name}")),
                _ => name.to_owned(),
            };
            let inspected = match program {
                _ if find_program(program.as_ref()).is_err() => {
                    Err(format!("{program} is not installed"))
                }
                SKOPEO => run(&[program, "inspect", "--raw", &name], INSPECT_TIMEOUT),
                _ => {
                    run(&[program, "image", "inspect", "--format={{.Id}}", &name], INSPECT_TIMEOUT)
                }
            };
            match inspected {
                Ok(identity) => return Ok(Exporter { program, name, identity }),
                Err(reason) => reasons += &format!("\n  {reason}"),
            }
        }
        refuse(format!(
            "no program can export it:{reasons}\nhint: pull or build it first; the path of a file or folder begins with ./"
        ))
    }

    /// Writes the image to a new archive or folder.
    pub(crate) fn export(&self, to: &Path) -> io::Result<()> {
        let Exporter { program, name, identity } = self;
        output::note(&format!("exporting the image {} with {program}", output::one_line(name)));
        let to = to.to_string_lossy();
        let exported = match *program {
            // Other destinations would convert the image, and change its digest.
            SKOPEO => {
                run(&[program, "copy", "--quiet", name, &format!("dir:{to}")], EXPORT_TIMEOUT)
            }
            // For a name without a tag, docker would save the images of all tags.
            _ => run(&[program, "save", "--output", &to, identity], EXPORT_TIMEOUT),
        };
        exported.map(drop).or_else(refuse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_left_out_only_beside_a_digest() {
        let pinned = "docker://host:5000/db@sha256:0a";
        assert_eq!(without_needless_tag("docker://host:5000/db:1.2@sha256:0a"), pinned);
        for name in [pinned, "docker://db@sha256:0a", "docker://db:1.2", "oci:folder:db@1"] {
            assert_eq!(without_needless_tag(name), name);
        }
    }
}
