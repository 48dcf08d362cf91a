use std::path::Path;

use serde_json::{Value, json};

use super::translate::translate;

/// The translation of a file whose service `db` has these keys.
fn with_keys(mut keys: Value) -> Result<String, String> {
    keys["image"] = "db".into();
    let services = json!({ "db": keys, "other": { "image": "other" } });
    translate(
        &json!({ "services": services, "secrets": { "key": { "file": "/key" } } }),
        Path::new("/project"),
    )
}

fn sections(model: &Value) -> toml::Table {
    translate(model, Path::new("/project")).unwrap().parse().unwrap()
}

#[test]
fn start_conditions_names_and_mounts_are_translated() {
    let replica = |address: &str| {
        json!({
            "image": "db",
            "command": ["sh", "-c", "echo $$HOME {{ x }}"],
            "depends_on": { "setup": { "condition": "service_completed_successfully" }, "gone": { "required": false } },
            "networks": { "back": { "ipv4_address": address, "aliases": ["store"] } },
            "healthcheck": { "test": ["CMD-SHELL", "true"], "interval": "1m30s", "timeout": "500ms", "retries": 2 },
            "volumes": [{ "type": "bind", "source": "/project/etc", "target": "/etc/db", "read_only": true }],
            "labels": { "com.antithesis.exclude_from_faults": "kill, stop" },
        })
    };
    let translated = sections(&json!({
        "name": "shop",
        "networks": { "back": { "ipam": { "config": [{ "subnet": "10.0.0.10/24" }] } } },
        "services": { "db1": replica("10.0.0.2"), "db2": replica("10.0.0.3"), "setup": { "build": { "context": "." } } },
    }));
    let expected: toml::Table = r#"
        image = "db"
        install = "docker compose pull db1"
        literal = true
        start = ["sh", "-c", "echo $HOME {{ x }}"]
        group = "db"
        networks = { back = ["store"] }
        may-finish = false
        addresses = ["10.0.0.2"]
        mounts = [{ path = "/etc/db", copy = "./etc", read-only = true }]
        after = { setup = "done" }
        ready = ["/bin/sh", "-c", "true"]
        ready-timeout = "1s"
        start-timeout = "181s"
        spare = ["kill", "stop", "disk", "clock"]
    "#
    .parse()
    .unwrap();
    assert_eq!(translated["service"]["db1"].as_table(), Some(&expected));
    assert_eq!(translated["network"]["subnet"].as_str(), Some("10.0.0.0/24"));
    let setup = &translated["service"]["setup"];
    assert_eq!((setup["image"].as_str(), setup["job"].as_bool()), (Some("shop-setup"), Some(true)));
}

#[test]
fn each_key_that_is_not_supported_is_named() {
    let model = json!({ "services": { "db": {
        "image": "db",
        "privileged": true,
        "read_only": false,
        "network_mode": "host",
        "command": "short form",
        "ports": [{ "target": 80 }],
        "volumes": [{ "type": "bind", "source": "/var/run/docker.sock", "target": "/docker.sock" }],
    } } });
    let error = translate(&model, Path::new("/")).unwrap_err();
    let keys =
        error.lines().filter_map(|line| line.strip_prefix("  services.db.")?.split(':').next());
    assert_eq!(Vec::from_iter(keys), ["privileged", "network_mode", "command", "volumes"]);
    assert!(
        translate(&json!({}), Path::new("/")).unwrap_err().contains("services: the file has none")
    );
}

#[test]
fn keys_about_rights_work_or_are_noted_or_refused() {
    let with = |keys: Value| {
        let mut service = keys;
        service["image"] = "db".into();
        translate(&json!({ "services": { "x-ray": service } }), Path::new("/project"))
    };
    let text = with(json!({
        "cap_add": ["CAP_IPC_LOCK"], "sysctls": { "net.core.somaxconn": "1024" }, "read_only": true, "x-own": 1,
        "extra_hosts": ["old:10.0.0.9", "v6=[::1]"], "restart": "always",
        "deploy": { "restart_policy": { "condition": "on-failure", "max_attempts": 3, "delay": "5s" } },
    })).unwrap();
    let notes = text
        .lines()
        .filter_map(|line| line.strip_prefix("# note: services.x-ray.")?.split(' ').next());
    assert_eq!(
        Vec::from_iter(notes),
        ["cap_add", "deploy.restart_policy.delay", "sysctls.net.core.somaxconn"]
    );
    for line in [
        "read-only = true",
        r#"["old=10.0.0.9", "v6=::1"]"#,
        r#"restarts = "on-failure""#,
        "restart-limit = 3",
    ] {
        assert!(text.contains(line), "{text}");
    }
    assert!(with(json!({ "cap_add": ["SYS_ADMIN"] })).unwrap_err().contains("cap_add: SYS_ADMIN"));
    assert!(
        with(json!({ "sysctls": ["net.ipv4.tcp_retries2=3"] }))
            .unwrap_err()
            .contains("tcp_retries2")
    );
}

