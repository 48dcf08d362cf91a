//! The client program: reads requests of the harness from stdin, and writes replies to stdout.
//!
//! Each is a line of JSON; see docs/reference/description.md. The type of a reply is `ok` if the operation took
//! effect, `fail` if it had none and never will, and `info` if that is unknown.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

/// The connection to one node. Replace it by the client library of your system.
#[derive(Default)]
struct Node {
    address: String,
    connection: Option<TcpStream>,
}

impl Node {
    /// Sends a command once, because a repeated write could take effect twice.
    fn call(&mut self, command: Value) -> Value {
        let connect = || TcpStream::connect(&self.address);
        let connection = match self.connection.take().map_or_else(connect, Ok) {
            Ok(connection) => connection,
            Err(error) => return json!({"type": "fail", "error": error.to_string()}),
        };
        let Ok(answer) = exchange(&connection, &command) else {
            return json!({"type": "info", "error": "the connection was lost"});
        };
        self.connection = Some(connection);
        match answer["result"].as_str() {
            Some("ok") => json!({"type": "ok", "value": answer["value"]}),
            Some("refused") => json!({"type": "fail", "error": answer["reason"]}),
            _ => json!({"type": "info", "error": answer["reason"]}),
        }
    }
}

fn exchange(mut connection: &TcpStream, command: &Value) -> io::Result<Value> {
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

fn main() -> io::Result<()> {
    let mut node = Node::default();
    for line in io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let text = |field: &str| request[field].as_str().unwrap_or_default();
        let reply = match text("op") {
            "open" => {
                node.address = text("address").to_owned();
                json!({"type": "ok"})
            }
            "status" => {
                let mut reply = node.call(json!({"command": "role"}));
                reply["leads"] = json!(reply["value"] == "primary");
                reply
            }
            _ => invoke(&mut node, text("f"), &request["key"], &request["value"]),
        };
        // Stdout is flushed at the end of each line.
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}
