//! Gives the parameters in a stored configuration file today's names.
//!
//! CONFIG REWRITE has written two names that no parameter has any more, and such a file has to load. Flags and CONFIG refuse them.

use super::toml_file;
use data::resp::words;
use std::ops::Range;
use toml_edit::{Document, Key, TableLike};

/// Each former name, with today's name.
const RENAMED: [(&str, &str); 2] = [
    ("shards", "cores"),
    ("local-client-shards", "serving-cores"),
];

/// Today's name for a former one. TOML may have `_` in place of `-`.
pub(crate) fn new_name(former: &[u8]) -> Option<&'static str> {
    let former = String::from_utf8_lossy(former).replace('_', "-");
    let (_, new) = RENAMED
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(&former))?;
    Some(new)
}

/// The text of a `redis.conf` or a TOML file with today's names. All other bytes stay.
pub(crate) fn migrate(text: &[u8]) -> Vec<u8> {
    let mut names = Vec::new();
    if !toml_file::is_toml(text) {
        names.extend(first_words(text));
    } else if let Ok(Ok(document)) = str::from_utf8(text).map(Document::parse) {
        // The readers report a text that is not valid.
        add_keys(document.as_table(), &[], &mut names);
    }
    let mut migrated = text.to_vec();
    // A replacement moves the bytes after it, so the last one comes first.
    names.sort_by_key(|(span, _)| span.start);
    for (span, new) in names.into_iter().rev() {
        migrated.splice(span, new.bytes());
    }
    migrated
}

/// The lines of a `redis.conf` that begin with a former name: the place of that name, and today's name.
fn first_words(text: &[u8]) -> impl Iterator<Item = (Range<usize>, &'static str)> {
    let mut line_end = 0;
    let lines = text.split_inclusive(|byte| b"\r\n".contains(byte));
    lines.filter_map(move |line| {
        line_end += line.len();
        let rest = line.trim_ascii_start();
        let word = rest.split(u8::is_ascii_whitespace).next()?;
        let start = line_end - rest.len();
        let [name] = &words::split(word).ok()?[..] else {
            return None;
        };
        Some((start..start + word.len(), new_name(name)?))
    })
}

/// Adds the keys with a former name in the table at `path`. The keys of a table such as `[user]` are no parameters.
fn add_keys(table: &dyn TableLike, path: &[String], names: &mut Vec<(Range<usize>, &'static str)>) {
    for (key, item) in table.iter() {
        match item.as_table_like() {
            Some(_) if toml_file::takes_entries(&toml_file::resolve(path, key)) => {}
            Some(inner) => add_keys(inner, &[path, &[key.to_owned()]].concat(), names),
            None => {
                let span = table.key(key).and_then(Key::span);
                // The names of tables may be the first parts of a name, and the longest name counts.
                let new = (0..=path.len()).find_map(|skipped| {
                    let parts = [&path[skipped..], &[key.to_owned()]].concat();
                    new_name(parts.join("-").as_bytes())
                });
                names.extend(span.zip(new));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::Sources;
    use crate::load::load;
    use crate::rewrite::{Extras, rewrite};
    use proptest::prelude::*;

    #[test]
    fn a_file_with_former_names_loads_and_is_rewritten_with_the_new_ones() {
        let path = std::env::temp_dir().join(format!("darter-migration-{}", std::process::id()));
        for (old, expected) in [
            (
                "# shards 9\r\n Shards 4\r\nlocal-client-shards 2\r\n",
                "# shards 9\ncores 4\nserving-cores 2\n",
            ),
            (
                "threads.shards=4 # shards\n'local_client_shards' = 2\n",
                "threads.cores=4 # shards\nserving-cores = 2\n",
            ),
            (
                "shards = 4\nlocal-client.shards = 2\n",
                "cores = 4\nlocal-client.serving-cores = 2\n",
            ),
            (
                "\"shards\" 4\n'local-client-shards' 2\n",
                "cores 4\nserving-cores 2\n",
            ),
        ] {
            std::fs::write(&path, old).expect("the directory is writable");
            let sources = Sources {
                file: Some(path.clone()),
                ..Sources::default()
            };
            let loaded = load(&sources, &mut std::io::empty()).expect("the file loads");
            let threads = &loaded.settings.threads;
            assert_eq!((threads.cores, threads.serving_cores), (4, 2));

            rewrite(&loaded.settings, &loaded.source, &Extras::default()).expect("it is writable");
            let new = std::fs::read_to_string(&path).expect("the file exists");
            assert!(new.starts_with(expected), "{new}");
            assert_eq!(new.matches("cores").count(), 2, "{new}");
        }
        std::fs::remove_file(&path).expect("the file exists");
    }

    #[test]
    fn a_flag_with_a_former_name_is_refused_with_the_new_one() {
        let sources = Sources {
            flags: b"shards 4".to_vec(),
            ..Sources::default()
        };
        let error = load(&sources, &mut std::io::empty()).expect_err("the name is gone");
        assert!(
            error.to_string().contains("did you mean 'cores'"),
            "{error}"
        );
    }

    #[test]
    fn values_and_names_of_users_stay() {
        for text in [
            "dir shards\n",
            "maxmemory-protect = [\n\"shards\",\n]\n[user]\nshards = \"on\"\n",
        ] {
            assert_eq!(migrate(text.as_bytes()), text.as_bytes());
        }
    }

    proptest! {
        #[test]
        fn nothing_but_names_changes(text in "([ \t\r\n=\"'#.1é]|shards|\\[x\\])*") {
            let plain = |text: &str| text.replace("cores", "shards").replace(['"', '\''], "");
            let migrated = String::from_utf8(migrate(text.as_bytes())).expect("names are ASCII");
            prop_assert_eq!(plain(&migrated), plain(&text));
        }
    }
}
