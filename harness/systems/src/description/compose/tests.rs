use std::path::Path;

use serde_json::{Value, json};

use super::translate::translate;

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
        names = ["store"]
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
