//! Parser of TOML configuration files, which have the same parameters as `redis.conf`.
//!
//! ```text
//! port = 7000                          names with - or _; true and false mean yes and no
//! save = [[900, 1], [300, 10]]         arrays are lists of words, see `toml_value`
//! [cluster]
//! enabled = true                       a table's name may be the first part of a parameter's name: cluster-enabled
//! [client-output-buffer-limit]
//! pubsub = "64mb 16mb 90"              or, for parameters of several words, the parameter's whole name
//! [rename-command]
//! FLUSHALL = ""
//! ```
//! Invariants:
//! - Every value becomes one directive; for `user`, `loadmodule` and `include` every array element does.
//! - One key of a file sets a parameter, so a key in a table never overrides another key.

use super::catalogue;
use super::directive::{Directive, Fatal, Location, Origin};
use super::parameter::{Marks, Parameter};
use super::toml_value::{self, BAD_DIRECTIVE};
use super::value::Reason;
use toml_edit::{Document, Item, TableLike, Value};

/// Features with ports, directories or limits of their own. In a table of such a name, `bind` or `maxmemory` reads as a setting of
/// the feature, so it must not set that of the whole server.
const FEATURES: [&str; 7] = [
    "cluster",
    "http",
    "memcached",
    "plain",
    "search",
    "tier",
    "tls",
];

/// Tables whose names stand for the whole server.
const WHOLE_SERVER: &str = "darter general global main redis server settings";

/// Parameters whose names any part of a server could have, with the further tables in which they can only mean the main setting.
const AMBIGUOUS: [(&str, &str); 3] = [
    (
        "bind port protected-mode timeout",
        "client clients connection connections listen net network networking security tcp",
    ),
    (
        "dir",
        "data files paths persistence rdb snapshot snapshots snapshotting storage",
    ),
    ("maxmemory", "cache eviction limits memory resources"),
];

/// Directives that are no parameters. Each element of an array is a separate directive.
const OTHERS: [&str; 5] = [
    "include",
    "rename-command",
    "user",
    "loadmodule",
    "sentinel",
];

/// Detects TOML: the first line that is neither blank nor a comment is a table header or has `=` after the name.
pub(crate) fn is_toml(text: &[u8]) -> bool {
    let line = text
        .split(|byte| *byte == b'\n')
        .map(<[u8]>::trim_ascii)
        .find(|line| !line.is_empty() && !line.starts_with(b"#"));
    let Some(line) = line else { return false };
    let in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.\"'".contains(byte);
    let after_name = line
        .iter()
        .position(|byte| !in_name(byte))
        .map_or(&[][..], |end| &line[end..]);
    line.starts_with(b"[") || after_name.trim_ascii_start().starts_with(b"=")
}

/// Directives of a text in order.
///
/// # Errors
/// The text is not valid TOML.
pub(crate) fn directives(text: &[u8], origin: &Origin) -> Result<Vec<Directive>, Fatal> {
    let places = Places { text, origin };
    let text = std::str::from_utf8(text).map_err(|error| {
        Fatal::At(
            places.at(error.valid_up_to()),
            "TOML has to be UTF-8".into(),
        )
    })?;
    let document = Document::parse(text).map_err(|error| {
        let start = error.span().map_or(0, |span| span.start);
        let why = error
            .message()
            .lines()
            .next()
            .unwrap_or("TOML is malformed")
            .to_owned();
        Fatal::At(places.at(start), why.into())
    })?;
    let mut reader = Reader {
        places,
        found: Vec::new(),
        parameters: Vec::new(),
    };
    reader.walk(
        document.as_table(),
        document.clone().into_mut().as_table(),
        &[],
    )?;
    Ok(reader.found)
}

struct Places<'a> {
    text: &'a [u8],
    origin: &'a Origin,
}

impl Places<'_> {
    fn at(&self, offset: usize) -> Location {
        let before = &self.text[..offset.min(self.text.len())];
        let line = before.iter().filter(|byte| **byte == b'\n').count();
        let text = self
            .text
            .split(|byte| *byte == b'\n')
            .nth(line)
            .unwrap_or_default();
        Location {
            origin: self.origin.clone(),
            line: line + 1,
            text: text.trim_ascii().to_vec(),
        }
    }
}

/// Collects the directives of a file.
struct Reader<'a> {
    places: Places<'a>,
    found: Vec<Directive>,
    /// The parameters that the file has set so far, each with its line.
    parameters: Vec<(&'static str, usize)>,
}

