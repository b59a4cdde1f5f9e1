//! The state of a Sentinel as a difference to what the operator has written, for a configuration file that can't be replaced.
//!
//! ```text
//!   port 26379                                 the Sentinel that wrote it
//!   sentinel config-epoch mymaster 7           learned: epochs, replicas and other Sentinels
//!   sentinel monitor mymaster 10.0.0.2 6379 2  changed by a failover or by a command ..
//!   replaces 9f86d081884c7d65 monitor mymaster .. while the operator's value had this digest; `-` for none
//! ```
//!
//! A change counts only as long as the operator's value is the one that it has replaced, so later edits win. Files without `port`
//! come from versions that copied all lines: their options count where the operator has none.

use config::directive::{Directive, Origin};
use config::rewrite::{OF_SENTINEL, sentinel_option};
use data::ordered::{OrderedMap, OrderedSet};
use data::resp::words;
use sha2::{Digest, Sha256};

pub(crate) type Words = Vec<Vec<u8>>;
/// Values by their keys. A key is an option with its group, if it has one. `monitor` has two: `monitor` and `quorum`.
pub(crate) type Options = OrderedMap<Words, Words>;

/// Lines that add to those of the operator.
const LEARNED: [&[u8]; 6] = [
    b"current-epoch",
    b"config-epoch",
    b"leader-epoch",
    b"known-sentinel",
    b"known-replica",
    b"former-primary",
];
/// Learned lines that describe the servers of a group. They don't hold for another primary: its replicas would lose their data, also
/// if only their Sentinels heard of it.
const OF_SERVERS: [&[u8]; 4] = [
    b"known-sentinel",
    b"config-epoch",
    b"known-replica",
    b"former-primary",
];

fn option(words: &[Vec<u8>]) -> Vec<u8> {
    sentinel_option(words.first().map_or(&[], Vec::as_slice))
}

/// Group of a line or key; None for options of the Sentinel.
pub(crate) fn group(words: &[Vec<u8>]) -> Option<&Vec<u8>> {
    let is_own = OF_SENTINEL.contains(&option(words).as_slice());
    words.get(1).filter(|_| !is_own)
}

fn is_one_of(options: &[&[u8]], words: &[Vec<u8>]) -> bool {
    options.contains(&option(words).as_slice())
}

pub(crate) fn key(option: &str, group: &[u8]) -> Words {
    vec![option.into(), group.to_vec()]
}

/// Keys and values of a line. Learned lines have none.
pub(crate) fn entries(words: &[Vec<u8>]) -> Vec<(Words, Words)> {
    let name = option(words);
    match (name.as_slice(), words) {
        _ if is_one_of(&LEARNED, words) => Vec::new(),
        (b"monitor", [_, group, host, port, quorum]) => vec![
            (key("monitor", group), vec![host.clone(), port.clone()]),
            (key("quorum", group), vec![quorum.clone()]),
        ],
        (b"rename-command", [_, group, old, new]) => {
            let key = vec![name, group.clone(), old.to_ascii_uppercase()];
            vec![(key, vec![new.clone()])]
        }
        (_, [_, group @ .., value]) => vec![([&[name], group].concat(), vec![value.clone()])],
        _ => Vec::new(),
    }
}

pub(crate) fn options<'w>(lines: impl IntoIterator<Item = &'w Words>) -> Options {
    lines.into_iter().flat_map(|words| entries(words)).collect()
}

fn digest(value: Option<&Words>) -> Vec<u8> {
    let Some(value) = value else {
        return b"-".to_vec();
    };
    let hash = Sha256::digest(value.join(&b' '));
    let digits = hash[..8].iter().map(|byte| format!("{byte:02x}"));
    digits.collect::<String>().into_bytes()
}

/// Splits the lines of a state into words.
pub(crate) fn split(lines: &[String]) -> Vec<Words> {
    // The state machine quotes its words as this parser expects.
    let split = |line: &String| words::split(line.as_bytes()).unwrap_or_default();
    lines.iter().map(split).collect()
}

