//! Edits a TOML file that belongs to the user. Its links, permissions, comments and layout stay, concurrent edits wait
//! for each other, and a kill or a full disk leaves the old text.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;
use toml_edit::{Array, DocumentMut, InlineTable, Item, TableLike, Value};
use toml_parser::lexer::TokenKind;

/// Maximum number of symbolic links to follow, as in the kernel.
const LINKS_MAX: usize = 40;

/// Replaces the file with the text that `change` returns. No other call changes the file meanwhile, so
/// `change` should read it.
pub fn edit(path: &Path, change: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<()> {
    let failed = || format!("cannot write {}", path.display());
    let target = behind_links(path).with_context(failed)?;
    let folder = target.parent().unwrap_or(&target);
    // The lock is on the folder, because the file may not exist, and is replaced by another one.
    let lock = File::open(folder).and_then(|it| it.lock().map(|()| it)).with_context(failed)?;
    let text = change()?;
    replace(&target, folder, &text).and_then(|()| lock.sync_all()).with_context(failed)
}

/// Unlike `canonicalize`, this also follows a link to a file that does not exist yet.
fn behind_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    for _ in 0..LINKS_MAX {
        let Ok(target) = fs::read_link(&path) else { return Ok(path) };
        path.pop();
        path.push(target);
    }
    Err(io::Error::from_raw_os_error(libc::ELOOP))
}

