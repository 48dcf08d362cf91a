//! A small Raft server with mistakes that can be switched on, and its client.

mod client;
mod disk;
mod election;
mod machine;
mod message;
mod mistake;
mod net;
mod raft;
mod replication;
mod service;
mod storage;

use std::error::Error;
use std::net::{SocketAddrV4, TcpListener};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use message::Message;
use net::{Event, Net};
use raft::Raft;
use storage::Storage;

const USAGE: &str = "usage: small-raft client
       small-raft new|resume NUMBER FOLDER SNAPSHOT_ENTRIES MISTAKE ADDRESS...";
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = match args.first().map(String::as_str) {
        Some("client") => client::run(),
        Some("new" | "resume") => serve(&args),
        _ => Err(USAGE.into()),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    log(format!("error: {error}"));
    ExitCode::FAILURE
}

fn serve(args: &[String]) -> Result<(), Box<dyn Error>> {
    let [mode, number, folder, snapshot_entries, mistake, addresses @ ..] = args else {
        return Err(USAGE.into());
    };
    mistake::choose(mistake)?;
    let addresses =
        addresses.iter().map(|a| a.parse()).collect::<Result<Vec<SocketAddrV4>, _>>()?;
    let id = number.parse::<usize>()?.wrapping_sub(1);
    let address = *addresses.get(id).ok_or("there is no address for this node")?;
    if mode == "new" {
        Storage::create(folder.as_ref())?;
    }
    let storage = Storage::open(folder.as_ref())?;
    let mut raft = Raft::new(id, addresses.len(), storage, snapshot_entries.parse()?);
    let mut net = Net::new(addresses, PEER_TIMEOUT);
    net.listen(TcpListener::bind(address)?)?;
    raft.log(&format!("listening on {address}, last index {}", raft.storage.last_index()));

    loop {
        let events = net.wait(raft.deadline().saturating_duration_since(Instant::now()))?;
        raft.now = net.now;
        for event in events {
            let Event::Line(link, line) = event else { continue };
            match Message::decode(&line) {
                Some(message) => raft.receive(link, message)?,
                None => raft.request(link, &line),
            }
        }
        raft.advance()?;
        for (link, line) in raft.outbox.drain(..) {
            net.send(link, &line);
        }
    }
}

/// Prints a line with a single write.
fn log(mut line: String) {
    line.push('\n');
    eprint!("{line}");
}
