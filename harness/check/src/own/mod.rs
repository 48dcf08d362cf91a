//! Models of one's own: a program in any language, or a file in the language of jq.
//!
//! Both answer the same question: which states can an object have after this operation?
//!
//! ```text
//! {"state":[1,2],"f":"dequeue","value":null,"result":1,"known":true}   ──>  [[2]]
//! ```

mod jq;
mod overflow;
mod program;

use std::path::Path;
use std::sync::Arc;

use anyhow::anyhow;
use serde::Serialize;
use workloads::checker::transitions::{Call, Transitions};
use workloads::history::Value;

/// A query to a user-defined model, as JSON.
#[derive(Serialize)]
struct Question<'a> {
    state: &'a Value,
    f: &'a str,
    value: &'a Value,
    /// Null if the outcome is unknown.
    result: &'a Value,
    known: bool,
}

impl<'a> Question<'a> {
    fn new(state: &'a Value, call: &'a Call) -> Question<'a> {
        let Call { f, value, result } = call;
        let known = result.is_some();
        Question { state, f, value, result: result.as_ref().unwrap_or(&Value::Null), known }
    }
}

/// Whether the name of a model is that of a file.
pub(super) fn is_file(model: &str) -> bool {
    model.contains(['/', '.'])
}

/// Loads the model in a file.
pub(super) fn load(model: &str) -> anyhow::Result<Arc<dyn Transitions>> {
    let path = Path::new(model);
    if !path.is_file() {
        return Err(anyhow!("cannot open the model {model}: there is no such file"));
    }
    Ok(match path.extension() {
        Some(extension) if extension.eq_ignore_ascii_case("jq") => Arc::new(jq::Jq::load(path)?),
        _ => Arc::new(program::Program::start(path)?),
    })
}
