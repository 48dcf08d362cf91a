//! Looks up checkers by model and property.

use anyhow::anyhow;
use workloads::checker::AnomalyFilter;
use workloads::registry::{checker, checkers};

use crate::checker::{Checker, LINEARIZABLE};
use crate::own;

/// All models with their properties; the first property is the default.
pub fn models() -> Vec<(String, String)> {
    names().into_iter().map(|model| (model.to_owned(), properties_of(model).join(", "))).collect()
}

/// All properties, each with its definition and its models.
pub fn properties() -> Vec<(String, String)> {
    checkers()
        .map(|it| (it.property.to_owned(), format!("{} ({})", it.about, it.models.join(", "))))
        .collect()
}

fn names() -> Vec<&'static str> {
    let mut names: Vec<&str> = Vec::new();
    for name in checkers().flat_map(|info| info.models.iter().copied()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn properties_of(model: &str) -> Vec<&'static str> {
    checkers().filter(|info| info.models.contains(&model)).map(|info| info.property).collect()
}

/// Finds a checker, or loads a user-defined model. The error lists the known names.
pub(crate) fn find(
    model: &str,
    property: Option<&str>,
    filter: AnomalyFilter,
) -> anyhow::Result<Checker> {
    if own::is_file(model) {
        return match property {
            None | Some(LINEARIZABLE) => own::load(model).map(Checker::Own),
            Some(property) => Err(anyhow!(
                "unknown property {property:?} of the model {model}\n\
                 hint: custom models can only be checked for {LINEARIZABLE}"
            )),
        };
    }
    checker(model, property).map(|info| Checker::Known(info, filter)).ok_or_else(|| {
        match (properties_of(model), property) {
            (properties, Some(property)) if !properties.is_empty() => anyhow!(
                "unknown property {property:?} of the model {model}\nhint: one of {}",
                properties.join(", ")
            ),
            _ => anyhow!(
                "unknown model {model:?}\nhint: one of {}, or a file with a custom model",
                names().join(", ")
            ),
        }
    })
}

/// The error for a history without a model.
pub(crate) fn which_model(file: &std::path::Path) -> anyhow::Error {
    anyhow!(
        "{}: the model is not known\nhint: pass --model with one of {}",
        file.display(),
        names().join(", ")
    )
}
