//! Checks that the fields of an adapter file fit together.

use record::program;

use super::Adapter;
use super::mistake::Mistake;
use crate::protocol;

/// The options of a run that may stand in `[options]` and in `hunt.options`.
pub(super) const RUN_OPTIONS: [&str; 20] = [
    "workload",
    "without-operations",
    "faults",
    "time-limit",
    "interval",
    "nodes",
    "keys",
    "rate",
    "concurrency",
    "operation-timeout",
    "recovery-limit",
    "snapshot-entries",
    "setup",
    "shards",
    "fsync",
    "storage",
    "read-mode",
    "disk-model",
    "first-start",
    "waive",
];

pub(super) fn require(holds: bool, field: &str, reason: &str) -> Result<(), Mistake> {
    if holds { Ok(()) } else { Err(Mistake::new(field, reason)) }
}

pub(super) fn unknown_name_mistake<'a>(
    field: String,
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Mistake {
    let known: Vec<&str> = known.into_iter().collect();
    Mistake::new(field, format!("unknown name {name:?}; there are {}", known.join(", ")))
}

pub(super) fn check(adapter: &Adapter) -> Result<(), Mistake> {
    nodes(adapter)?;
    super::service_check::check(adapter)?;
    client(adapter)?;
    images(adapter)?;
    settings(adapter)?;
    operators(adapter)?;
    faults(adapter)?;
    for (index, table) in adapter.documented.iter().enumerate() {
        let is_restart = table.get("then").is_none_or(|then| then.as_str() == Some("restart"));
        let field = format!("documented[{index}].then");
        require(is_restart, &field, "the only remedy is \"restart\"")?;
    }
    for (name, values) in &adapter.hunt.options {
        let field = format!("hunt.options.{name}");
        require(!values.is_empty(), &field, "the list is empty")?;
        if !RUN_OPTIONS.contains(&name.as_str()) {
            return Err(unknown_name_mistake(field, name, RUN_OPTIONS));
        }
    }
    if let Some((name, _)) = adapter.options.iter().find(|(name, _)| !RUN_OPTIONS.contains(name)) {
        return Err(unknown_name_mistake(format!("options.{name}"), name, RUN_OPTIONS));
    }
    for service in adapter.declared_services().iter().filter(|it| !it.is_of_node_section()) {
        let field = format!("{}.wait-for-first", service.field);
        let reason = "only [node] has this field; services wait for each other with `after`";
        require(!service.section.wait_for_first, &field, reason)?;
    }
    Ok(())
}

fn nodes(adapter: &Adapter) -> Result<(), Mistake> {
    let has_start =
        !adapter.node.start.is_empty() || adapter.node.image.is_some() || adapter.has_services();
    match &adapter.external {
        None => require(
            has_start,
            "node",
            "`start` of [node] is missing; it is the command that starts a node",
        )?,
        Some(external) => {
            require(!external.addresses.is_empty(), "external.addresses", "it names no node")?;
            require(!has_start, "external", "a file has either [node] or [external], not both")?;
        }
    }

    Ok(())
}

fn client(adapter: &Adapter) -> Result<(), Mistake> {
    let client = &adapter.client;
    require(
        !client.expected.iter().any(|pattern| pattern.0.is_match("") && pattern.0.is_match("x")),
        "client.expected",
        "a pattern matches every error; look for a stray `|` or `*`, or write --waive serving",
    )?;
    if adapter.has_own_load() {
        return Ok(());
    }
    let Some(name) = &client.protocol else {
        let reason = "`run` of [client] is missing: the client program; or name a `protocol`";
        require(!client.run.is_empty() || client.image.is_some(), "client", reason)?;
        let login = [&client.user, &client.password, &client.database];
        require(
            client.tls.is_none() && login.iter().all(|given| given.is_none()),
            "client",
            "user, password, database and tls of [client] apply only with `protocol`; a client \
             program handles them itself",
        )?;
        return require(
            !adapter.workloads.is_empty() || !adapter.own_workloads.is_empty(),
            "workloads",
            "`workloads` is missing; list the workloads that the client program supports",
        );
    };
    let reason = "client.run and client.protocol exclude each other";
    require(client.run.is_empty(), "client.protocol", reason)?;
    require(
        !client.concurrent,
        "client.concurrent",
        "this field applies only to a client program, not to a built-in protocol",
    )?;
    match protocol::protocol(name) {
        Some(_) => Ok(()),
        None => Err(unknown_name_mistake("client.protocol".to_owned(), name, protocol::names())),
    }
}

fn images(adapter: &Adapter) -> Result<(), Mistake> {
    let Adapter { node, client, .. } = adapter;
    let reason = "it needs `image` in the same section";
    require(client.entrypoint.is_none() || client.image.is_some(), "client.entrypoint", reason)?;
    let reason = "the client of a protocol is a part of the harness";
    require(client.image.is_none() || client.protocol.is_none(), "client.image", reason)?;
    let lacks_program = adapter.upgrade.as_ref().is_some_and(|upgrade| upgrade.program.is_empty());
    require(!lacks_program || node.image.is_some(), "upgrade", "`program` of [upgrade] is missing")
}