#[test]
fn all_forms_of_a_value_mean_the_same() {
    let forms = json!({
        "deploy": [{ "replicas": 3 }, { "replicas": "3" }, { "replicas": 3.0 }],
        "scale": [2, "2"],
        "labels": [{ "breakwater.may-finish": true }, ["breakwater.may-finish=true", "other"]],
        "annotations": [{ "com.antithesis.exclude.faults": "all" }, ["com.antithesis.exclude.faults=all"]],
        "environment": [{ "A": 1, "B": "x=y", "C": null }, ["A=1", "B=x=y", "C"]],
        "read_only": [true, "true", "Yes"],
        "stdin_open": [true, "true"],
        "depends_on": [{ "other": { "condition": "service_started" } }, ["other"]],
        "networks": [{ "back": {} }, { "back": null }, ["back"]],
        "tmpfs": [["/a:size=1m"], "/a:size=1m"],
        "shm_size": [1_572_864, "1572864", "1.5m", "1536KiB"],
        "secrets": [[{ "source": "key" }], ["key"]],
        "group_add": [[7], ["7"]],
        "extra_hosts": [["a=::1"], ["a:[::1]"], { "a": "::1" }, { "a": ["::1"] }],
        "ulimits": [{ "core": 0 }, { "core": "0" }, { "core": {} }, { "core": { "soft": "0", "hard": 0 } }],
        "stop_grace_period": ["1m30s", "1.5m", "90000000µs"],
        "healthcheck": [{ "test": ["CMD-SHELL", "true"], "retries": 5 }, { "test": "true", "retries": "5" }],
    });
    for (key, forms) in forms.as_object().unwrap() {
        let of = |form: &Value| with_keys(json!({ key: form })).unwrap();
        assert_ne!(of(&forms[0]), of(&Value::Null), "{key}");
        forms.as_array().unwrap().iter().for_each(|form| assert_eq!(of(form), of(&forms[0])));
    }
}

#[test]
fn no_mistake_falls_back_to_a_default() {
    let mistakes = json!({
        "deploy.replicas": { "deploy": { "replicas": "many" } },
        "deploy": { "deploy": [] },
        "scale": { "scale": 2, "deploy": { "replicas": 3 } },
        "read_only": { "read_only": 1 },
        "readonly": { "readonly": false },
        "user": { "user": ["app"] },
        "command": { "command": ["sh", {}] },
        "cap_add": { "cap_add": "NET_ADMIN" },
        "restart": { "restart": "on-failure:often" },
        "security_opt": { "security_opt": ["seccomp=profile.json"] },
        "depends_on.other.conditon": { "depends_on": { "other": { "conditon": "service_healthy" } } },
        "labels.breakwater.may-finish": { "labels": ["breakwater.may-finish"] },
        "labels.breakwater.may_finish": { "labels": ["breakwater.may_finish=true"] },
    });
    for (key, keys) in mistakes.as_object().unwrap() {
        let error = with_keys(keys.clone()).unwrap_err();
        assert!(error.contains(&format!("services.db.{key}: ")), "{error}");
    }
}

#[test]
fn only_a_statement_of_the_file_settles_whether_a_service_may_end() {
    for (keys, expected) in [
        (json!({ "restart": "on-failure", "ports": [] }), "\"if-unused\""),
        (json!({ "healthcheck": { "disable": "true" } }), "\"if-unused\""),
        (json!({ "expose": [80] }), "\"unknown\""),
        (json!({ "healthcheck": { "test": "true" } }), "false"),
        (json!({ "expose": [80], "labels": ["breakwater.may-finish=true"] }), "true"),
    ] {
        let table: toml::Table = with_keys(keys).unwrap().parse().unwrap();
        assert_eq!(table["service"]["db"]["may-finish"].to_string(), expected);
    }
}

#[test]
fn compose_reads_a_json_file_that_is_not_resolved() {
    let key = |service: Value| {
        super::unresolved::first_unresolved_key(&json!({ "services": { "db": service } }))
    };
    let unresolved = json!({
        "command": "a b", "volumes": ["a:/a"], "profiles": ["debug"], "env_file": "a",
        "user": "${USER}", "environment": ["PATH"],
    });
    for (name, value) in unresolved.as_object().unwrap() {
        assert_eq!(key(json!({ name: value })), Some(format!("services.db.{name}")));
    }
    assert_eq!(key(json!({ "command": ["echo ${A}"], "environment": ["A=$${B}"] })), None);
    let printed =
        json!({ "command": null, "entrypoint": null, "networks": {}, "profiles": ["debug"] });
    assert_eq!(key(printed), None);
}