fn replace(target: &Path, folder: &Path, text: &str) -> io::Result<()> {
    let usual = Permissions::from_mode(0o666);
    let mut new = tempfile::Builder::new().permissions(usual).tempfile_in(folder)?;
    // Opening it refuses a file that the user has protected.
    match File::options().write(true).open(target).and_then(|old| old.metadata()) {
        Ok(old) if old.nlink() > 1 => {
            return Err(io::Error::other(
                "its other hard links would keep the old text\nhint: use symbolic links",
            ));
        }
        Ok(old) => {
            // Only root may give a file away, but every member of the group may keep that.
            let _ = fchown(&new, Some(old.uid()), Some(old.gid()))
                .or_else(|_| fchown(&new, None, Some(old.gid())));
            new.as_file().set_permissions(old.permissions())?;
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    Ok(new.persist(target).map(drop)?)
}

/// `new` with the line ends of the text `model`.
pub fn with_line_ends_of(model: &str, new: String) -> String {
    if model.contains("\r\n") { new.replace("\r\n", "\n").replace('\n', "\r\n") } else { new }
}

/// `text` after the table that `find` selects has changed from `old` to `new`. Only the values that differ
/// are rewritten. A comment whose value is gone moves to the top.
pub fn update_table(
    text: &str,
    find: impl FnOnce(&mut Item) -> Option<&mut Item>,
    [old, new]: [&impl Serialize; 2],
) -> anyhow::Result<String> {
    let inline = |value| -> anyhow::Result<InlineTable> {
        Ok(toml::to_string(value)?.parse::<DocumentMut>()?.into_table().into_inline_table())
    };
    let mut document: DocumentMut = text.parse()?;
    let table = find(document.as_item_mut()).and_then(Item::as_table_like_mut);
    update(table.context("the table to change is missing")?, &inline(old)?, &inline(new)?);
    let changed = document.to_string();

    let mut lost = comments(text);
    for kept in comments(&changed) {
        lost.iter().position(|it| *it == kept).map(|position| lost.remove(position));
    }
    let mark = if text.starts_with('\u{feff}') { "\u{feff}" } else { "" };
    let lost = String::from_iter(lost.iter().map(|comment| format!("{comment}\n")));
    Ok(with_line_ends_of(text, format!("{mark}{lost}{changed}")))
}

fn comments(text: &str) -> Vec<&str> {
    let tokens = toml_parser::Source::new(text).lex().filter(|it| it.kind() == TokenKind::Comment);
    tokens.map(|it| &text[it.span().start()..it.span().end()]).collect()
}

fn update(table: &mut dyn TableLike, old: &InlineTable, new: &InlineTable) {
    // A plain value that `old` lacks is a default that the user has spelt out.
    let is_gone = |(key, item): &(&str, &Item)| {
        !new.contains_key(key) && (old.contains_key(key) || item.is_table_like())
    };
    for key in Vec::from_iter(table.iter().filter(is_gone).map(|(key, _)| key.to_owned())) {
        table.remove(&key);
    }
    for (key, new) in new {
        match (table.get_mut(key), old.get(key)) {
            (Some(_), Some(old)) if is_equal(old, new) => {}
            (Some(item), old) => update_item(item, old, new),
            (None, _) => drop(table.insert(key, toml_edit::value(new.clone()))),
        }
    }
}

/// Whether two values are equal. Both come from the same serializer, so their texts can be compared.
fn is_equal(one: &Value, other: &Value) -> bool {
    one.to_string().trim() == other.to_string().trim()
}

fn update_item(item: &mut Item, old: Option<&Value>, new: &Value) {
    if let (Some(table), Some(Value::InlineTable(old)), Value::InlineTable(new)) =
        (item.as_table_like_mut(), old, new)
    {
        return update(table, old, new);
    }
    let has = |list: &Array, value: &Value| list.iter().any(|own| is_equal(own, value));
    let (none, list) = (Array::new(), new.as_array());
    let old = old.and_then(Value::as_array).unwrap_or(&none);
    let added = list
        .filter(|list| old.iter().all(|value| has(list, value)))
        .map(|list| list.iter().filter(|value| !has(old, value)).cloned());
    let as_table = |value: Value| Item::Value(value).into_table().ok();
    match (item, added, list) {
        (Item::Value(Value::Array(own)), Some(added), _) => added.for_each(|it| push(own, it)),
        (Item::ArrayOfTables(own), Some(added), _) => own.extend(added.filter_map(as_table)),
        (Item::ArrayOfTables(own), None, Some(list)) => {
            *own = list.iter().cloned().filter_map(as_table).collect();
        }
        (Item::Value(own), ..) => {
            let decor = own.decor().clone();
            *own = new.clone();
            *own.decor_mut() = decor;
        }
        (item, ..) => *item = toml_edit::value(new.clone()),
    }
}

/// Appends `value`. In a list of several lines it gets a line of its own, so that comments stay beside their values.
fn push(list: &mut Array, value: Value) {
    let text = |raw: Option<&toml_edit::RawString>| {
        raw.and_then(|it| it.as_str()).unwrap_or_default().to_owned()
    };
    let mut end = text(Some(list.trailing()));
    let has_comma = list.trailing_comma();
    if let Some(last) = list.iter_mut().last().filter(|_| !has_comma) {
        end.insert_str(0, &text(last.decor().suffix()));
        last.decor_mut().set_suffix("");
    }
    let (before, after) = match end.rfind('\n') {
        Some(position) => (format!("{end}    "), &end[position..]),
        None => (if list.is_empty() { "" } else { " " }.to_owned(), end.as_str()),
    };
    list.push_formatted(value.decorated(before, ""));
    list.set_trailing(after);
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_and_permissions_stay_and_a_failure_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let write = |text: &str| edit(&path("link"), || Ok(text.to_owned()));
        fs::create_dir(path("other")).unwrap();
        symlink("other/link", path("link")).unwrap();
        symlink("file", path("other/link")).unwrap();
        write("first").unwrap();
        fs::set_permissions(path("other/file"), Permissions::from_mode(0o640)).unwrap();
        write("second").unwrap();
        assert!(path("link").is_symlink() && path("other/link").is_symlink());
        assert_eq!(path("other/file").metadata().unwrap().mode() & 0o777, 0o640);

        fs::hard_link(path("other/file"), path("hard")).unwrap();
        assert!(format!("{:#}", write("third").unwrap_err()).contains("hard links"));
        assert_eq!(fs::read_to_string(path("other/file")).unwrap(), "second");
        assert_eq!(fs::read_dir(path("other")).unwrap().count(), 2);
    }

    #[test]
    fn only_the_values_that_differ_are_rewritten() {
        let text = "\u{feff}a = 1 # one\nb = [\n    'x' # ex\n]\nc = [ # gone\n'y']\n\n[d] # dee\ne  =  '#'\n";
        let new = "a = 2\nb = ['x', 'z']\nc = ['z']\nd = { e = '#', f = 1 }";
        let [old, new] = [text, new].map(|it| it.parse::<toml::Table>().unwrap());
        assert_eq!(
            update_table(text, |root| Some(root), [&old, &new]).unwrap(),
            "\u{feff}# gone\na = 2 # one\nb = [\n    'x', # ex\n    \"z\"\n]\nc = [\"z\"]\n\n\
             [d] # dee\ne  =  '#'\nf = 1\n"
        );
    }
}
