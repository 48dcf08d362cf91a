//! The variables of templates, and the rendering of texts and commands with them.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Rest, Serde, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, UndefinedBehavior, Value};
use platform::NodeId;
use platform::machine::short_path;
use serde::Serialize;
use serde_json::json;

use super::mistake::Mistake;
use super::sections::{Argument, Group, Scalar};
use super::services::ServiceSection;
use super::{Adapter, Syntax, placeholders};
use crate::{NodeContext, Settings, SystemOptions, installed};

/// Maximum number of instructions in one template, and (below) of arguments in one command.
const FUEL: u64 = 1_000_000;
const ARGUMENTS_MAX: usize = 10_000;
/// The fields of a [`peer`].
const PEER_FIELDS: [&str; 5] = ["node", "number", "ip", "port", "address"];

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    let syntax = SyntaxConfig::builder().keep_trailing_newline(true).build();
    environment.set_syntax(syntax.expect("the default delimiters are valid"));
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(FUEL));
    environment.set_formatter(|output, state, value| match value.kind() {
        minijinja::value::ValueKind::None => {
            Err(Error::new(ErrorKind::InvalidOperation, "the expression has no value"))
        }
        minijinja::value::ValueKind::Bool => Ok(write!(output, "{}", value.is_true())?),
        _ => minijinja::escape_formatter(output, state, value),
    });
    environment.add_filter("dirname", |path: &str| {
        Path::new(path).parent().map(text_of).unwrap_or_default()
    });
    // Unlike `tojson`, without spaces and without escapes for HTML.
    environment.add_filter("json", |value: Value| {
        serde_json::to_string(&value)
            .map_err(|error| Error::new(ErrorKind::InvalidOperation, error.to_string()))
    });
    environment.add_filter("map", checked_map);
    environment.add_test("older", |version: &str, than: &str| installed::is_older(version, than));
    environment
});

/// The filter `map`, which refuses a field that nodes lack. `join` would make empty texts of it.
fn checked_map(
    state: &mut State<'_, '_>,
    list: Value,
    arguments: Rest<ValueOrKwargs>,
) -> Result<Vec<Value>, Error> {
    let mapped = minijinja::filters::map(state, list.clone(), arguments)?;
    let is_node = |element: Value| {
        let has = |field: &&str| element.get_attr(field).is_ok_and(|value| !value.is_undefined());
        PEER_FIELDS.iter().all(has)
    };
    if mapped.iter().any(Value::is_undefined) && list.try_iter()?.all(is_node) {
        let reason =
            format!("`map` names no field of a node; there are {}", PEER_FIELDS.join(", "));
        return Err(Error::new(ErrorKind::UndefinedError, reason));
    }
    Ok(mapped)
}

/// The variables of one place in an adapter file.
#[derive(Clone)]
pub(crate) struct Scope<'a> {
    adapter: &'a Adapter,
    variables: BTreeMap<String, Value>,
}

/// A node, as templates see it.
pub(crate) fn peer(node: NodeId, address: SocketAddr) -> serde_json::Value {
    json!({
        "node": node.to_string(),
        "number": node.0,
        "ip": address.ip().to_string(),
        "port": address.port(),
        "address": address.to_string(),
    })
}

fn peers(nodes: &BTreeMap<NodeId, SocketAddr>) -> Vec<serde_json::Value> {
    nodes.iter().map(|(&node, &address)| peer(node, address)).collect()
}

fn text_of(path: impl AsRef<Path>) -> String {
    path.as_ref().display().to_string()
}

/// Each value under its name, and also with `_` for `-`, which a template would read as a minus.
pub(crate) fn by_name<'a, T: Clone>(
    values: impl IntoIterator<Item = (&'a str, T)>,
) -> BTreeMap<String, T> {
    let both = |(name, value): (&str, T)| {
        [(name.replace('-', "_"), value.clone()), (name.to_owned(), value)]
    };
    values.into_iter().flat_map(both).collect()
}

