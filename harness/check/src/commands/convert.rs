//! `convert`: writes a history in another format.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write};

use anyhow::{Context, anyhow};
use report::exit_code::{Exit, Tally};
use workloads::history::edn::EdnWriter;
use workloads::history::jsonl::write_event;
use workloads::history::{Event, EventReader, rescale};

use crate::args::{ConvertArgs, Target};
use crate::history::Source;
use crate::text;

/// Number of events that are read before the first is written. They decide the unit of the times.
const FIRST_EVENTS: usize = 10_000;

/// Converts one event at a time. The result is unknown if there are no events, or if the output is closed early.
pub fn convert(args: &ConvertArgs) -> anyhow::Result<Tally> {
    convert_and_tell(args).map_err(text::sanitize_error)
}

fn convert_and_tell(args: &ConvertArgs) -> anyhow::Result<Tally> {
    let source = Source::new(&args.file, &args.reading)?;
    // The model is not known yet. Jepsen's tools expect `fail`.
    let source = if args.to == Target::Jsonl { source.keeping_false() } else { source };
    let to = args.output.as_ref().map_or("stdout".to_owned(), |path| path.display().to_string());
    if args.output.as_ref().is_some_and(|path| source.reads(path)) {
        return Err(anyhow!("{to} is also the input file\nhint: write to another file"));
    }
    if let Some(output) = &args.output {
        report::output_path::check("--output", output, [&*args.file])
            .map_err(anyhow::Error::msg)?;
    }
    let mut events = source.events()?;
    let first = first_events(&mut events).with_context(|| source.name())?;
    let is_empty = first.is_empty();
    let unit = events.unit_of_time();
    let writing = || format!("write {to}");
    let mut sink: Box<dyn Write> = match &args.output {
        Some(path) => Box::new(BufWriter::new(File::create(path).with_context(writing)?)),
        None => Box::new(BufWriter::new(io::stdout().lock())),
    };
    let mut edn = EdnWriter::new();
    let has_times = events.is_timed() || first.iter().any(|event| event.time > 0);
    let mut line = Vec::new();
    let mut first = first.into_iter();
    while let Some(event) = first.next().map(Ok).or_else(|| events.next()) {
        let event = event.with_context(|| source.name())?;
        if events.unit_of_time() != unit {
            return Err(anyhow!(
                "{}: the time of event {} shows that the earlier times were written in a wrong \
                unit\nhint: write all times as integers, or the first with a fraction, such as 0.0",
                source.name(),
                event.index
            ));
        }
        line.clear();
        let (written, no_time) = match args.to {
            Target::Jsonl => (write_event(&mut line, &event), r#""time":0,"#),
            Target::Edn => (edn.write(&mut line, &event), ":time 0, "),
        };
        // The time is the second field of a line, so no value can be mistaken for it.
        if !has_times && event.time == 0 {
            line = String::from_utf8_lossy(&line).replacen(no_time, "", 1).into_bytes();
        }
        let written = written.and_then(|()| sink.write_all(&line));
        if is_closed(written).with_context(writing)? {
            return Ok(Tally::from(Exit::Unknown));
        }
    }
    if is_closed(sink.flush()).with_context(writing)? {
        return Ok(Tally::from(Exit::Unknown));
    }
    for note in events.notes() {
        text::note(&source.name(), &note);
    }
    if is_empty {
        text::note(&source.name(), "there is no event to convert");
        return Ok(Tally::default());
    }
    Ok(Tally::single_success())
}

/// Whether a write failed because the reader has closed the pipe, as `head` does.
fn is_closed(written: io::Result<()>) -> io::Result<bool> {
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(true),
        written => written.map(|()| false),
    }
}

/// The first events, with their times in one unit.
fn first_events(events: &mut EventReader<'_>) -> anyhow::Result<Vec<Event>> {
    let mut first: Vec<Event> = Vec::new();
    while first.len() < FIRST_EVENTS {
        let unit = events.unit_of_time();
        let Some(event) = events.next().transpose()? else { break };
        if events.unit_of_time() != unit {
            for earlier in &mut first {
                earlier.time = rescale(earlier.time, unit, events.unit_of_time());
            }
        }
        first.push(event);
    }
    Ok(first)
}
