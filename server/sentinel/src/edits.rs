//! The operator's edits of the file of a running Sentinel. They are meant for the next start, so a save must not undo them.
//!
//! Invariant: the ID, the primaries' addresses and all that the Sentinel has learned are always saved. Votes depend on that.

use crate::overlay::{Words, entries, group, key, options, split};
use config::directive::{Directive, Origin};
use config::redis_file;
use data::resp::words::quote_if_needed;

/// The directives of a file.
#[derive(Debug, Default)]
pub(crate) struct Content {
    /// The `sentinel` lines, without that word.
    pub(crate) sentinel: Vec<Words>,
    /// Parameters and users, each with its name.
    pub(crate) others: Vec<(Vec<u8>, Words)>,
}

impl Content {
    /// Reads a file. The next start reports its malformed lines.
    pub(crate) fn read(text: &[u8]) -> Content {
        let mut content = Content::default();
        for Directive { name, words, .. } in redis_file::directives(text, Origin::Stdin).flatten() {
            if name == b"sentinel" {
                content.sentinel.push(words);
            } else {
                content.others.push((name, words));
            }
        }
        content
    }
}

/// The `sentinel` lines of the state, with the options and groups in which the file's lines `found` differ from `unedited`.
pub(crate) fn with_edits(lines: &[String], unedited: &[Words], found: &[Words]) -> Vec<String> {
    let running = split(lines);
    let (before, now, current) = (options(unedited), options(found), options(&running));
    let is_edited = |option: &Words| {
        // An option without its group's `monitor` line would stop the next start.
        let has_group = group(option).is_none_or(|name| {
            let monitor = key("monitor", name);
            now.contains_key(&monitor) && current.contains_key(&monitor)
        });
        let is_state = option[0] == b"monitor" || option[0] == b"myid";
        has_group && !is_state && before.get(option) != now.get(option)
    };
    let is_edited_line = |words: &Words| {
        entries(words)
            .first()
            .is_some_and(|(option, _)| is_edited(option))
    };
    let is_of_new_group = |words: &Words| {
        let monitor = group(words).map(|name| key("monitor", name));
        monitor.is_some_and(|monitor| {
            now.contains_key(&monitor)
                && !before.contains_key(&monitor)
                && !current.contains_key(&monitor)
        })
    };
    let mut merged = Vec::new();
    for (line, words) in lines.iter().zip(&running) {
        match entries(words).as_slice() {
            [_, (quorum, _)] if is_edited(quorum) => {
                merged.push(joined(&[&words[..words.len() - 1], &now[quorum]].concat()));
            }
            _ if is_edited_line(words) => {}
            _ => merged.push(line.clone()),
        }
    }
    let edits = found
        .iter()
        .filter(|words| is_edited_line(words) || is_of_new_group(words));
    merged.extend(edits.map(|words| joined(words)));
    merged
}

fn joined(words: &[Vec<u8>]) -> String {
    Vec::from_iter(words.iter().map(|word| quote_if_needed(word, b"#"))).join(" ")
}