impl Reader<'_> {
    /// Reads the table at `path`. The parser offers it in two forms: `located` has the positions, and `table` the spellings.
    fn walk(
        &mut self,
        located: &dyn TableLike,
        table: &dyn TableLike,
        path: &[String],
    ) -> Result<(), Fatal> {
        for ((key, item), (_, located_item)) in table.iter().zip(located.iter()) {
            let place = self.place_of(located, key);
            let name = resolve(path, key);
            let tables = located_item.as_table_like().zip(item.as_table_like());
            if let Some((located, entries)) = tables
                && !takes_entries(&name)
            {
                self.walk(located, entries, &[path, &[key.to_owned()]].concat())?;
                continue;
            }
            if let Some(row) = catalogue::find(name.as_bytes()) {
                self.claim(row, path, place.line)
                    .map_err(|why| Fatal::At(place.clone(), why))?;
            }
            match (tables, item) {
                (Some((located, entries)), _) => {
                    for (first, item) in entries.iter() {
                        let place = self.place_of(located, first);
                        self.add(&name, Some(first), item.as_value(), place)?;
                    }
                }
                (None, Item::Value(Value::Array(array))) if OTHERS.contains(&name.as_str()) => {
                    for value in array {
                        self.add(&name, None, Some(value), place.clone())?;
                    }
                }
                (None, _) => self.add(&name, None, item.as_value(), place)?,
            }
        }
        Ok(())
    }

    fn place_of(&self, table: &dyn TableLike, key: &str) -> Location {
        let span = table.key(key).and_then(|key| key.span());
        let span = span.or_else(|| table.get(key)?.span());
        self.places.at(span.map_or(0, |span| span.start))
    }

    /// Checks that a key in the table at `path` may set this parameter.
    fn claim(&mut self, row: &Parameter, path: &[String], line: usize) -> Result<(), Reason> {
        let name = row.name;
        let is_foreign = |table: &&str| {
            path.iter().any(|part| part.eq_ignore_ascii_case(table)) && !name.contains(table)
        };
        let feature = FEATURES.into_iter().find(is_foreign);
        if let Some(table) = feature.or_else(|| misleading_table(name, path)) {
            let why =
                format!("'{name}' is a setting of the whole server: move it out of [{table}]");
            return Err(why.into());
        }
        if let Some((_, first)) = self.parameters.iter().find(|(set, _)| *set == name) {
            return Err(format!("this key sets '{name}', which line {first} has set").into());
        }
        self.parameters.push((name, line));
        Ok(())
    }

    /// Adds a directive. `first` is a word before those of the value, which is None for a table.
    fn add(
        &mut self,
        name: &str,
        first: Option<&str>,
        value: Option<&Value>,
        place: Location,
    ) -> Result<(), Fatal> {
        let rest = value
            .ok_or(BAD_DIRECTIVE)
            .and_then(|value| toml_value::words(value, name))
            .map_err(|why| Fatal::At(place.clone(), why.into()))?;
        let mut words = Vec::from_iter(first.map(Vec::from));
        words.extend(rest);
        if words.is_empty() {
            words.push(Vec::new());
        }
        let name = name.into();
        self.found.push(Directive { name, words, place });
        Ok(())
    }
}

/// The table at the end of `path`, if the parameter's name there reads as a setting of something else, as `port` in `[metrics]` does.
fn misleading_table<'p>(parameter: &str, path: &'p [String]) -> Option<&'p str> {
    let has = |list: &str, name: &str| list.split(' ').any(|word| word.eq_ignore_ascii_case(name));
    let (_, fitting) = AMBIGUOUS.iter().find(|(names, _)| has(names, parameter))?;
    let table = path.last()?;
    (!has(WHOLE_SERVER, table) && !has(fitting, table)).then_some(table)
}

/// True if the keys in a table of this name are arguments, not parts of parameter names.
pub(super) fn takes_entries(name: &str) -> bool {
    OTHERS.contains(&name)
        || catalogue::find(name.as_bytes()).is_some_and(|row| row.marks.has(Marks::MULTI))
}

