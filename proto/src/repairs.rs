//! The repairs that the answers to `Admin.Status` and `Admin.ListMembers` name in a header.
//!
//! The header `breakwater-repairs` is a list such as `0=state,3=log`. Its numbers are groups of the
//! node in a status, and nodes of the group in a list of members. It is missing if there is no repair.
//!
//! A status also has the header `breakwater-node`, with further facts about the node as JSON.

use std::collections::BTreeMap;

use tonic::Response;

const HEADER: &str = "breakwater-repairs";
/// The name of the header with [`WithRepairs::node_details`].
pub const NODE_HEADER: &str = "breakwater-node";

/// An answer, with the ongoing repairs that its response header lists.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WithRepairs<T> {
    /// The answer.
    pub answer: T,
    /// The part that each group or node lacks: `state` or `log`.
    pub repairs: BTreeMap<u64, String>,
    /// The JSON in the header `breakwater-node`, which earlier versions do not send.
    pub node_details: Option<String>,
}

impl<T> WithRepairs<T> {
    /// Reads a response.
    pub fn of(response: Response<T>) -> WithRepairs<T> {
        let header = response.metadata().get(HEADER).and_then(|header| header.to_str().ok());
        let repairs = header.unwrap_or_default().split(',').filter_map(|item| {
            let (number, part) = item.split_once('=')?;
            Some((number.parse().ok()?, part.to_owned()))
        });
        let repairs = repairs.collect();
        let details = response.metadata().get(NODE_HEADER).and_then(|header| header.to_str().ok());
        let node_details = details.map(str::to_owned);
        WithRepairs { answer: response.into_inner(), repairs, node_details }
    }
}

/// The response with this answer and these repairs.
pub fn respond<'a, T>(answer: T, repairs: impl IntoIterator<Item = (u64, &'a str)>) -> Response<T> {
    let items = repairs.into_iter().map(|(number, part)| format!("{number}={part}"));
    let list = items.collect::<Vec<_>>().join(",");
    let mut response = Response::new(answer);
    if !list.is_empty()
        && let Ok(value) = list.parse()
    {
        response.metadata_mut().insert(HEADER, value);
    }
    response
}
