//! CONFIG REWRITE for TOML files. Comments, order and spelling are kept; a value is only changed if it differs.
//!
//! New parameters are added after the top-level keys, before the first table, under the same header as in a `redis.conf`.

use super::catalogue;
use super::parameter::{Marks, Parameter};
use super::rewrite::{Extras, HEADER};
use super::settings::Settings;
use super::value::{Kind, Reason};
use super::{toml_file, toml_value};
use data::resp::words;
use toml_edit::{Array, DocumentMut, Item, Table, TableLike, Value};

/// New text of the file.
///
/// # Errors
/// The old text is not valid TOML, or a value is not UTF-8 and can't be written as TOML.
pub(crate) fn text(old: &[u8], settings: &Settings, extras: &Extras) -> Result<String, Reason> {
    let mut page = Page::read(old)?;
    let default = settings.defaults();
    for row in catalogue::rows() {
        page.put_parameter(row, settings, &default, extras.everything)?;
    }
    if let Some(users) = extras.user_lines(settings) {
        page.put(
            "user",
            (!users.is_empty()).then(|| array(&users)).transpose()?,
        );
    }
    Ok(page.document.to_string())
}

/// New text of the file, in which only this parameter is changed.
///
/// # Errors
/// As for [`text`].
pub(crate) fn text_with(
    old: &[u8],
    row: &Parameter,
    settings: &Settings,
) -> Result<String, Reason> {
    let mut page = Page::read(old)?;
    page.put_parameter(row, settings, &settings.defaults(), false)?;
    Ok(page.document.to_string())
}

struct Page {
    document: DocumentMut,
    has_header: bool,
}

impl Page {
    fn read(old: &[u8]) -> Result<Page, Reason> {
        let old = std::str::from_utf8(old).map_err(|_| "TOML has to be UTF-8")?;
        let document: DocumentMut = old
            .parse()
            .map_err(|error: toml_edit::TomlError| Reason::from(error.message().to_owned()))?;
        Ok(Page {
            document,
            has_header: old.lines().any(|line| line.trim() == HEADER),
        })
    }

    fn put_parameter(
        &mut self,
        row: &Parameter,
        settings: &Settings,
        default: &Settings,
        everything: bool,
    ) -> Result<(), Reason> {
        let lines = row.lines(settings, default);
        let places = self.places(row.name);
        // The list would otherwise add to that of an included file.
        let must_clear = row.marks.has(Marks::LIST) && !self.places("include").is_empty();
        if let [place] = places.as_slice()
            && !must_clear
            && self.has_current_value(place, row, settings)
        {
            return Ok(());
        }
        // The default of `dir` depends on the directory in which the process starts, so the current value must be written.
        let needed = row.name == "dir" || !row.same(settings, default) || everything;
        if places.is_empty() && !needed {
            return Ok(());
        }
        let value = if must_clear {
            let words = [Vec::new(), row.show(settings)];
            Some(array(&words)?)
        } else if lines.is_empty() {
            None
        } else {
            Some(value(row, settings, default)?)
        };
        self.put(row.name, value);
        Ok(())
    }

    /// True if the file's value at this path is equivalent to the current one.
    fn has_current_value(
        &mut self,
        place: &[String],
        row: &Parameter,
        settings: &Settings,
    ) -> bool {
        let Some((table, key)) = table_of(self.document.as_table_mut(), place) else {
            return false;
        };
        let value = table.get(key).and_then(Item::as_value);
        let Some(Ok(mut words)) = value.map(|value| toml_value::words(value, row.name)) else {
            return false;
        };
        if words.is_empty() {
            words.push(Vec::new());
        }
        let slices: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let mut from_file = settings.clone();
        row.assign(&mut from_file, &slices).is_ok() && row.same(&from_file, settings)
    }

