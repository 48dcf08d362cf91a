//! The image that replaces the kernel's vDSO in a node, assembled into this program.

use crate::PlatformError;

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(include_str!("image.s"));

/// The bytes of the image, which fits into a page.
///
/// # Errors
/// Fails on processors without an image.
#[cfg(target_arch = "x86_64")]
pub(super) fn bytes() -> Result<&'static [u8], PlatformError> {
    unsafe extern "C" {
        static breakwater_clock_image: u8;
        static breakwater_clock_image_end: u8;
    }
    // SAFETY: both symbols are in one section of constants, the end behind the beginning.
    let image = unsafe {
        let (start, end) =
            (&raw const breakwater_clock_image, &raw const breakwater_clock_image_end);
        let length = usize::try_from(end.offset_from(start)).expect("the end is behind");
        std::slice::from_raw_parts(start, length)
    };
    assert!(image.len() <= super::page::PAGE, "the image fits into a page");
    Ok(image)
}

/// Fails, because there is no image for this processor.
///
/// # Errors
/// Always fails.
#[cfg(not(target_arch = "x86_64"))]
pub(super) fn bytes() -> Result<&'static [u8], PlatformError> {
    Err(PlatformError::Unsupported("clock faults work only on x86-64".to_owned()))
}