fn settings(adapter: &Adapter) -> Result<(), Mistake> {
    for (name, setting) in &adapter.declared_settings {
        let setting = setting.get_ref();
        let field = format!("settings.{name}");
        let is_name = !name.is_empty() && !name.contains([',', '=', ' ']);
        require(is_name, &field, "a name cannot contain a comma, a space or `=`")?;
        let values: Vec<&str> = setting.values.iter().map(|value| value.text.as_str()).collect();
        let reason = "the list is empty; its first value is the default";
        require(!values.is_empty(), &format!("{field}.values"), reason)?;
        let has_comma = values.iter().any(|value| value.contains(','));
        require(
            !has_comma,
            &format!("{field}.values"),
            "a value cannot contain a comma, because commas separate settings",
        )?;
        if let Some(drawn) = setting.hunt.iter().find(|drawn| !values.contains(&drawn.as_str())) {
            return Err(unknown_name_mistake(format!("{field}.hunt"), drawn, values));
        }
    }
    Ok(())
}

fn operators(adapter: &Adapter) -> Result<(), Mistake> {
    let operators = &adapter.operators;
    let has = |name: &str| {
        operators.commands().iter().any(|(other, command)| *other == name && !command.is_empty())
    };
    if operators.protocol {
        let reason = "it needs `protocol` of [client]";
        require(adapter.client.protocol.is_some(), "operators.protocol", reason)?;
        let has_commands = operators.commands().iter().any(|(_, command)| !command.is_empty());
        return require(
            !has_commands,
            "operators.protocol",
            "a built-in admin protocol cannot be combined with commands in the adapter file",
        );
    }
    let needs = [
        ("add", "remove"),
        ("remove", "add"),
        ("add", "members"),
        ("promote", "add"),
        ("demote", "promote"),
    ];
    for (name, needed) in needs {
        let reason = format!("it needs the command `{needed}` too");
        require(!has(name) || has(needed), &format!("operators.{name}"), &reason)?;
    }
    Ok(())
}

fn faults(adapter: &Adapter) -> Result<(), Mistake> {
    for (index, fault) in adapter.faults.iter().enumerate() {
        let field = format!("fault[{index}]");
        let name = &fault.name;
        if !fault.is_administrative() {
            let reason = format!("the fault {name:?} needs install and heal, or else run");
            require(!fault.install.is_empty() && !fault.heal.is_empty(), &field, &reason)?;
            continue;
        }
        let is_alone = fault.install.is_empty() && fault.heal.is_empty() && fault.probe.is_empty();
        let reason = "a fault has either install and heal, or run, or protocol";
        require(is_alone && fault.protocol == fault.run.is_empty(), &field, reason)?;
        let is_word = !name.is_empty() && name != "any" && !name.contains(char::is_whitespace);
        let reason = "the name of an administrative command is one word, and not `any`";
        require(is_word, &format!("{field}.name"), reason)?;
        let is_unique = adapter.faults.iter().filter(|other| other.name == *name).count() == 1;
        require(is_unique, &format!("{field}.name"), "another fault has the same name")?;
        let known = adapter.wire().map_or(&[][..], |wire| wire.commands);
        if fault.protocol && !known.contains(&name.as_str()) {
            let reason = "the client has no administrative commands; give the command as `run`";
            require(!known.is_empty(), &format!("{field}.protocol"), reason)?;
            return Err(unknown_name_mistake(format!("{field}.name"), name, known.iter().copied()));
        }
    }
    Ok(())
}

/// Checks the names of workloads, once those of the file itself are known.
pub(super) fn workloads(adapter: &Adapter) -> Result<(), Mistake> {
    let possible: Vec<&str> = adapter.possible_workloads().map(|workload| workload.name).collect();
    let listed = adapter.workloads.iter().enumerate();
    let listed = listed.map(|(index, name)| (format!("workloads[{index}]"), name));
    let promised = adapter.promises.keys().map(|name| (format!("promises.{name}"), name));
    let local = adapter.hunt.local_reads.iter().map(|name| ("hunt.local-reads".to_owned(), name));
    for (field, name) in listed.chain(promised).chain(local) {
        // A running cluster offers all workloads of its protocol, whatever the file lists.
        let is_ignored = adapter.ignores_list() && workloads::registry::workload(name).is_some();
        if !possible.contains(&name.as_str()) && !is_ignored {
            return Err(unknown_name_mistake(field, name, possible));
        }
    }
    for (name, property) in &adapter.promises {
        let Some(workload) = workloads::registry::workload(name) else { continue };
        let mut models = workload.expectations.iter().map(|expected| expected.model);
        if !models.any(|model| workloads::registry::checker(model, Some(property)).is_some()) {
            let reason = format!(
                "the workload {name} has no property {property:?}; see `{} list models`",
                program::command()
            );
            return Err(Mistake::new(format!("promises.{name}"), reason));
        }
    }
    Ok(())
}

/// Refuses fields that have no effect on a running cluster.
pub(super) fn without_effect(adapter: &Adapter, text: &str) -> Result<(), Mistake> {
    /// A section stands for all of its fields.
    const OF_LAUNCHED_NODES: [&str; 9] = [
        "node",
        "network",
        "tests",
        "operators",
        "upgrade",
        "logs",
        "exits",
        "cluster.init",
        "version.running",
    ];
    if adapter.external.is_none() {
        return Ok(());
    }
    let file: toml::Table = toml::from_str(text).unwrap_or_default();
    for (section, fields) in &file {
        for name in fields.as_table().into_iter().flat_map(toml::Table::keys) {
            let field = format!("{section}.{name}");
            let is_ignored =
                OF_LAUNCHED_NODES.iter().any(|known| known == section || *known == field);
            let reason = "it has no effect with [external]: the harness does not run these nodes";
            require(!is_ignored || field == "node.start-timeout", &field, reason)?;
        }
    }
    Ok(())
}
