//! The limits of an image.

use std::io;

use crate::refuse;

/// The variable with another limit for the size of an unpacked image.
const SIZE_VARIABLE: &str = "BREAKWATER_IMAGE_MAX_MIB";
const MIB_MAX: u64 = 16 << 10;
const ENTRIES_MAX: u64 = 2_000_000;
/// Maximum size of a manifest or a configuration, in bytes.
pub(crate) const JSON_BYTES_MAX: u64 = 8 << 20;

/// Counts the files and bytes of an image while it is unpacked.
#[derive(Debug)]
pub(crate) struct Quota {
    mib_max: u64,
    pub(crate) bytes: u64,
    entries: u64,
}

impl Quota {
    pub(crate) fn new(mib_max: u64) -> Quota {
        Quota { mib_max, bytes: 0, entries: 0 }
    }

    /// The limit in MiB that the environment sets, or the usual one.
    pub(crate) fn mib_max() -> io::Result<u64> {
        let Some(text) = std::env::var_os(SIZE_VARIABLE) else { return Ok(MIB_MAX) };
        let number = text.to_str().and_then(|text| text.parse().ok());
        number.map_or_else(|| refuse(format!("{SIZE_VARIABLE} is not a whole number")), Ok)
    }

    /// Counts an entry of this size, before it is written.
    pub(crate) fn charge_entry(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.entries += 1;
        if self.bytes > self.mib_max.saturating_mul(1 << 20) {
            return refuse(format!(
                "the image is larger than the limit of {} MiB\nhint: {SIZE_VARIABLE} sets another limit",
                self.mib_max
            ));
        }
        if self.entries > ENTRIES_MAX {
            return refuse(format!("the image has more than {ENTRIES_MAX} files"));
        }
        Ok(())
    }
}