/// Resolves a key in the table at `path` to a parameter name. As many names of tables come before the key as give a known name.
/// `-` and `_` are equivalent.
pub(super) fn resolve(path: &[String], key: &str) -> String {
    let spellings = |skipped: usize| {
        let parts = path[skipped..].iter().map(String::as_str).chain([key]);
        let name = Vec::from_iter(parts).join("-").to_ascii_lowercase();
        [name.clone(), name.replace('_', "-"), name.replace('-', "_")]
    };
    let is_known = |name: &String| {
        catalogue::find(name.as_bytes()).is_some() || OTHERS.contains(&name.as_str())
    };
    let found = (0..=path.len()).flat_map(spellings).find(is_known);
    found.unwrap_or_else(|| key.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(String, Vec<String>, usize)> {
        let show = |bytes: &Vec<u8>| String::from_utf8(bytes.clone()).expect("UTF-8");
        directives(text.as_bytes(), &Origin::Stdin)
            .expect("the text is TOML")
            .iter()
            .map(|line| {
                (
                    show(&line.name),
                    line.words.iter().map(show).collect(),
                    line.place.line,
                )
            })
            .collect()
    }

    fn line(name: &str, words: &[&str], number: usize) -> (String, Vec<String>, usize) {
        (
            name.to_owned(),
            words.iter().map(|word| (*word).to_owned()).collect(),
            number,
        )
    }

    #[test]
    fn toml_is_detected_by_content() {
        for toml in [
            "port = 1",
            "# x\n\n[network]\n",
            "port=1\n",
            "\"port\" =1",
            "append_only.x = 1",
        ] {
            assert!(is_toml(toml.as_bytes()), "{toml}");
        }
        for redis in [
            "",
            "# only",
            "port 1",
            "requirepass \"= x\"",
            "rename-command CONFIG \"\"",
            "save \"\"",
        ] {
            assert!(!is_toml(redis.as_bytes()), "{redis}");
        }
    }

    #[test]
    fn names_and_values_are_converted_to_the_redis_form() {
        assert_eq!(
            read(
                "maxmemory_policy = \"allkeys-lru\"\nappendonly = true\nport = 7000\nserver_cpulist = \"0\""
            ),
            [
                line("maxmemory-policy", &["allkeys-lru"], 1),
                line("appendonly", &["yes"], 2),
                line("port", &["7000"], 3),
                line("server_cpulist", &["0"], 4),
            ]
        );
    }

    #[test]
    fn arrays_are_words() {
        assert_eq!(
            read("save = [[900, 1], [300, 10]]\nbind = [\"::1\", \"*\"]\n"),
            [
                line("save", &["900", "1", "300", "10"], 1),
                line("bind", &["::1", "*"], 2)
            ]
        );
        assert_eq!(read("save = []"), [line("save", &[""], 1)]);
        assert_eq!(
            read("save = [\"900 1\", \"300 10\"]"),
            [line("save", &["900", "1", "300", "10"], 1)]
        );
        assert_eq!(
            read("user = [\"alice on\", \"bob off\"]"),
            [
                line("user", &["alice", "on"], 1),
                line("user", &["bob", "off"], 1)
            ]
        );
        assert_eq!(
            read("latency-tracking-info-percentiles = [50.0, 99.9]"),
            [line(
                "latency-tracking-info-percentiles",
                &["50", "99.9"],
                1
            )]
        );
    }

    #[test]
    fn tables_are_flattened() {
        assert_eq!(
            read("[cluster]\nenabled = true\nport = 1\n[network]\nport = 2\n[deep.er]\nhz = 3"),
            [
                line("cluster-enabled", &["yes"], 2),
                line("cluster-port", &["1"], 3),
                line("port", &["2"], 5),
                line("hz", &["3"], 7),
            ]
        );
        assert_eq!(
            read(
                "[client-output-buffer-limit]\npubsub = \"1mb 0 0\"\n[rename-command]\nFLUSHALL = \"\""
            ),
            [
                line(
                    "client-output-buffer-limit",
                    &["pubsub", "1mb", "0", "0"],
                    2
                ),
                line("rename-command", &["FLUSHALL", ""], 4)
            ]
        );
    }

    #[test]
    fn a_key_in_a_table_overrides_no_other_setting() {
        for (text, why) in [
            ("[memcached]\nbind = '*'", "out of [memcached]"),
            ("http.protected-mode = false", "out of [http]"),
            ("[http.tls]\nport = 1", "out of [http]"),
            ("[metrics]\nport = 2", "out of [metrics]"),
            ("[replication]\ntimeout = 2", "out of [replication]"),
            ("port = 1\n[network]\nport = 2", "line 1 has set"),
            ("slave_priority = 1\nreplica.priority = 2", "line 1 has set"),
        ] {
            let fault = directives(text.as_bytes(), &Origin::Stdin).expect_err(text);
            assert!(fault.to_string().contains(why), "{fault}");
        }
        assert_eq!(
            read("unixsocketperm = 0o660\n[plain.tls]\nport = 1"),
            [
                line("unixsocketperm", &["660"], 1),
                line("plain-tls-port", &["1"], 3)
            ]
        );
    }

    #[test]
    fn errors_in_toml_name_the_line() {
        let fault = directives(b"port = 1\nbind = [\n", &Origin::Stdin)
            .expect_err("the array is not closed");
        assert!(fault.to_string().contains("at line"), "{fault}");
        let fault = directives(b"port = 1\nx = \"\xff\"", &Origin::Stdin)
            .expect_err("the value is not UTF-8");
        assert!(fault.to_string().contains("at line 2"), "{fault}");
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_text_never_panics(text: Vec<u8>) {
            let _ = directives(&text, &Origin::Stdin);
            let _ = is_toml(&text);
        }
    }
}
