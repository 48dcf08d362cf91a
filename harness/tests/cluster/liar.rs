//! A mock of a replicated set, with switches that make it lie. This test program is its node and its
//! client program; the elements are in files that all of them share.

use std::fs::{self, File};
use std::io::{BufRead, Write};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

/// The switches that break the system do so from this element on.
const BREAKS_AT: u64 = 40;
/// The age at which `gossips` shows an element, in milliseconds.
const GOSSIP_MS: u128 = 700;

pub(crate) fn node(switch: &str, number: &str, ip: &str) -> ! {
    fs::write(format!("node-{ip}"), number).expect("the folder is ours");
    while elements().len() < BREAKS_AT as usize {
        std::thread::park_timeout(Duration::from_millis(20));
    }
    match (switch, number) {
        ("logs-fatal", "2") => eprintln!("CRITICAL:raft:two leaders in term 4"),
        ("exits", "2") => std::process::exit(7),
        _ => eprintln!("[WARN] no answer from a peer"),
    }
    loop {
        std::thread::park();
    }
}

pub(crate) fn client(switch: &str) {
    let mut ip = String::new();
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).expect("a request is JSON");
        if let Some((address, _)) =
            request["address"].as_str().and_then(|text| text.split_once(':'))
        {
            ip = address.to_owned();
        }
        let node = fs::read_to_string(format!("node-{ip}")).unwrap_or_default();
        let reply = match request["op"].as_str() {
            Some("open") => {
                if switch == "slow-clients" {
                    std::thread::sleep(Duration::from_secs(3));
                }
                json!({ "type": "ok" })
            }
            Some("status") if node.is_empty() => json!({ "type": "fail" }),
            Some("status") => {
                let is_frozen = switch == "frozen-replica" && node == "3";
                let committed = if is_frozen { 0 } else { elements().len() };
                json!({ "type": "ok", "leads": node == "1", "committed": committed })
            }
            _ => invoke(switch, &node, &request),
        };
        if writeln!(std::io::stdout(), "{reply}").is_err() {
            return;
        }
    }
}

fn invoke(switch: &str, node: &str, request: &Value) -> Value {
    let stored = elements();
    let is_broken = stored.len() >= BREAKS_AT as usize;
    let is_add = request["f"] == "add";
    let refuses = match switch {
        "never-writes" => is_add,
        "stops-writing" => is_add && is_broken,
        "one-node-stops" => node == "2" && is_broken,
        "stops-serving" => is_broken,
        "only-leader-serves" => node != "1",
        _ => false,
    };
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis();
    if refuses {
        return json!({ "type": "fail", "error": "database is locked" });
    }
    if !is_add {
        let is_shown = |entry: &&Value| {
            let age = now.saturating_sub(entry[2].as_u64().map_or(0, u128::from));
            let is_missed = switch == "one-node-misses" && node == "2" && entry[1] == BREAKS_AT;
            entry[0] == request["key"] && !is_missed && (switch != "gossips" || age > GOSSIP_MS)
        };
        let shown: Vec<&Value> = stored.iter().filter(is_shown).map(|entry| &entry[1]).collect();
        return json!({ "type": "ok", "value": shown });
    }
    if switch != "loses-a-write" || request["value"] != BREAKS_AT {
        let line = format!("{}\n", json!([request["key"], request["value"], now]));
        let file = File::options().append(true).create(true).open("elements");
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the folder is ours");
    }
    json!({ "type": "ok", "value": request["value"] })
}

/// Key, element and time of each addition.
fn elements() -> Vec<Value> {
    let text = fs::read_to_string("elements").unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
