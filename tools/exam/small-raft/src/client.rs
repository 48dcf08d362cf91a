//! Translates between Breakwater's JSON lines and one node. It never repeats a request.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{Write, stdin, stdout};
use std::time::Duration;

use crate::machine::{ADD, CAS, WRITE};
use crate::net::{Event, Link, Net, read_lines};

const NODE_TIMEOUT: Duration = Duration::from_secs(5);

pub fn run() -> Result<(), Box<dyn Error>> {
    let Some(open) = stdin().lines().next().transpose()? else { return Ok(()) };
    let workload = field(&open, "workload");
    let mut net = Net::new(vec![field(&open, "address").parse()?], NODE_TIMEOUT);
    net.watches_stdin = true;
    let (mut requests, mut input) = (vec![open.clone()], Vec::new());
    let (mut waiting, mut serial) = (BTreeMap::new(), 0);
    let mut replies = String::new();
    loop {
        for request in requests.drain(..).filter(|request| field(request, "op") != "close") {
            serial += 1;
            if net.send(Link::To(0), &translate(&request, serial)?) {
                waiting.insert(serial, request);
            } else {
                replies += &reply(workload, &request, "unreachable");
            }
        }
        stdout().write_all(std::mem::take(&mut replies).as_bytes())?;
        for event in net.wait(Duration::from_millis(500))? {
            match event {
                Event::Stdin => match read_lines(&mut stdin(), &mut input) {
                    Some(lines) => requests = lines,
                    None => return Ok(()),
                },
                Event::Line(_, line) => {
                    let (serial, answer) = line.split_once(' ').ok_or("malformed answer")?;
                    let request = waiting.remove(&serial.parse()?).ok_or("unexpected answer")?;
                    replies += &reply(workload, &request, answer);
                }
                Event::Closed { used } => {
                    let answer = if used { "unknown" } else { "unreachable" };
                    while let Some((_, request)) = waiting.pop_first() {
                        replies += &reply(workload, &request, answer);
                    }
                }
            }
        }
    }
}

fn translate(request: &str, serial: u64) -> Result<String, String> {
    let key = field(request, "key").replace("null", "0");
    let value = field(request, "value").replace(['[', ',', ']'], " ");
    Ok(match (field(request, "op"), field(request, "f")) {
        ("open" | "status", _) => format!("status {serial}"),
        (_, "read") => format!("read {serial} {key}"),
        (_, "write") => format!("submit {serial} {WRITE} {key} {value} 0"),
        (_, "cas") => format!("submit {serial} {CAS} {key} {value}"),
        (_, "add") => format!("submit {serial} {ADD} {key} {value} 0"),
        _ => return Err(format!("unknown request {request}")),
    })
}

fn reply(workload: &str, request: &str, answer: &str) -> String {
    let words: Vec<&str> = answer.split(' ').collect();
    let ok = |value: &str| format!(r#""ok","value":{value}"#);
    let rest = match (field(request, "op"), field(request, "f"), &words[..]) {
        ("open", _, ["ok", ..]) => r#""ok""#.into(),
        ("status", _, ["ok", leads, term, committed]) => {
            format!(r#""ok","leads":{leads},"term":{term},"committed":{committed}"#)
        }
        (_, "read", ["ok", set @ ..]) if workload == "set" => ok(&format!("[{}]", set.join(","))),
        (_, "read", ["ok", value @ ..]) => ok(value.first().unwrap_or(&"null")),
        (_, _, ["ok"]) => ok(field(request, "value")),
        (_, _, ["mismatch"]) => r#""fail","error":"another value","served":true"#.into(),
        (_, _, ["refused"]) => r#""fail","error":"not the leader""#.into(),
        (_, "read", _) | (_, _, ["unreachable"]) => r#""fail","error":"no connection""#.into(),
        _ => r#""info","error":"outcome unknown""#.into(),
    };
    match field(request, "id") {
        "null" => format!("{{\"type\":{rest}}}\n"),
        id => format!("{{\"id\":{id},\"type\":{rest}}}\n"),
    }
}

/// A field of a flat JSON object, without quotes; `null` if it is missing.
fn field<'a>(object: &'a str, name: &str) -> &'a str {
    let Some((_, rest)) = object.split_once(&format!("\"{name}\":")) else { return "null" };
    let rest = rest.trim_start();
    let end =
        if rest.starts_with('[') { rest.find(']').map(|at| at + 1) } else { rest.find([',', '}']) };
    rest[..end.unwrap_or(rest.len())].trim_matches('"')
}
