//! The header of a table: its delimiter, and the field in each column.

use smol_str::SmolStr;

use crate::names::Names;
use crate::unread::canonical_field;

/// The signs between cells.
const DELIMITERS: [u8; 4] = *b",\t;|";

/// The fields that a column can have.
const FIELDS: &[&str] = &[
    "index", "time", "process", "type", "f", "key", "value", "result", "start", "end", "error",
    "node",
];

/// Other names of columns, beside those that fields of events may have.
const OTHERS: &[(&str, &[&str])] = &[
    ("process", &["processid", "proc", "pid"]),
    ("type", &["outcome", "success", "ok"]),
    ("f", &["func", "fn"]),
    ("result", &["output", "response", "answer", "returned", "ret"]),
    ("start", &["starttime", "call", "calltime", "begin", "invoke", "invoked", "invoketime"]),
    (
        "end",
        &["endtime", "return", "returntime", "finish", "complete", "completed", "completetime"],
    ),
    ("error", &["err"]),
];

/// Units at the end of the name of a column with times, in nanoseconds.
const UNITS: &[(&str, u64)] =
    &[("ns", 1), ("us", 1_000), ("µs", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000)];

/// A column that is read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Column {
    pub(super) position: usize,
    /// The unit of its times in nanoseconds, if its name has one.
    pub(super) unit: Option<u64>,
}

/// The columns of a table.
#[derive(Debug)]
pub(super) struct Header {
    pub(super) names: Vec<SmolStr>,
    columns: Vec<(&'static str, Column)>,
}

/// The delimiter of a line that has the names of at least three columns, and the number of those
/// that are known.
pub(crate) fn detect_delimiter(line: &str) -> Option<(u8, usize)> {
    let is_name = |cell: &&str| {
        cell.chars().all(|sign| sign.is_alphanumeric() || "_-.:()[]#/ ".contains(sign))
    };
    let candidates = DELIMITERS.into_iter().filter_map(|delimiter| {
        let cells = line.split(char::from(delimiter)).map(|cell| cell.trim().trim_matches('"'));
        let cells: Vec<&str> = cells.filter(|cell| !cell.is_empty()).collect();
        let known = cells.iter().filter(|cell| field(cell).is_some()).count();
        (cells.len() >= 3 && (known >= 3 || cells.iter().all(is_name)))
            .then_some((delimiter, known))
    });
    candidates.max_by_key(|&(_, known)| known)
}

/// A name in lower case, with nothing but letters and digits.
fn plain(name: &str) -> String {
    name.chars().filter(|sign| sign.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// A name such as `start_ms` or `Time (s)` without its unit, and the unit.
fn without_unit(name: &str) -> Option<(&str, u64)> {
    let (name, unit) = name.trim_end_matches([')', ']']).rsplit_once(['_', '-', ' ', '(', '['])?;
    let (_, unit) = UNITS.iter().find(|(known, _)| known.eq_ignore_ascii_case(unit))?;
    Some((name, *unit))
}

/// The field that a column of this name has, and whether that is its usual name.
fn field(name: &str) -> Option<(&'static str, bool)> {
    let name = plain(without_unit(name).map_or(name, |(name, _)| name));
    if let Some(field) = FIELDS.iter().find(|field| **field == name) {
        return Some((field, true));
    }
    let other = OTHERS.iter().find(|(_, others)| others.contains(&name.as_str()));
    other.map(|(field, _)| *field).or_else(|| canonical_field(&name)).map(|field| (field, false))
}

impl Header {
    /// Finds the fields. A name from the command line counts first, then the usual name, then the
    /// names of other programs. The error says what is wrong.
    pub(super) fn new(names: Vec<SmolStr>, given: &Names) -> Result<Header, String> {
        let is_given =
            |name: &str| given.fields.iter().any(|(_, theirs)| plain(theirs) == plain(name));
        let mut columns = Vec::new();
        for &wanted in FIELDS {
            let find = |fits: &dyn Fn(&str) -> bool| -> Vec<usize> {
                (0..names.len()).filter(|&position| fits(&names[position])).collect()
            };
            let named =
                |is_usual| find(&|name| !is_given(name) && field(name) == Some((wanted, is_usual)));
            let found = match given.fields.iter().find(|(field, _)| field == wanted) {
                Some((_, theirs)) => {
                    let found = find(&|name| plain(name) == plain(theirs));
                    if found.is_empty() && theirs != wanted {
                        return Err(format!("no column `{theirs}`"));
                    }
                    found
                }
                None => Some(named(true)).filter(|found| !found.is_empty()).unwrap_or(named(false)),
            };
            match found[..] {
                [] => {}
                [position] => {
                    let unit = without_unit(&names[position]).map(|(_, unit)| unit);
                    columns.push((wanted, Column { position, unit }));
                }
                [one, other, ..] => {
                    return Err(format!(
                        "the columns `{}` and `{}`, which both may be `{wanted}`\nhint: --field \
                        {wanted}=NAME chooses one",
                        names[one], names[other]
                    ));
                }
            }
        }
        let header = Header { names, columns };
        let needed: &[&str] = if header.has_operations() {
            &["f", "start", "end"]
        } else {
            &["process", "type", "f"]
        };
        match needed.iter().find(|field| header.column(field).is_none()) {
            None => Ok(header),
            Some(missing) => Err(format!(
                "no column `{missing}`\nhint: --field {missing}=NAME, if it is one of {}",
                header.names.join(", ")
            )),
        }
    }

    /// The column of a field.
    pub(super) fn column(&self, field: &str) -> Option<Column> {
        self.columns.iter().find(|(known, _)| *known == field).map(|(_, column)| *column)
    }

    /// Whether each row is a whole operation, and not an event.
    pub(super) fn has_operations(&self) -> bool {
        self.column("start").or(self.column("end")).is_some()
    }

    /// Notes about the columns that are read under another name, and those that are not read.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut renamed = Vec::new();
        let mut unread = Vec::new();
        for (position, name) in self.names.iter().enumerate() {
            match self.columns.iter().find(|(_, column)| column.position == position) {
                Some((read, _)) if field(name) == Some((read, true)) => {}
                Some((read, _)) => renamed.push(format!("{name} as {read}")),
                None if name.is_empty() => {}
                None => unread.push(name.as_str()),
            }
        }
        let renamed =
            (!renamed.is_empty()).then(|| format!("columns are read: {}", renamed.join(", ")));
        let unread =
            (!unread.is_empty()).then(|| format!("columns are not read: {}", unread.join(", ")));
        renamed.into_iter().chain(unread).collect()
    }
}
