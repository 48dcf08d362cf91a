//! Reads the rows of a manifest, as people type it and as spreadsheets save it.

use anyhow::anyhow;

/// The columns that a manifest needs.
const COLUMNS: [&str; 4] = ["file", "model", "property", "verdict"];

/// A row of the table.
pub(crate) struct Row {
    pub(crate) file: String,
    pub(crate) model: String,
    pub(crate) property: String,
    pub(crate) verdict: String,
    pub(crate) initial: Option<String>,
}

/// The quoting style of the cells in a line.
#[derive(Clone, Copy)]
struct Dialect {
    delimiter: u8,
    /// Whether quotes around a cell always belong to the table. Otherwise they may be those of JSON.
    has_quotes: bool,
}

impl Dialect {
    fn of(header: &str) -> Dialect {
        let delimiter = b"\t;,".iter().copied().find(|&sign| header.contains(char::from(sign)));
        let delimiter = delimiter.unwrap_or(b'\t');
        Dialect { delimiter, has_quotes: delimiter != b'\t' || header.contains('"') }
    }

    fn cells(self, line: &str) -> Vec<String> {
        let mut builder = csv::ReaderBuilder::new();
        builder.delimiter(self.delimiter).quoting(self.has_quotes).has_headers(false);
        let record = builder.from_reader(line.as_bytes()).records().next();
        let record = record.and_then(Result::ok).unwrap_or_default();
        record.iter().map(|cell| cell.trim().to_owned()).collect()
    }
}

fn unquoted(cell: &str) -> String {
    let inner = cell.strip_circumfix('"', '"');
    inner.map_or_else(|| cell.to_owned(), |inner| inner.replace("\"\"", "\""))
}

/// The names of the columns, if a line is a header.
fn names(line: &str) -> Vec<String> {
    Dialect::of(line).cells(line).iter().map(|name| unquoted(name).trim().to_lowercase()).collect()
}

/// The rows below the header. Empty lines, comments and repeated headers are skipped.
pub(crate) fn rows(text: &str) -> anyhow::Result<Vec<Row>> {
    let is_blank = |line: &str| {
        line.trim_matches([' ', '\t', ',', ';', '"']).is_empty() || line.starts_with("# ")
    };
    let lines: Vec<(u64, &str)> =
        (1..).zip(text.lines()).filter(|(_, line)| !is_blank(line)).collect();
    let is_header = |line: &str| {
        let names = names(line);
        COLUMNS.iter().filter(|column| names.iter().any(|name| name == *column)).count() >= 2
    };
    let start = lines.iter().position(|(_, line)| is_header(line)).unwrap_or(0);
    let Some(&(number, header)) = lines.get(start) else { return Ok(Vec::new()) };
    let dialect = Dialect::of(header);
    let header = names(header);
    let column = |name: &str| {
        header.iter().position(|column| column == name).ok_or_else(|| {
            anyhow!(
                "line {number}: there is no column {name:?}\nhint: the columns file, model, \
                property and verdict are needed, separated by tabs, commas or semicolons"
            )
        })
    };
    let file = column("file")?;
    let model = column("model")?;
    let property = column("property")?;
    let verdict = column("verdict")?;
    let initial = column("init").ok();
    if let Some((number, _)) = lines[..start].iter().find(|(_, line)| {
        dialect.cells(line).iter().filter(|cell| !cell.is_empty()).count() >= COLUMNS.len()
    }) {
        return Err(anyhow!("line {number}: expected the header, got a row above it"));
    }
    let mut rows = Vec::new();
    for (number, line) in lines[start + 1..].iter().filter(|(_, line)| names(line) != header) {
        let cells = dialect.cells(line);
        let cell = |position: usize| {
            cells.get(position).ok_or_else(|| {
                anyhow!("line {number}: expected {} columns, got {}", header.len(), cells.len())
            })
        };
        let word = |position| cell(position).map(|cell| unquoted(cell).to_lowercase());
        let value = |cell: &String| match serde_json::from_str::<serde_json::Value>(cell) {
            Ok(_) => cell.clone(),
            Err(_) => unquoted(cell),
        };
        rows.push(Row {
            file: unquoted(cell(file)?),
            model: word(model)?,
            property: word(property)?,
            verdict: word(verdict)?,
            initial: initial.map(cell).transpose()?.map(value),
        });
    }
    Ok(rows)
}