/// Text of the state file. `written` are the operator's lines, and `lines` the whole state.
pub(crate) fn text(port: u16, written: &[Words], lines: &[String]) -> Vec<u8> {
    let current = split(lines);
    let (old, new) = (options(written), options(&current));
    let mut text = format!(
        "# What this Sentinel has learned. Edits of its configuration file take precedence.\nport {port}\n"
    )
    .into_bytes();
    for (line, words) in lines.iter().zip(&current) {
        let is_written = match entries(words).as_slice() {
            [(key, value)] => old.get(key) == Some(value),
            // The address shows later whether the operator has named another primary.
            [_, _] => false,
            _ => written.contains(words),
        };
        if !is_written {
            text.extend(format!("sentinel {line}\n").bytes());
        }
    }
    let keys: OrderedSet<&Words> = old.keys().chain(new.keys()).collect();
    for key in keys
        .into_iter()
        .filter(|key| old.get(*key) != new.get(*key))
    {
        let mut line = vec![b"replaces".to_vec(), digest(old.get(key))];
        line.extend(key.iter().map(|word| words::quote(word)));
        text.extend(line.join(&b' '));
        text.push(b'\n');
    }
    text
}

/// Port of the Sentinel that wrote this state. None for a file of an older version.
pub(crate) fn port(state: &[Directive]) -> Option<u16> {
    let line = state.iter().find(|line| line.name == b"port")?;
    std::str::from_utf8(line.words.first()?).ok()?.parse().ok()
}

/// Keys for which the state's value counts, or its lack of one.
fn replaced(old: &Options, saved: &Options, state: &[Directive]) -> OrderedSet<Words> {
    if port(state).is_none() {
        let counts = |key: &&Words| key[0] == b"monitor" || !old.contains_key(*key);
        return saved.keys().filter(counts).cloned().collect();
    }
    let lines = state.iter().filter(|line| line.name == b"replaces");
    let lines = lines.filter_map(|line| line.words.split_first());
    let valid = lines.filter(|(known, key)| **known == digest(old.get(*key)));
    valid.map(|(_, key)| key.to_vec()).collect()
}

/// False if the state comes from another configuration than `written`: one with another ID, or with no group in common.
pub(crate) fn fits(written: &[Directive], state: &[Directive]) -> bool {
    let lines = state.iter().filter(|line| line.name == b"sentinel");
    let old = options(written.iter().map(|line| &line.words));
    let saved = options(lines.map(|line| &line.words));
    let replaced = replaced(&old, &saved, state);
    let id = vec![b"myid".to_vec()];
    if old.contains_key(&id) && saved.contains_key(&id) {
        return old.get(&id) == saved.get(&id);
    }
    let is_group = |key: &&Words| key[0] == b"monitor";
    let mut groups = old.keys().filter(is_group).peekable();
    if groups.peek().is_none() {
        // Commands must have added all groups.
        return saved
            .keys()
            .filter(is_group)
            .all(|key| replaced.contains(key));
    }
    groups.any(|key| saved.contains_key(key) || replaced.contains(key))
}

