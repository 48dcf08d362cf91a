//! Translates the volumes, `tmpfs`, configs and secrets of a service.

use std::path::Path;

use serde_json::{Value, json};

use super::service::ServiceTranslation;
use super::translate::{elements, string_elements};

const SHARED_MEMORY: &str = "/dev/shm";

fn in_memory(path: &str, mut options: Vec<String>) -> Value {
    let mut fields = json!({ "path": path, "memory": true });
    let access = options.extract_if(.., |option| option == "ro" || option == "rw").last();
    if access.is_some_and(|access| access == "ro") {
        fields["read-only"] = true.into();
    }
    if !options.is_empty() {
        fields["options"] = options.into();
    }
    fields
}

/// A number from a compose file. `None` for 0, which stands for the default, as in Docker.
fn given(number: &Value) -> Option<u64> {
    number.as_u64().filter(|number| *number > 0)
}

impl<'b> ServiceTranslation<'_, 'b> {
    pub(super) fn translate_mounts(&mut self) {
        let service = self.service;
        let mut mounts = Vec::from_iter(elements(&service["volumes"]).map(|own| self.mount(own)));
        for entry in string_elements(&service["tmpfs"]) {
            let (path, options) = entry.split_once(':').unwrap_or((entry, ""));
            mounts.push(in_memory(path, options.split_terminator(',').map(Into::into).collect()));
        }
        if let Some(size) = given(&service["shm_size"])
            && mounts.iter().all(|mount| mount["path"] != SHARED_MEMORY)
        {
            mounts.push(in_memory(SHARED_MEMORY, vec![format!("size={size}")]));
        }
        for (kind, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for used in elements(&service[kind]) {
                let name = used["source"].as_str().unwrap_or_default();
                let path = Path::new(folder).join(used["target"].as_str().unwrap_or(name));
                match self.project.model[kind][name]["file"].as_str() {
                    Some(file) => mounts.push(
                        json!({ "path": path, "copy": self.source(file), "read-only": true }),
                    ),
                    None => self.refuse(kind, "only those from a `file` are supported"),
                }
            }
        }
        self.set_filled("mounts", mounts);
    }

    fn mount(&mut self, mount: &'b Value) -> Value {
        let path = mount["target"].as_str().unwrap_or_default();
        let mut fields = json!({ "path": path });
        match (mount["type"].as_str(), mount["source"].as_str()) {
            (Some("bind"), Some(source)) => {
                if source.ends_with(".sock") || source.starts_with("/dev/") {
                    let reason = "is a socket or a device of the machine, which no container gets";
                    self.refuse("volumes", &format!("{source} {reason}"));
                } else if mount["bind"]["create_host_path"] == false
                    && !self.project.here.join(source).exists()
                {
                    self.refuse("volumes.bind.create_host_path", &format!("{source} is missing"));
                }
                fields["copy"] = self.source(source).into();
            }
            (Some("volume"), Some(source)) => {
                fields["volume"] = self.project.first_key("volumes", source).into();
            }
            (Some("volume"), None) => {}
            (Some("tmpfs"), _) => {
                let size = given(&mount["tmpfs"]["size"]).map(|size| format!("size={size}"));
                let mode = given(&mount["tmpfs"]["mode"]).map(|mode| format!("mode={mode:o}"));
                fields = in_memory(path, size.into_iter().chain(mode).collect());
            }
            _ => self.refuse("volumes", "expected a volume, a tmpfs, or a bind with a `source`"),
        }
        for (field, flag) in
            [("read-only", &mount["read_only"]), ("empty", &mount["volume"]["nocopy"])]
        {
            if flag == true {
                fields[field] = true.into();
            }
        }
        fields
    }

    /// The path of a source, relative to the adapter file if it lies below that.
    fn source(&self, path: &str) -> String {
        // A simulation moves the folder of the file, which would take it out of a bind above it.
        let below = Path::new(path)
            .strip_prefix(self.project.here)
            .ok()
            .filter(|_| !self.project.mounts_parent);
        below.map_or_else(|| path.to_owned(), |below| format!("./{}", below.display()))
    }
}
