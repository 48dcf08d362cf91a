//! The one table of the key-value API's operations, with their labels in metrics and the rights that they need.

use proto::kv::pipelined_request::Request;

use crate::security::Right;

/// Each line has the name of a gRPC method, which is also that of its variant of [`Request`].
macro_rules! operations {
    ($($name:ident: $label:literal, $right:ident;)*) => {
        /// An operation of a client.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Operation {
            $($name,)*
        }

        /// Every operation and its label, in the order of their numbers.
        pub const OPERATIONS: &[(Operation, &str)] = &[$((Operation::$name, $label),)*];

        impl Operation {
            /// The match is exhaustive, so a request without a line in the table does not compile.
            pub(crate) fn of(request: &Request) -> Operation {
                match request {
                    $(Request::$name(_) => Operation::$name,)*
                }
            }

            /// The operation of a method of the service `Kv`; none for methods that answer with a stream.
            pub(crate) fn of_method(method: &str) -> Option<Operation> {
                match method {
                    $(stringify!($name) => Some(Operation::$name),)*
                    _ => None,
                }
            }

            pub(crate) fn right(self) -> Right {
                match self {
                    $(Operation::$name => Right::$right,)*
                }
            }
        }
    };
}

operations! {
    OpenSession: "open-session", Write;
    Get: "get", Read;
    Put: "put", Write;
    Delete: "delete", Write;
    CompareAndSet: "compare-and-set", Write;
    Append: "append", Write;
    Txn: "txn", Write;
    Scan: "scan", Read;
    GrantLease: "grant-lease", Write;
    KeepAlive: "keep-alive", Write;
    RevokeLease: "revoke-lease", Write;
    Lock: "lock", Write;
    Unlock: "unlock", Write;
}