    /// Replaces all values of the parameter by this one; None removes them.
    fn put(&mut self, name: &str, value: Option<Value>) {
        let mut places = self.places(name).into_iter();
        let mut value = value;
        for place in &mut places {
            let Some((table, key)) = table_of(self.document.as_table_mut(), &place) else {
                continue;
            };
            match (table.get_mut(key), value.take()) {
                (Some(Item::Value(old)), Some(mut new)) if !old.is_inline_table() => {
                    *new.decor_mut() = old.decor().clone();
                    *old = new;
                }
                (_, kept) => {
                    table.remove(key);
                    value = kept;
                }
            }
        }
        if let Some(value) = value {
            self.append(name, value);
        }
    }

    fn append(&mut self, name: &str, value: Value) {
        let table = self.document.as_table_mut();
        table.insert(name, Item::Value(value));
        if let (false, Some(mut key)) = (self.has_header, table.key_mut(name)) {
            key.leaf_decor_mut().set_prefix(format!("\n{HEADER}\n"));
            self.has_header = true;
        }
    }

    /// Paths of all keys for this parameter, in file order.
    fn places(&self, name: &str) -> Vec<Vec<String>> {
        let mut found = Vec::new();
        find(self.document.as_table(), &mut Vec::new(), name, &mut found);
        found
    }
}

fn find(table: &dyn TableLike, path: &mut Vec<String>, wanted: &str, found: &mut Vec<Vec<String>>) {
    for (key, item) in table.iter() {
        let name = toml_file::resolve(path, key);
        let primary = catalogue::find(name.as_bytes()).map_or(name.as_str(), |row| row.name);
        path.push(key.to_owned());
        if primary == wanted {
            found.push(path.clone());
        } else if let Some(entries) = item.as_table_like()
            && !toml_file::takes_entries(&name)
        {
            find(entries, path, wanted, found);
        }
        path.pop();
    }
}

fn table_of<'a, 'b>(
    root: &'a mut Table,
    path: &'b [String],
) -> Option<(&'a mut dyn TableLike, &'b str)> {
    let (key, tables) = path.split_last()?;
    let mut table: &mut dyn TableLike = root;
    for name in tables {
        table = table.get_mut(name)?.as_table_like_mut()?;
    }
    Some((table, key))
}

fn value(row: &Parameter, settings: &Settings, default: &Settings) -> Result<Value, Reason> {
    let shown = row.show(settings);
    if row.marks.has(Marks::MULTI) {
        let lines: Vec<Vec<u8>> = row
            .lines(settings, default)
            .into_iter()
            .map(|line| line.text)
            .collect();
        return match lines.as_slice() {
            [line] => {
                let split =
                    words::split(line).map_err(|_| "Unbalanced quotes in configuration line")?;
                array(if split == [b""] { &[] } else { &split })
            }
            lines => array(lines),
        };
    }
    let text = std::str::from_utf8(&shown)
        .map_err(|_| format!("the value of {} is not UTF-8", row.name))?;
    Ok(match row.kind {
        Kind::Switch => Value::from(text == "yes"),
        Kind::Integer(..) => scalar(text),
        Kind::Memory(..) | Kind::MemoryOrPercent => {
            let line = row
                .lines(settings, default)
                .into_iter()
                .next()
                .map(|line| line.text)
                .unwrap_or(shown);
            scalar(&String::from_utf8_lossy(&line))
        }
        _ => Value::from(text),
    })
}

/// An integer if it reads back as the same text, which `007` would not. Otherwise a string.
fn scalar(text: &str) -> Value {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Value::from(number),
        _ => Value::from(text),
    }
}