/// The lines with which a Sentinel starts: those of the operator, with the changes that still count.
pub(crate) fn apply(written: &[Directive], state: &[Directive]) -> Vec<Directive> {
    let lines: Vec<&Directive> = state.iter().filter(|it| it.name == b"sentinel").collect();
    let old = options(written.iter().map(|line| &line.words));
    let saved = options(lines.iter().map(|line| &line.words));
    let mut replaced = replaced(&old, &saved, state);
    // The operator has named another primary for a group that a command has removed: all its lines count again.
    let is_revived = |group: &Vec<u8>| {
        let monitor = key("monitor", group);
        !saved.contains_key(&monitor) && !replaced.contains(&monitor)
    };
    let valid = replaced
        .iter()
        .filter(|it| !group(it).is_some_and(is_revived));
    replaced = valid.cloned().collect();
    let value = |key: &Words| match replaced.contains(key) {
        true => saved.get(key),
        false => old.get(key),
    };
    let primary = |words: &Words| Some(key("monitor", group(words)?));
    let is_replaced = |words: &Words| {
        entries(words)
            .first()
            .is_some_and(|it| replaced.contains(&it.0))
    };
    let from_state = lines.into_iter().filter(|line| match primary(&line.words) {
        Some(monitor) if value(&monitor).is_none() => false,
        Some(monitor) if is_one_of(&OF_SERVERS, &line.words) => {
            value(&monitor) == saved.get(&monitor)
        }
        _ => is_one_of(&LEARNED, &line.words) || is_replaced(&line.words),
    });
    let from_operator = written.iter().filter(|line| {
        let is_removed = |monitor| replaced.contains(&monitor) && value(&monitor).is_none();
        !is_replaced(&line.words) && !primary(&line.words).is_some_and(is_removed)
    });
    // Of two addresses of a Sentinel the first one counts.
    let mut all: Vec<Directive> = from_state.chain(from_operator).cloned().collect();
    for line in all.iter_mut().filter(|it| option(&it.words) == b"monitor") {
        if let [_, group, _, _, quorum] = line.words.as_mut_slice()
            && let Some([wanted]) = value(&key("quorum", group)).map(Vec::as_slice)
            && replaced.contains(&key("quorum", group)) != replaced.contains(&key("monitor", group))
        {
            quorum.clone_from(wanted);
        }
    }
    all
}

