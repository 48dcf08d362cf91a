//! The file `old-addresses`: the addresses that the cluster had before this node moved or was copied;
//! see `transport/stored_addresses.rs`.

use serde::{Deserialize, Serialize};

use super::{DataDir, checked, read_json, write_file};
use crate::transport::PeerLinks;

const FILE: &str = "old-addresses";

#[derive(Default, Serialize, Deserialize)]
struct OldAddresses {
    addresses: Vec<String>,
}

impl DataDir {
    /// Gives the links the stored list, and stores its changes. The node can serve without the file.
    pub(crate) fn keep_old_addresses(&self, links: &PeerLinks) {
        let stored =
            read_json(&self.path.join(FILE)).inspect_err(|error| tracing::warn!("{error}"));
        let OldAddresses { addresses } = stored.ok().flatten().unwrap_or_default();
        let directory = self.path.clone();
        links.keep_old_addresses(addresses, move |addresses| {
            let content = checked::encode_json(&OldAddresses { addresses: addresses.to_vec() });
            if let Err(error) = write_file(&directory, FILE, &content) {
                tracing::warn!("{error}");
            }
        });
    }
}
