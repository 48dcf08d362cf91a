//! Finds the configuration and the layers of the image in a bundle.
//!
//! ```text
//! manifest.json, a list     `docker save` and `podman save`
//! index.json                an OCI layout; it may lead to further indexes
//! manifest.json, an object  `skopeo copy ... dir:`
//! ```

use std::io;

use oci_spec::image::{Arch, Descriptor, ImageConfiguration, ImageIndex, ImageManifest, Os};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::bundle::Bundle;
use crate::streams::digest_of;
use crate::{HealthCheck, failed, refuse};

const MANIFEST: &str = "manifest.json";
const INDEX: &str = "index.json";
/// Maximum number of image indexes that are read.
const INDEXES_MAX: usize = 16;

/// The parts of an image.
pub(crate) struct Manifest {
    /// The digest of the configuration. It covers the content of all layers, however they are packed.
    pub(crate) digest: String,
    pub(crate) configuration: ImageConfiguration,
    pub(crate) health_check: Option<HealthCheck>,
    /// The file of each layer in the bundle, from the lowest, with the digest of its content.
    pub(crate) layers: Vec<(String, String)>,
}

/// An element of the list of `docker save`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    layers: Vec<String>,
}

fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(failed(format!("it is damaged: {name:?}")))
}

/// Reads a file, and compares it with the digest in its name, if it has one.
fn verified(bundle: &Bundle, name: &str) -> io::Result<Vec<u8>> {
    let bytes = bundle.read(name)?;
    let stem = name.rsplit(['/', ':']).next().unwrap_or(name).trim_end_matches(".json");
    let is_digest = stem.len() == 64 && stem.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_digest && !digest_of(&bytes).ends_with(stem) {
        return refuse(format!("it is damaged: {name:?} does not match its digest"));
    }
    Ok(bytes)
}

fn blob(descriptor: &Descriptor) -> String {
    format!("blobs/{}/{}", descriptor.digest().algorithm(), descriptor.digest().digest())
}

fn files(manifest: &ImageManifest, name: impl Fn(&Descriptor) -> String) -> Saved {
    Saved { config: name(manifest.config()), layers: manifest.layers().iter().map(name).collect() }
}

/// The manifests of an OCI layout that fit this machine.
fn of_layout(bundle: &Bundle) -> io::Result<Vec<Saved>> {
    let mut indexes = vec![INDEX.to_owned()];
    let mut found = Vec::new();
    for _ in 0..INDEXES_MAX {
        let Some(name) = indexes.pop() else { break };
        let index: ImageIndex = parse(&name, &verified(bundle, &name)?)?;
        for descriptor in index.manifests() {
            let fits = descriptor.platform().as_ref().is_none_or(|platform| {
                *platform.os() == Os::Linux && *platform.architecture() == Arch::default()
            });
            let media_type = descriptor.media_type().to_string();
            let name = blob(descriptor);
            if media_type.contains(".index.") || media_type.contains(".list.") {
                indexes.push(name);
            } else if fits {
                found.push(files(&parse(&name, &verified(bundle, &name)?)?, blob));
            }
        }
    }
    Ok(found)
}

fn images(bundle: &Bundle) -> io::Result<Vec<Saved>> {
    if !bundle.has(MANIFEST) {
        if bundle.has(INDEX) {
            return of_layout(bundle);
        }
        return refuse(format!(
            "it has no {INDEX} and no {MANIFEST}\nhint: `docker save` writes an image, and `docker export` only files"
        ));
    }
    let bytes = bundle.read(MANIFEST)?;
    if bytes.trim_ascii_start().starts_with(b"[") {
        return parse(MANIFEST, &bytes);
    }
    Ok(vec![files(&parse(MANIFEST, &bytes)?, |descriptor| descriptor.digest().digest().to_owned())])
}

impl Manifest {
    pub(crate) fn read(bundle: &Bundle) -> io::Result<Manifest> {
        let mut all = images(bundle)?;
        all.sort_by(|one, other| one.config.cmp(&other.config));
        all.dedup_by(|one, other| one.config == other.config);
        let machine = format!("linux/{}", Arch::default());
        let Saved { config, layers } = match all.len() {
            0 => return refuse(format!("it has no image for {machine}")),
            1 => all.remove(0),
            count => return refuse(format!("it has {count} images\nhint: save only one of them")),
        };
        let bytes = verified(bundle, &config)?;
        let configuration: ImageConfiguration = parse(&config, &bytes)?;
        let made_for = format!("{}/{}", configuration.os(), configuration.architecture());
        if made_for != machine {
            return refuse(format!("it is for {made_for:?}, and this machine is {machine}"));
        }
        let digests = configuration.rootfs().diff_ids().clone();
        if digests.len() != layers.len() {
            return refuse(
                "it is damaged: its manifest and its configuration name different layers",
            );
        }
        let layers = layers.into_iter().zip(digests).collect();
        let health_check = HealthCheck::of_configuration(&bytes);
        Ok(Manifest { digest: digest_of(&bytes), configuration, health_check, layers })
    }
}