/// Joins a flag `--sentinel monitor` with the line that an earlier run has saved for it. The saved primary stays if the flag names a
/// server of the group, which a failover may have made a replica.
pub(crate) fn join_flags(lines: &[Directive]) -> Vec<Directive> {
    let (flags, mut file): (Vec<_>, Vec<_>) =
        (lines.iter().cloned()).partition(|line| line.place.origin == Origin::Flags);
    let mut joined = Vec::new();
    for mut flag in flags {
        if option(&flag.words) == b"monitor" && flag.words.len() == 5 {
            let name = flag.words[1].clone();
            let is = |options: &[&[u8]], line: &Directive| {
                is_one_of(options, &line.words) && line.words.get(1) == Some(&name)
            };
            let saved: Vec<_> = file.extract_if(.., |it| is(&[b"monitor"], it)).collect();
            let replicas = file.iter().filter(|it| is(&[b"known-replica"], it));
            let mut servers = saved.iter().chain(replicas);
            let is_known = servers.any(|it| it.words.get(2..4) == flag.words.get(2..4));
            match saved.last().and_then(|it| it.words.get(2..4)) {
                Some(address) if is_known => flag.words[2..4].clone_from_slice(address),
                Some(_) => file.retain(|it| !is(&OF_SERVERS, it)),
                None => {}
            }
        }
        joined.push(flag);
    }
    file.extend(joined);
    file
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::redis_file;

    fn read(text: &[u8], origin: Origin) -> Vec<Directive> {
        let lines = redis_file::directives(text, origin).collect::<Result<_, _>>();
        lines.expect("valid lines")
    }

    /// Lines without the word `sentinel`, separated by semicolons.
    fn lines(text: &str, origin: Origin) -> Vec<Directive> {
        let text = text.split("; ").map(|line| format!("sentinel {line}\n"));
        read(text.collect::<String>().as_bytes(), origin)
    }

    fn shown(lines: &[Directive]) -> String {
        let text = |line: &Directive| String::from_utf8_lossy(&line.words.join(&b' ')).into_owned();
        let mut lines: Vec<String> = lines.iter().map(text).collect();
        lines.sort();
        lines.join("; ")
    }

    fn saved(written: &str, state: &str) -> Vec<u8> {
        let written = lines(written, Origin::Stdin);
        let written: Vec<Words> = written.into_iter().map(|line| line.words).collect();
        let state: Vec<String> = state.split("; ").map(str::to_owned).collect();
        text(1, &written, &state)
    }

    fn started(written: &str, state: &[u8]) -> String {
        let state = read(state, Origin::Stdin);
        shown(&apply(&lines(written, Origin::Stdin), &state))
    }

    const WRITTEN: &str = "auth-pass m old; failover-timeout m 5; monitor m a 1 2; monitor n c 1 2";
    const LEARNED: &str = "auth-pass m old; config-epoch m 3; failover-timeout m 5; known-replica m a 1; \
        leader-epoch n 2; monitor m b 1 2; monitor n c 1 2; myid x";

    #[test]
    fn edits_of_the_operator_win_and_what_was_learned_stays() {
        let state = saved(WRITTEN, LEARNED);
        assert!(!String::from_utf8_lossy(&state).contains("old"));
        assert_eq!(started(WRITTEN, &state), LEARNED);
        assert_eq!(
            started("auth-pass m new; monitor m a 1 3", &state),
            "auth-pass m new; config-epoch m 3; known-replica m a 1; monitor m b 1 3; myid x"
        );
    }

    #[test]
    fn another_primary_of_the_operator_gets_no_replicas_of_the_old_one() {
        let state = saved(WRITTEN, LEARNED);
        assert_eq!(
            started("monitor m z 1 2", &state),
            "monitor m z 1 2; myid x"
        );
        assert_eq!(
            started("monitor m b 1 2", &state),
            "config-epoch m 3; known-replica m a 1; monitor m b 1 2; myid x"
        );
    }

    #[test]
    fn another_primary_of_the_operator_gets_no_sentinels_of_the_old_one() {
        let state = saved(WRITTEN, &format!("{LEARNED}; known-sentinel m s 2 y"));
        assert!(started(WRITTEN, &state).contains("known-sentinel"));
        assert_eq!(
            started("monitor m z 1 2", &state),
            "monitor m z 1 2; myid x"
        );
    }

    #[test]
    fn changes_by_commands_last_until_the_operator_edits_the_same_option() {
        let changed = "failover-timeout m 9; monitor m a 1 4; monitor o d 1 2";
        let written = format!("{WRITTEN}; parallel-syncs n 2");
        let state = saved(&written, changed);
        assert_eq!(started(&written, &state), changed);
        let edited = "auth-pass m new; failover-timeout m 6; monitor m a 1 2; monitor n e 1 2; parallel-syncs n 2";
        assert_eq!(
            started(edited, &state),
            "auth-pass m new; failover-timeout m 6; monitor m a 1 4; monitor n e 1 2; monitor o d 1 2; parallel-syncs n 2"
        );
    }

    #[test]
    fn a_state_that_copied_all_lines_is_read() {
        let state = LEARNED.split("; ").map(|line| format!("sentinel {line}\n"));
        let state = state.collect::<String>().into_bytes();
        assert_eq!(started(WRITTEN, &state), LEARNED);
        let expected = LEARNED.replace("old", "new").replace("b 1 2", "b 1 3");
        assert_eq!(
            started("auth-pass m new; monitor m a 1 3", &state),
            expected
        );
    }

    #[test]
    fn a_flag_does_not_undo_a_failover() {
        let joined = |flag| {
            let file = "config-epoch m 1; known-replica m a 1; monitor m b 1 2";
            let all = [lines(file, Origin::Stdin), lines(flag, Origin::Flags)];
            shown(&join_flags(&all.concat()))
        };
        let kept = "config-epoch m 1; known-replica m a 1; monitor m b 1 3";
        assert_eq!(joined("monitor m a 1 3"), kept);
        assert_eq!(joined("monitor m z 1 2"), "monitor m z 1 2");
    }
}
