//! The built-in descriptions.

use std::sync::Arc;

use crate::Adapter;

const TEXTS: &[(&str, &str)] = &[
    ("consul", include_str!("../descriptions/consul.toml")),
    ("etcd", include_str!("../descriptions/etcd.toml")),
    ("galera", include_str!("../descriptions/galera.toml")),
    ("nats", include_str!("../descriptions/nats.toml")),
    ("omnipaxos", include_str!("../descriptions/omnipaxos.toml")),
    ("patroni", include_str!("../descriptions/patroni.toml")),
    ("postgres", include_str!("../descriptions/postgres.toml")),
    ("rabbitmq", include_str!("../descriptions/rabbitmq.toml")),
    ("redis-cluster", include_str!("../descriptions/redis-cluster.toml")),
    ("redis-sentinel", include_str!("../descriptions/redis-sentinel.toml")),
    ("store", include_str!("../descriptions/store.toml")),
    ("valkey-cluster", include_str!("../descriptions/valkey-cluster.toml")),
    ("valkey-sentinel", include_str!("../descriptions/valkey-sentinel.toml")),
    ("zookeeper", include_str!("../descriptions/zookeeper.toml")),
];

/// The text of the description of a built-in system.
pub fn description_text(name: &str) -> Option<&'static str> {
    TEXTS.iter().find(|(other, _)| *other == name).map(|(_, text)| *text)
}

/// The description of a built-in system.
pub fn description(name: &str) -> Option<Arc<Adapter>> {
    Adapter::built_in(name, description_text(name)?).ok().map(Arc::new)
}