impl<'a> Scope<'a> {
    /// The variables that do not depend on a run.
    pub(crate) fn new(adapter: &'a Adapter) -> Scope<'a> {
        Scope { adapter, variables: BTreeMap::new() }
            .with_services()
            .with("here", text_of(&adapter.here))
            .with("harness", text_of(platform::own_process::own_binary()))
            .with("search_path", installed::search_path().to_string_lossy())
            .with_programs(None)
    }

    fn with_services(self) -> Scope<'a> {
        let adapter = self.adapter;
        if !adapter.has_services() {
            return self;
        }
        let nodes = |service: &'a ServiceSection| {
            (service.name.as_str(), peers(&adapter.addresses_of(service)))
        };
        self.with("services", by_name(adapter.declared_services().iter().map(nodes)))
    }

    /// Adds the place of a node in its service, whose nodes are its peers.
    pub(crate) fn in_service(self, service: &ServiceSection, node: NodeId) -> Scope<'a> {
        if service.is_of_node_section() {
            return self;
        }
        let all = self.adapter.addresses_of(service);
        let mut others = all.clone();
        others.remove(&node);
        self.with_peers(&all)
            .with("others", peers(&others))
            .with("service", &service.name)
            .with("index", node.0 + 1 - service.numbers.start())
    }

    pub(crate) fn with(mut self, name: &str, value: impl Serialize) -> Scope<'a> {
        self.variables.insert(name.to_owned(), Value::from(Serde(value)));
        self
    }

    /// Defines `program`, `in_programs` and `find`, which prefer the folder of an upgrade, and then
    /// the variables of the adapter file, which may call them.
    pub(crate) fn with_programs(mut self, upgrade: Option<&Path>) -> Scope<'a> {
        let here = self.adapter.here.clone();
        let newer = upgrade.map(Path::to_path_buf);
        let program = move |name: &str| {
            let upgraded = newer.as_ref().and_then(|folder| installed::program_in(folder, name));
            let path = upgraded.unwrap_or_else(|| installed::program(name));
            let beside = here.join(&path);
            text_of(if here.is_absolute() && beside.is_file() { beside } else { path })
        };
        let finder = |is_anywhere: bool| {
            let newer = upgrade.map(Path::to_path_buf);
            Value::from_function(move |paths: Rest<String>| {
                let paths: Vec<&str> =
                    paths.iter().map(|path| path.trim_start_matches('/')).collect();
                let below =
                    |root: &Path| paths.iter().find_map(|path| installed::find_in(root, path));
                let found = newer.as_deref().and_then(below).or_else(|| installed::find(&paths));
                found.or_else(|| is_anywhere.then(|| below(Path::new("/")))?).map(text_of)
            })
        };
        self.variables.insert("program".to_owned(), Value::from_function(program));
        self.variables.insert("in_programs".to_owned(), finder(false));
        self.variables.insert("find".to_owned(), finder(true));
        for (name, expression) in self.adapter.own_variables() {
            // Reading an adapter file reports a faulty expression. Here its variable stays undefined.
            match self.evaluate(name, expression) {
                Ok(value) => self.variables.insert(name.to_owned(), value),
                Err(_) => self.variables.remove(name),
            };
        }
        self
    }

    pub(crate) fn with_settings(self, settings: &Settings) -> Scope<'a> {
        let typed = by_name(settings.iter().map(|(name, chosen)| (name, self.typed(name, chosen))));
        self.with("settings", typed)
    }

    /// A value of the setting `name`. A value that is declared as a number or a boolean has that type.
    pub(super) fn typed(&self, name: &str, chosen: &str) -> serde_json::Value {
        let declared = self.adapter.declared_settings.get(name);
        let mut values = declared.into_iter().flat_map(|it| &it.get_ref().values);
        let is_typed = values.any(|value| value.text == chosen && !value.is_string);
        serde_json::from_str(chosen).ok().filter(|_| is_typed).unwrap_or_else(|| json!(chosen))
    }

    pub(super) fn declared_settings(&self) -> &'static [crate::Setting] {
        self.adapter.settings()
    }

    /// Adds the settings and the options of a run.
    pub(crate) fn of_run(self, options: &SystemOptions) -> Scope<'a> {
        let values = json!({
            "fsync": options.fsync,
            "storage": options.storage,
            "shards": options.shards,
            "snapshot_entries": options.snapshot_entries,
            "read_mode": options.read_mode,
            "bug": options.bug,
            "seed": options.seed,
            "cluster": options.cluster,
            "workload": options.workload,
            "folder": options.folder.as_deref().map(short_path).map(text_of).unwrap_or_default(),
        });
        self.with_settings(&options.settings).with("options", values)
    }

    pub(crate) fn with_peers(self, nodes: &BTreeMap<NodeId, SocketAddr>) -> Scope<'a> {
        self.with("peers", peers(nodes))
    }

    /// Adds the name and the address of a node.
    pub(crate) fn with_node(self, node: NodeId, address: SocketAddr) -> Scope<'a> {
        let peer = peer(node, address);
        let fields = peer.as_object().into_iter().flatten();
        fields.fold(self, |scope, (name, value)| scope.with(name, value))
    }

    /// Adds the facts of a start.
    pub(crate) fn of_start(self, context: &NodeContext, is_first: bool) -> Scope<'a> {
        let others = context.peers.iter().filter(|(node, _)| **node != context.node);
        let others: Vec<_> = others.map(|(&node, &address)| peer(node, address)).collect();
        self.with_node(context.node, context.listen)
            .with_peers(&context.peers)
            .with("others", others)
            .with("data", text_of(&context.data))
            .with("folder", context.log.parent().map(text_of))
            .with("joins", context.joins)
            .with("first", is_first)
    }

    /// The node of [`Scope::with_node`].
    pub(crate) fn node(&self) -> Option<NodeId> {
        let number = self.variables.get("number")?.as_usize()?;
        number.try_into().ok().map(NodeId)
    }

    /// The value of a variable or a function.
    pub(super) fn get(&self, name: &str) -> Option<Value> {
        let global = || ENVIRONMENT.globals().find(|(other, _)| *other == name);
        self.variables.get(name).cloned().or_else(|| Some(global()?.1))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.variables.keys().map(String::as_str)
    }

    fn context(&self) -> Value {
        Value::from_pairs(self.variables.clone())
    }

    fn template<'t>(&self, text: &'t str) -> Cow<'t, str> {
        match self.adapter.format {
            Syntax::Placeholders => placeholders::to_template(text).into(),
            Syntax::Templates => text.into(),
        }
    }

    /// The variables that a template names, with their attributes: `settings.w`.
    pub(super) fn named_in_text(&self, text: &str) -> Result<HashSet<String>, String> {
        let source = self.template(text);
        let template = ENVIRONMENT.template_from_str(&source).map_err(reason)?;
        Ok(template.undeclared_variables(true))
    }

    /// The variables that an expression names, with their attributes.
    pub(super) fn named_in_expression(text: &str) -> Result<HashSet<String>, String> {
        let expression = ENVIRONMENT.compile_expression_owned(text.to_owned()).map_err(reason)?;
        Ok(expression.undeclared_variables(true))
    }

    pub(crate) fn text(&self, field: &str, text: &str) -> Result<String, Mistake> {
        let rendered = ENVIRONMENT.render_str(&self.template(text), self.context());
        rendered.map_err(|error| Mistake::new(field, reason(error)))
    }

    pub(super) fn evaluate(&self, field: &str, text: &str) -> Result<Value, Mistake> {
        let expression = ENVIRONMENT.compile_expression_owned(text.to_owned());
        match expression.and_then(|expression| expression.eval(self.context())) {
            Ok(value) if value.is_undefined() => {
                Err(Mistake::new(field, format!("`{text}` is not defined")))
            }
            value => value.map_err(|error| Mistake::new(field, reason(error))),
        }
    }

    /// Whether the `if` of the table `field` holds; a table without one always does.
    pub(crate) fn condition_holds(
        &self,
        field: &str,
        condition: Option<&str>,
    ) -> Result<bool, Mistake> {
        let Some(condition) = condition else { return Ok(true) };
        Ok(self.evaluate(&format!("{field}.if"), condition)?.is_true())
    }

    /// Renders a command. Each template gives one argument, whatever its values hold.
    pub(crate) fn render_command(
        &self,
        field: &str,
        words: &[Argument],
    ) -> Result<Vec<String>, Mistake> {
        let mut argv = Vec::new();
        self.add_arguments(field, words, &mut argv)?;
        Ok(argv)
    }

    pub(crate) fn render_environment(
        &self,
        field: &str,
        variables: &BTreeMap<String, Scalar>,
    ) -> Result<Vec<(String, String)>, Mistake> {
        let render = |(name, value): (&String, &Scalar)| {
            let rendered = || self.text(&format!("{field}.{name}"), &value.text);
            Ok((name.clone(), if value.is_literal { value.text.clone() } else { rendered()? }))
        };
        variables.iter().map(render).collect()
    }

    fn add_arguments(
        &self,
        field: &str,
        words: &[Argument],
        argv: &mut Vec<String>,
    ) -> Result<(), Mistake> {
        for (index, word) in words.iter().enumerate() {
            let field = format!("{field}[{index}]");
            match word {
                _ if argv.len() >= ARGUMENTS_MAX => {
                    return Err(Mistake::new(field, format!("over {ARGUMENTS_MAX} arguments")));
                }
                Argument::One(text) => argv.push(match self.beside_file(text, argv.is_empty()) {
                    Some(path) => text_of(path),
                    None => self.text(&field, text)?,
                }),
                Argument::Literal(text) => argv.push(text.clone()),
                Argument::Group(group) => self.add_group(&field, group, argv)?,
            }
        }
        Ok(())
    }

    fn add_group(&self, field: &str, group: &Group, argv: &mut Vec<String>) -> Result<(), Mistake> {
        let mut add = |scope: &Scope<'_>| {
            if !scope.condition_holds(field, group.condition.as_deref())? {
                return Ok(());
            }
            scope.add_arguments(&format!("{field}.args"), &group.args, argv)
        };
        let Some(each) = &group.each else { return add(self) };
        let field = format!("{field}.for");
        let list = self.evaluate(&field, &each.list)?;
        let mut inner = self.clone();
        for element in list.try_iter().map_err(|error| Mistake::new(field, reason(error)))? {
            inner.variables.insert(each.name.clone(), element);
            add(&inner)?;
        }
        Ok(())
    }

    /// The path that a word names relative to the adapter file, if there is something. Format 1 has
    /// paths relative to the working directory, so there only a program that is missing is looked for.
    fn beside_file(&self, word: &str, is_program: bool) -> Option<PathBuf> {
        let here = &self.adapter.here;
        let path = here.join(word.trim_prefix("./"));
        let is_missing_program = || is_program && platform::find_program(word.as_ref()).is_err();
        let is_meant = match self.adapter.format {
            _ if !here.is_absolute() || word.starts_with('/') || word.contains('{') => false,
            Syntax::Templates if word.starts_with("./") || word.starts_with("../") => path.exists(),
            Syntax::Templates if word.contains(['/', '.']) => path.is_file(),
            Syntax::Templates | Syntax::Placeholders => path.is_file() && is_missing_program(),
        };
        is_meant.then_some(path)
    }
}

fn reason(error: Error) -> String {
    let detail = error.detail().map(|detail| format!(": {detail}")).unwrap_or_default();
    let line = error.line().filter(|&line| line > 1);
    let line = line.map(|line| format!(" (in line {line} of the text)")).unwrap_or_default();
    format!("{}{detail}{line}", error.kind())
}
