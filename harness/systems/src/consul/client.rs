//! Registers and sets in Consul. Values are stored as JSON, and each element of a set is a key.

use std::net::SocketAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use record::refusal;
use serde_json::Value as Json;
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use crate::access::Access;
use crate::outcome::{Change, Failure, answered};
use crate::{BoxFuture, Client, Completion, ReadMode, http};

pub(super) struct ConsulClient {
    pub(super) access: Access,
    pub(super) address: SocketAddr,
    pub(super) interface: Interface,
    pub(super) read_mode: ReadMode,
}

/// A value as a part of a path.
fn segment(value: &Value) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(value.to_string())
}

impl ConsulClient {
    /// Sends a request. Returns its answer, or null for keys that do not exist.
    pub(super) async fn send(
        &self,
        request: &str,
        body: &str,
        change: &Change,
    ) -> Result<Json, Failure> {
        let header = match self.access.password() {
            Some(token) if token.contains(char::is_control) => {
                return Err(Failure::Refused("the password has a control character"));
            }
            Some(token) => format!("X-Consul-Token: {token}\r\n"),
            None => String::new(),
        };
        let stream = self.access.connect(self.address).await.map_err(Failure::without_effect)?;
        change.requested();
        match http::exchange(stream, request, &header, body).await.map_err(Failure::in_doubt)? {
            (200, body) => serde_json::from_str(&body).map_err(Failure::in_doubt),
            (404, _) => Ok(Json::Null),
            (status @ 400..500, body) => Err(Failure::without_effect(format!("{status} {body}"))),
            (status, body) => Err(Failure::in_doubt(format!("{status} {body}"))),
        }
    }

    /// The values of the keys of a query, each with the index of its last change.
    async fn read(&self, query: &str) -> Result<Vec<(Value, u64)>, Failure> {
        let found = self.send(&format!("GET {query}"), "", &Change::default()).await?;
        let entry = |it: &Json| {
            let bytes = BASE64_STANDARD.decode(it["Value"].as_str().unwrap_or_default()).ok()?;
            let text = String::from_utf8_lossy(&bytes);
            // A damaged value goes into the history, where the checker finds it.
            let value = text.parse().unwrap_or_else(|_| Value::from(text.as_ref()));
            Some((value, it["ModifyIndex"].as_u64()?))
        };
        let entries: Option<_> = found.as_array().into_iter().flatten().map(entry).collect();
        entries.ok_or(Failure::Refused("the answer is no list of keys"))
    }

    async fn apply(&self, invocation: &Invocation, change: Change) -> Result<Completion, Failure> {
        let ok = |value| Ok(Completion { kind: EventKind::Ok, value, error: None });
        let key = segment(invocation.key.as_ref().unwrap_or(&Value::Null));
        let path = format!("/v1/kv/{}{key}", self.access.prefix('/'));
        let mode = if self.read_mode == ReadMode::Linearizable { "consistent" } else { "stale" };
        let (request, body) = match (invocation.f, &invocation.value) {
            ("read", _) if self.interface == Interface::Set => {
                let elements = self.read(&format!("{path}/?recurse&{mode}")).await?;
                return ok(Value::list(elements.into_iter().map(|(value, _)| value)));
            }
            ("read", _) => {
                let found = self.read(&format!("{path}?{mode}")).await?.pop();
                return ok(found.map_or(Value::Null, |(value, _)| value));
            }
            ("add", value) => (format!("PUT {path}/{}", segment(value)), value.to_string()),
            ("write", value) => (format!("PUT {path}"), value.to_string()),
            ("delete", _) => (format!("DELETE {path}"), String::new()),
            ("cas", Value::List(pair)) if pair.len() == 2 => {
                // Consul compares indexes, not values. The index 0 stands for a missing key.
                let found = self.read(&format!("{path}?consistent")).await?.pop();
                let (value, index) = found.unwrap_or((Value::Null, 0));
                if value != pair[0] {
                    return Err(Failure::Refused(refusal::OTHER_VALUE));
                }
                (format!("PUT {path}?cas={index}"), pair[1].to_string())
            }
            _ => return Err(Failure::unknown(invocation)),
        };
        match self.send(&request, &body, &change).await? {
            Json::Bool(true) => ok(invocation.value.clone()),
            Json::Bool(false) => Err(Failure::Refused(refusal::KEY_CHANGED)),
            other => Err(Failure::in_doubt(format!("unexpected answer {other}"))),
        }
    }
}

impl Client for ConsulClient {
    fn invoke<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(answered(invocation, timeout, |change| self.apply(invocation, change)))
    }
}
