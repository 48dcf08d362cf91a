//! The client program: reads requests of the harness from stdin, and writes replies to stdout.
//!
//! Each is a line of JSON; see docs/reference/adapter-file.md. The type of a reply is `ok` if the operation took
//! effect, `fail` if it had none and never will, and `info` if that is unknown.
//! One process serves many clients at once, each with its own thread and connection.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use serde_json::{Value, json};

/// The connection to one node. Replace it by the client library of your system.
struct Node {
    address: SocketAddr,
    connection: Option<TcpStream>,
    timeout: Duration,
}

impl Node {
    /// Sends a command once, because a repeated write could take effect twice.
    fn call(&mut self, command: Value) -> Value {
        let connect = || TcpStream::connect_timeout(&self.address, self.timeout);
        let connection = match self.connection.take().map_or_else(connect, Ok) {
            Ok(connection) => connection,
            Err(error) => return json!({"type": "fail", "error": error.to_string()}),
        };
        let Ok(answer) = exchange(&connection, &command, self.timeout) else {
            // The connection is dropped, so that a late answer is not taken for the next answer.
            return json!({"type": "info", "error": "no answer"});
        };
        self.connection = Some(connection);
        match answer["result"].as_str() {
            Some("ok") => json!({"type": "ok", "value": answer["value"]}),
            // `served` marks a correct "no", such as a failed cas or a transaction conflict.
            Some("refused") if answer["conflict"] == true => {
                json!({"type": "fail", "error": answer["reason"], "served": true})
            }
            Some("refused") => json!({"type": "fail", "error": answer["reason"]}),
            _ => json!({"type": "info", "error": answer["reason"]}),
        }
    }
}

fn exchange(mut connection: &TcpStream, command: &Value, timeout: Duration) -> io::Result<Value> {
    connection.set_write_timeout(Some(timeout))?;
    connection.set_read_timeout(Some(timeout))?;
    connection.write_all(format!("{command}\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(connection).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Carries out an operation. The value of a reply is the result, or else the argument.
fn invoke(node: &mut Node, function: &str, key: &Value, value: &Value) -> Value {
    match function {
        "read" => {
            let mut reply = node.call(json!({"command": "get", "key": key}));
            if reply["type"] == "info" {
                // A read has no effect, so it can always fail.
                reply["type"] = json!("fail");
            }
            reply
        }
        "write" => node.call(json!({"command": "set", "key": key, "value": value})),
        "cas" => {
            let command =
                json!({"command": "cas", "key": key, "expected": value[0], "value": value[1]});
            let mut reply = node.call(command);
            reply["value"] = value.clone();
            reply
        }
        _ => json!({"type": "fail", "error": format!("unknown function {function}")}),
    }
}

/// Starts a thread that answers requests in order, until the sender is dropped.
fn start_client(address: SocketAddr) -> Sender<Value> {
    let (sender, requests) = mpsc::channel::<Value>();
    std::thread::spawn(move || {
        let mut node = Node { address, connection: None, timeout: Duration::MAX };
        for request in requests {
            if let Some(timeout) = request["timeout_ms"].as_u64() {
                node.timeout = Duration::from_millis(timeout.max(1));
            }
            let mut reply = match request["f"].as_str() {
                Some(function) => invoke(&mut node, function, &request["key"], &request["value"]),
                None => status(&mut node),
            };
            reply["id"] = request["id"].clone();
            // `println!` locks stdout, and flushes it at the end of the line.
            println!("{reply}");
        }
    });
    sender
}

fn status(node: &mut Node) -> Value {
    let mut reply = node.call(json!({"command": "role"}));
    reply["leads"] = json!(reply["value"] == "primary");
    reply
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut lines = io::stdin().lines();
    let open: Value = serde_json::from_str(&lines.next().ok_or("no request")??)?;
    let address: SocketAddr = open["address"].as_str().unwrap_or_default().parse()?;
    println!("{}", json!({"type": "ok"}));
    let mut clients = HashMap::new();
    for line in lines {
        let request: Value = serde_json::from_str(&line?)?;
        let number = request["client"].as_u64();
        match request["op"].as_str() {
            // A client of its own, so that the request never waits behind one that hangs.
            Some("status") => start_client(address).send(request)?,
            Some("close") => drop(clients.remove(&number)),
            _ => clients.entry(number).or_insert_with(|| start_client(address)).send(request)?,
        }
    }
    Ok(())
}
