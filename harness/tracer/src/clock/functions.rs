//! The machine code of the clock functions, assembled into this program.

std::arch::global_asm!(include_str!("functions.s"));

/// The functions of the vDSO that are replaced, in the order of the table of offsets.
pub(super) const NAMES: [&str; 6] = [
    "__vdso_clock_gettime",
    "__vdso_gettimeofday",
    "__vdso_time",
    "__vdso_getcpu",
    "__vdso_clock_getres",
    "__vdso_getrandom",
];

unsafe extern "C" {
    static breakwater_tracer_clock: u8;
    static breakwater_tracer_clock_end: u8;
    static breakwater_tracer_clock_offsets: [u64; NAMES.len()];
}

/// The machine code of the clock functions. It can run at any address after the clock page.
pub(super) fn code() -> &'static [u8] {
    // SAFETY: both symbols are in one section of constants, the end behind the beginning.
    unsafe {
        let (start, end) =
            (&raw const breakwater_tracer_clock, &raw const breakwater_tracer_clock_end);
        std::slice::from_raw_parts(start, end.offset_from_unsigned(start))
    }
}

/// The offset of each function in the code.
pub(super) fn offsets() -> &'static [u64; NAMES.len()] {
    // SAFETY: the assembler wrote this table of constants.
    unsafe { &breakwater_tracer_clock_offsets }
}
