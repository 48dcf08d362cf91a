//! Reads the tracebacks of Python, which end with their exception, and may have lines of other threads
//! between their own. Pure.

use crate::entries::{CAUSE, CONTEXT, Entry, LINES_MAX};
use crate::fatal_lines::Alarm;
use crate::log_lines::Line;

/// Maximum number of lines from other threads between two lines of a traceback.
const FOREIGN_LINES_MAX: usize = 8;
/// Stands on both sides of the number of an exception in a group.
const RULE: &str = "----------------";

/// The role of a log line in the tracebacks.
pub(crate) enum Part {
    Foreign,
    Inner,
    /// The last line of a traceback, with the whole traceback.
    Exception(Entry),
}

#[derive(Debug, Default)]
pub(crate) struct Tracebacks {
    /// Number of tracebacks that still lack their exception. Threads may print several at once.
    open: usize,
    /// Whether the next traceback continues a chain or a group of exceptions.
    is_continued: bool,
    alarm: Option<Alarm>,
    /// The frames, the outermost first.
    frames: Vec<String>,
    /// The earlier exceptions of a chain with their frames, the latest first.
    causes: Vec<String>,
    foreign_lines: usize,
}

impl Tracebacks {
    /// Reads the next line. A traceback that begins here gets `alarm`. If the line says that the
    /// `previous` entry has led to another exception, that entry is taken.
    pub(crate) fn read(
        &mut self,
        line: &Line,
        alarm: Option<Alarm>,
        previous: &mut Option<Entry>,
    ) -> Part {
        let trimmed = line.text.trim_start();
        // An exception group has a frame around its tracebacks.
        let text = trimmed.strip_prefix("| ").or(trimmed.strip_prefix("+ ")).unwrap_or(&line.text);
        let link = match text {
            _ if text.starts_with("The above exception was the direct cause") => Some(CAUSE),
            _ if text.starts_with("During handling of the above exception") => Some(CONTEXT),
            _ => None,
        };
        let title = trimmed.strip_suffix(RULE).and_then(|it| it.rsplit_once(RULE));
        if text.trim_start_matches("Exception Group ") == "Traceback (most recent call last):" {
            if !std::mem::take(&mut self.is_continued) {
                // Of two tracebacks at once, a caught one must not hide the other.
                self.alarm = alarm.or(self.alarm.filter(|_| self.open > 0));
                self.open += 1;
            }
        } else if link.is_some() || title.is_some_and(|(_, it)| it.trim().parse::<u32>().is_ok()) {
            if let Some(link) = link
                && let Some(cause) = previous.take_if(|it| it.is_traceback)
            {
                self.causes = [vec![format!("{link}{}", cause.first.text)], cause.rest].concat();
            }
            (self.open, self.is_continued) = (self.open + 1, true);
        } else if self.open == 0 {
            return Part::Foreign;
        } else if text.starts_with("  File \"") && self.frames.len() < LINES_MAX {
            self.frames.push(text.to_owned());
        } else if is_exception(text) {
            return self.finish(Line { text: text.to_owned(), ..line.clone() });
        } else if !text.is_empty() && !text.starts_with("  ") {
            self.foreign_lines += 1;
            if self.foreign_lines > FOREIGN_LINES_MAX {
                *self = Tracebacks::default();
            }
            return Part::Foreign;
        }
        self.foreign_lines = 0;
        Part::Inner
    }

    fn finish(&mut self, exception: Line) -> Part {
        (self.open, self.is_continued) = (self.open - 1, false);
        let frames = std::mem::take(&mut self.frames);
        // Each exception of a group follows, and is an entry of its own.
        if exception.text.trim_end_matches([')', 's']).ends_with(" sub-exception") {
            return Part::Inner;
        }
        let mut entry = Entry::new(exception, None, self.alarm);
        frames.iter().rev().chain(&std::mem::take(&mut self.causes)).for_each(|it| entry.add(it));
        Part::Exception(Entry { is_traceback: true, awaits_stack: true, ..entry })
    }
}

/// Whether a line begins with the name of a class, unlike a time, a level or a sentence.
fn is_exception(line: &str) -> bool {
    let name = line.split(':').next().unwrap_or_default().trim_end();
    name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.contains(char::is_lowercase)
        && name.contains(|sign: char| sign.is_uppercase() || sign == '.')
        && !name.contains([' ', '='])
}
