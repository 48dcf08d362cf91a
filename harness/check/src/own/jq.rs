//! A model as a filter in the language of jq. Its outputs are the states after an operation.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

use anyhow::anyhow;
use jaq_core::data::{DataT, HasLut};
use jaq_core::load::{Arena, Error, File, Loader};
use jaq_core::{Compiler, Ctx, Filter, Lut, Vars};
use jaq_json::{Val, read};
use record::output::one_line;
use workloads::checker::transitions::{Call, Transitions};
use workloads::history::Value;
use workloads::plural::count;

use super::Question;
use super::overflow::with_overflow_guard;
use crate::history::read_text;

/// Maximum number of states that an object may have after an operation.
const STATES_MAX: usize = 10_000;
/// Maximum number of interpreter steps for one operation. An endless loop would never overflow the stack.
const STEPS_MAX: u64 = 10_000_000;

/// A compiled filter.
pub(super) struct Jq {
    filter: Filter<Counted>,
    /// The message for a stack overflow.
    too_deep: String,
}

/// Filters whose steps are counted.
struct Counted;

impl DataT for Counted {
    type V<'a> = Val;
    type Data<'a> = Steps<'a>;
}

/// The terms of a filter, which the interpreter asks for at each step.
#[derive(Clone)]
struct Steps<'a> {
    terms: &'a Lut<Counted>,
    taken: &'a Cell<u64>,
}

/// Unwinds the interpreter, which has no other way to be stopped.
struct TooManySteps;

impl<'a> HasLut<'a, Counted> for Steps<'a> {
    fn lut(&self) -> &'a Lut<Counted> {
        if self.taken.replace(self.taken.get() + 1) == STEPS_MAX {
            resume_unwind(Box::new(TooManySteps));
        }
        self.terms
    }
}

impl Jq {
    /// Compiles the filter in a file.
    pub(super) fn load(path: &Path) -> anyhow::Result<Jq> {
        let text = read_text(path)?;
        let too_deep = format!(
            "error: {}: the model failed: its recursion or nesting is too deep for the stack\n\
            hint: look for a function that calls itself without end; reduce and foreach need no stack\n",
            one_line(&path.display().to_string())
        );
        let filter = with_overflow_guard(&too_deep, || Jq::compile(path, &text))?;
        Ok(Jq { filter, too_deep })
    }

    fn compile(path: &Path, text: &str) -> anyhow::Result<Filter<Counted>> {
        let name = path.display();
        let definitions = jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs());
        let functions = jaq_core::funs().chain(jaq_std::funs()).chain(jaq_json::funs());
        let arena = Arena::default();
        let program = File { code: text, path: () };
        let at = |place: &str, problem: String| {
            // `place` is the rest of the text, or a part of it.
            let offset = (place.as_ptr() as usize).saturating_sub(text.as_ptr() as usize);
            let line = text.as_bytes().iter().take(offset).filter(|&&byte| byte == b'\n').count();
            anyhow!("{name}, line {}: {problem}", line + 1)
        };
        let modules =
            Loader::new(definitions).load(&arena, program).map_err(|errors| {
                match errors.into_iter().next().map(|(_, error)| error) {
                    Some(Error::Lex(errors)) if !errors.is_empty() => {
                        at(errors[0].1, format!("expected a {}", errors[0].0.as_str()))
                    }
                    Some(Error::Parse(errors)) if !errors.is_empty() => {
                        at(errors[0].1, format!("expected {}", errors[0].0.as_str()))
                    }
                    _ => anyhow!("{name}: modules cannot be imported"),
                }
            })?;
        let filter = Compiler::default().with_funs(functions).compile(modules);
        filter.map_err(|errors| match errors.iter().flat_map(|(_, errors)| errors).next() {
            Some((word, kind)) => at(word, format!("unknown {} {word}", kind.as_str())),
            None => anyhow!("{name}: the filter cannot be compiled"),
        })
    }

    fn states(&self, question: &[u8]) -> Result<Vec<Value>, String> {
        let question = read::parse_single(question).map_err(|error| error.to_string())?;
        let taken = Cell::new(0);
        let context =
            Ctx::<Counted>::new(Steps { terms: &self.filter.lut, taken: &taken }, Vars::new([]));
        let mut states = Vec::new();
        for output in self.filter.id.run((context, question)) {
            let output = output.map_err(|stop| match stop.get_err() {
                Ok(error) => error.to_string(),
                Err(_) => "the filter called `halt`".to_owned(),
            });
            let output = output?.to_string();
            let state = output
                .parse()
                .map_err(|_| format!("{output} is not JSON, or is nested 128 levels or deeper"))?;
            states.push(state);
            if states.len() > STATES_MAX {
                return Err(format!("more than {STATES_MAX} states after one operation"));
            }
        }
        Ok(states)
    }
}

impl Transitions for Jq {
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String> {
        let question =
            serde_json::to_vec(&Question::new(state, call)).map_err(|error| error.to_string())?;
        let run = AssertUnwindSafe(|| self.states(&question));
        match with_overflow_guard(&self.too_deep, || catch_unwind(run)) {
            Ok(states) => states,
            Err(cause) if cause.is::<TooManySteps>() => Err(format!(
                "no answer after {} steps\nhint: look for a loop or a recursion without end",
                count(STEPS_MAX)
            )),
            Err(cause) => resume_unwind(cause),
        }
    }
}
