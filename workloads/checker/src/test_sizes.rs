//! Tests that exist in two sizes.

/// Makes two tests of a function that takes a size: `NAME::small`, and `NAME::full` for `.ci/full`.
macro_rules! in_two_sizes {
    ($function:ident, small: $small:expr, full: $full:expr) => {
        mod $function {
            #[test]
            fn small() {
                super::$function($small);
            }

            #[test]
            #[ignore = "full size: .ci/full"]
            fn full() {
                super::$function($full);
            }
        }
    };
}

pub(crate) use in_two_sizes;
