//! The operator's edits of the file of a running Sentinel. They are meant for the next start, so a save must not undo them.
//! A command that changes the same option or user since the last save wins over the edit, as its sender has been told OK.
//!
//! Invariant: the ID, the primaries' addresses and all that the Sentinel has learned are always saved. Votes depend on that.

use crate::overlay::{Words, entries, group, key, options, split};
use config::directive::{Directive, Origin};
use config::redis_file;
use data::resp::words::{self, quote_if_needed};

/// The directives of a file.
#[derive(Debug, Default)]
pub(crate) struct Content {
    /// The `sentinel` lines, without that word.
    pub(crate) sentinel: Vec<Words>,
    /// The same lines as the Sentinel would have written them at that time, without defaults and with what it has learned.
    pub(crate) running: Vec<Words>,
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

    /// The declarations of the file's users, with the changes that commands have made from the running users `before` to `now`.
    pub(crate) fn with_changed_users(&self, before: &[Vec<u8>], now: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let removed = before.iter().filter(|user| !now.contains(user));
        let added = now.iter().filter(|user| !before.contains(user));
        let changed = removed.chain(added.clone());
        let names =
            Vec::from_iter(changed.filter_map(|user| words::split(user).ok()?.into_iter().next()));
        let kept = self.others.iter().filter(|(directive, words)| {
            directive == b"user" && words.first().is_none_or(|name| !names.contains(name))
        });
        let kept = kept.map(|(_, words)| joined(words).into_bytes());
        kept.chain(added.cloned()).collect()
    }
}

/// The `sentinel` lines of the state, with the options and groups in which the file's lines `found` differ from `unedited`.
pub(crate) fn with_edits(lines: &[String], unedited: &Content, found: &[Words]) -> Vec<String> {
    let running = split(lines);
    let (before, now, current) = (
        options(&unedited.sentinel),
        options(found),
        options(&running),
    );
    let formerly_running = options(&unedited.running);
    let is_edited = |option: &Words| {
        // An option without its group's `monitor` line would stop the next start.
        let has_group = group(option).is_none_or(|name| {
            let monitor = key("monitor", name);
            now.contains_key(&monitor) && current.contains_key(&monitor)
        });
        let is_state = option[0] == b"monitor" || option[0] == b"myid";
        let is_commanded = formerly_running.get(option) != current.get(option);
        has_group && !is_state && !is_commanded && before.get(option) != now.get(option)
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