fn array(words: &[Vec<u8>]) -> Result<Value, Reason> {
    let mut array = Array::new();
    for word in words {
        let text = std::str::from_utf8(word).map_err(|_| "a value is not UTF-8")?;
        array.push(scalar(text));
    }
    Ok(Value::Array(array))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::{changed, read};
    use proptest::prelude::*;

    fn rewritten(old: &str, settings: &Settings) -> String {
        text(old.as_bytes(), settings, &Extras::default()).expect("the text is TOML")
    }

    const OLD: &str = "# my server\nport = 7000 # the usual\nmaxmemory = \"1024kb\"\nrequirepass = \"x\"\n\n\
        [snapshots]\n# often\nsave = [[900, 1], [300, 10]]\n\n[cluster]\nnode_timeout = 5\n\n\
        [client-output-buffer-limit]\npubsub = \"1mb 0 0\"\n\n[rename-command]\nFLUSHALL = \"\"\n";

    #[test]
    fn unchanged_values_keep_their_spelling() {
        let settings = read(OLD.as_bytes());
        let new = rewritten(OLD, &settings);
        assert!(new.starts_with("# my server\nport = 7000 # the usual\nmaxmemory = \"1024kb\"\nrequirepass = \"x\"\n"), "{new}");
        assert!(
            new.contains("\n# often\nsave = [[900, 1], [300, 10]]\n"),
            "{new}"
        );
        assert!(new.contains("[rename-command]\nFLUSHALL = \"\"\n"), "{new}");
        assert_eq!(read(new.as_bytes()), settings);
        assert_eq!(rewritten(&new, &settings), new);
    }

    #[test]
    fn values_are_changed_in_place_and_new_ones_appended() {
        let settings = changed(
            &read(OLD.as_bytes()),
            &[
                "port",
                "7001",
                "save",
                "5 6",
                "cluster-node-timeout",
                "7",
                "requirepass",
                "",
                "timeout",
                "9",
                "appendonly",
                "yes",
            ],
        );
        let new = rewritten(OLD, &settings);
        assert!(new.contains("port = 7001 # the usual\n"), "{new}");
        assert!(new.contains("# often\nsave = [5, 6]\n"), "{new}");
        assert!(new.contains("node_timeout = 7\n"), "{new}");
        assert!(!new.contains("requirepass"), "{new}");
        let (header, table) = (
            new.find(HEADER)
                .expect("the new file has a part for added lines"),
            new.find("[snapshots]")
                .expect("the new file has this table"),
        );
        for added in ["timeout = 9\n", "appendonly = true\n"] {
            let place = new.find(&format!("\n{added}")).expect(added);
            assert!(header < place && place < table, "{new}");
        }
        assert_eq!(read(new.as_bytes()), settings);
        assert_eq!(rewritten(&new, &settings), new);
    }

    #[test]
    fn users_and_duplicate_keys_are_merged() {
        let extras = Extras {
            users: Some(vec![b"default on nopass".to_vec()]),
            everything: false,
        };
        let old =
            "user = [\"a on\"]\nhash-max-ziplist-entries = 1\n[x]\nhash-max-listpack-entries = 2\n";
        let settings = read(b"hash-max-listpack-entries 2");
        let new = text(old.as_bytes(), &settings, &extras).expect("the text is TOML");
        assert!(
            new.starts_with("user = [\"default on nopass\"]\nhash-max-ziplist-entries = 2\n"),
            "{new}"
        );
        assert!(!new.contains("listpack"), "{new}");
        assert_eq!(read(new.as_bytes()), settings);
    }

    #[test]
    fn everything_can_be_read_back() {
        let all = Extras {
            everything: true,
            ..Extras::default()
        };
        let new = text(b"", &Settings::default(), &all).expect("the text is TOML");
        assert_eq!(read(new.as_bytes()), Settings::default());
        assert!(new.lines().count() > 150, "{new}");
    }

    proptest! {
        /// Any accepted value survives a rewrite of an empty file and of a full one.
        #[test]
        fn values_survive(row in 0..catalogue::rows().count(), value in "[a-zA-Z0-9 .%$*:\"\\\\-]{0,12}", full: bool) {
            let row = catalogue::rows().nth(row).expect("the index is valid");
            let old = if full { OLD } else { "" };
            let mut settings = if full { read(OLD.as_bytes()) } else { Settings::default() };
            let words: Vec<&[u8]> = value.split(' ').map(str::as_bytes).collect();
            if !["logfile", "audit-log-file"].contains(&row.name) && row.assign(&mut settings, &words).is_ok() {
                let new = rewritten(old, &settings);
                prop_assert_eq!(rewritten(&new, &settings), new.clone());
                settings.settle();
                if settings.cluster.enabled { settings.general.databases = 1; }
                prop_assert_eq!(read(new.as_bytes()), settings, "{}", new);
            }
        }
    }
}
