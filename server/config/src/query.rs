//! CONFIG GET: finds parameters by patterns. Also lists parameters without effect.

use super::catalogue;
use super::parameter::{Effect, Marks, Parameter};
use super::settings::Settings;
use super::topic::general::RedisVersion;
use std::collections::HashSet;

/// The names that patterns find on Redis 8.8, and not on Redis 7.2. Here they find them unless the server reports 7.2.
pub(crate) const SINCE_REDIS_8: [&str; 24] = [
    "aof-load-corrupt-tail-max-size",
    "aof-rewrite-cpulist",
    "array-slice-size",
    "array-sparse-kmax",
    "array-sparse-kmin",
    "bgsave-cpulist",
    "bio-cpulist",
    "cluster-compatibility-sample-ratio",
    "cluster-slot-migration-handoff-max-lag-bytes",
    "cluster-slot-migration-write-pause-timeout",
    "cluster-slot-stats-enabled",
    "hide-user-data-from-log",
    "key-memory-histograms",
    "lookahead",
    "max-new-connections-per-cycle",
    "max-new-tls-connections-per-cycle",
    "replica-full-sync-buffer-limit",
    "server-cpulist",
    "slowlog-entry-max-argc",
    "slowlog-entry-max-string-len",
    "stream-idmp-duration",
    "stream-idmp-maxsize",
    "tls-auth-clients-user",
    "vset-force-single-threaded-execution",
];

/// Names and values of the parameters that match the patterns, without duplicates. They follow the order of the patterns.
///
/// A pattern without `*`, `?` or `[` is a plain name. It also finds hidden parameters, and the reply repeats its spelling.
pub fn get(settings: &Settings, patterns: &[&[u8]]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut seen = HashSet::new();
    let mut found = Vec::new();
    for pattern in patterns {
        if pattern.iter().any(|byte| b"*?[".contains(byte)) {
            let finds_own = !pattern.starts_with(b"*");
            let is_shown = |row: &&Parameter| {
                !row.marks.has(Marks::HIDDEN) && (finds_own || !row.marks.has(Marks::OWN))
            };
            let shown = catalogue::rows().filter(is_shown);
            let newer = SINCE_REDIS_8
                .into_iter()
                .filter(|_| settings.general.redis_version != RedisVersion::V7)
                .filter_map(|name| Some((name, catalogue::find(name.as_bytes())?)));
            for (name, row) in shown
                .flat_map(|row| row.names().map(move |name| (name, row)))
                .chain(newer)
            {
                if matches(pattern, name.as_bytes()) && seen.insert(name.as_bytes().to_vec()) {
                    found.push((name.as_bytes().to_vec(), row.show(settings)));
                }
            }
        } else if let Some(row) = catalogue::find(pattern)
            && seen.insert(pattern.to_ascii_lowercase())
        {
            found.push((pattern.to_vec(), row.show(settings)));
        }
    }
    found
}

/// Log line that lists all parameters set without effect: those that differ from their default. None if there are none.
pub fn ignored(settings: &Settings) -> Option<String> {
    let default = Settings::default();
    let mut by_reason: Vec<(&str, Vec<&str>)> = Vec::new();
    for row in catalogue::rows().filter(|row| !row.same(settings, &default)) {
        let Effect::Ignored(why) = row.effect else {
            continue;
        };
        match by_reason.iter_mut().find(|(known, _)| *known == why) {
            Some((_, names)) => names.push(row.name),
            None => by_reason.push((why, vec![row.name])),
        }
    }
    let group = |(why, names): &(&str, Vec<&str>)| format!("{} ({why})", names.join(", "));
    let groups: Vec<String> = by_reason.iter().map(group).collect();
    let line = || format!("Parameters accepted without effect: {}", groups.join("; "));
    (!groups.is_empty()).then(line)
}

/// Log line for one parameter, if setting it has no effect.
pub fn ignored_line(name: &str) -> Option<String> {
    match catalogue::find(name.as_bytes())?.effect {
        Effect::Acts => None,
        Effect::Ignored(why) => Some(format!(
            "Parameter '{name}' is accepted without effect: {why}"
        )),
    }
}

/// Matches a name against a pattern with `*`, `?`, `[a-z]`, `[^a]` and `\`, ignoring case.
///
/// Backtracks to the last `*` only, so the time is at most proportional to the product of both lengths. This matters as clients
/// send the patterns.
fn matches(pattern: &[u8], name: &[u8]) -> bool {
    let (mut pattern, mut name) = (pattern, name);
    let mut widen: Option<(&[u8], &[u8])> = None;
    loop {
        match (pattern, name) {
            ([b'*', rest @ ..], _) => {
                widen = Some((rest, name));
                pattern = rest;
                continue;
            }
            ([], []) => return true,
            (_, [letter, others @ ..]) => {
                if let Some(rest) = after_letter(pattern, *letter) {
                    (pattern, name) = (rest, others);
                    continue;
                }
            }
            (_, []) => return false,
        }
        let Some((rest, [_, others @ ..])) = widen else {
            return false;
        };
        widen = Some((rest, others));
        (pattern, name) = (rest, others);
    }
}

/// Rest of the pattern if its first element matches `letter`, otherwise None.
fn after_letter(pattern: &[u8], letter: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', rest @ ..] => {
            let (inside, rest) = in_class(rest, letter);
            inside.then_some(rest)
        }
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => {
            letter.eq_ignore_ascii_case(literal).then_some(rest)
        }
    }
}

/// Checks whether `letter` is in the character class at the start of `pattern`. Returns the rest of the pattern, too. An
/// unclosed class extends to the end of the pattern.
fn in_class(pattern: &[u8], letter: u8) -> (bool, &[u8]) {
    let (negated, mut rest) = match pattern {
        [b'^', rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    let letter = letter.to_ascii_lowercase();
    let mut inside = false;
    loop {
        let (low, high, after) = match rest {
            [] => return (inside != negated, rest),
            [b']', after @ ..] => return (inside != negated, after),
            [b'\\', one, after @ ..] => (*one, *one, after),
            [low, b'-', high, after @ ..] => (*low, *high, after),
            [one, after @ ..] => (*one, *one, after),
        };
        let (low, high) = (low.to_ascii_lowercase(), high.to_ascii_lowercase());
        inside |= (low.min(high)..=low.max(high)).contains(&letter);
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(patterns: &[&str]) -> Vec<String> {
        let patterns: Vec<&[u8]> = patterns.iter().map(|pattern| pattern.as_bytes()).collect();
        get(&Settings::default(), &patterns)
            .into_iter()
            .map(|(name, _)| String::from_utf8(name).expect("UTF-8"))
            .collect()
    }

    #[test]
    fn patterns_ignore_case_and_find_each_name_once() {
        assert_eq!(
            names(&["MAXMEMORY-PO*", "maxmemory-policy"]),
            ["maxmemory-policy"]
        );
        assert_eq!(names(&["*of"]), ["replicaof", "slaveof"]);
        assert_eq!(names(&["save", "SAVE"]), ["save"]);
        assert_eq!(names(&["SAVE"]), ["SAVE"]);
        assert_eq!(names(&["nothing", "nothing*"]), Vec::<String>::new());
    }

    #[test]
    fn hidden_parameters_need_their_exact_name() {
        assert!(!names(&["*"]).contains(&"key-load-delay".to_owned()));
        assert_eq!(names(&["key-load-delay"]), ["key-load-delay"]);
    }

    /// Tools copy the result of `CONFIG GET *` to other servers.
    #[test]
    fn patterns_find_only_parameters_that_redis_knows() {
        let known = include_str!("testdata/redis-7.2-names.txt");
        let mut unknown = names(&["*"]);
        unknown.retain(|name| known.lines().all(|line| line != name));
        assert_eq!(unknown, SINCE_REDIS_8);

        let mut settings = Settings::default();
        settings.general.redis_version = RedisVersion::V7;
        for (name, _) in get(&settings, &[b"*"]) {
            assert!(known.lines().any(|line| line.as_bytes() == name));
        }
    }

    #[test]
    fn patterns_have_classes_and_escapes() {
        assert!(matches(b"p[ou]rt", b"port"));
        assert!(matches(b"p[a-z]rt", b"port"));
        assert!(!matches(b"p[^o]rt", b"port"));
        assert!(matches(b"?or\\t", b"port"));
        assert!(!matches(b"por", b"port"));
        assert!(matches(b"*-*-*", b"repl-ping-replica-period"));
        assert!(matches(b"[p", b"p"));
        assert!(matches(b"*", b""));
        assert!(matches(b"*io*d", b"radio-and"));
        assert!(!matches(b"", b"a"));
        assert!(!matches(&b"*a".repeat(60), &b"a".repeat(59)));
        assert!(matches(&b"*a".repeat(60), &b"a".repeat(60)));
    }

    #[test]
    fn ignored_parameters_are_reported_when_set() {
        let mut settings = Settings::default();
        assert_eq!(ignored(&settings), None);
        settings.threads.io_threads = 4;
        settings.threads.io_threads_do_reads = true;
        let row = catalogue::find(b"hash-seed").expect("it exists");
        row.assign(&mut settings, &[b"abc"]).expect("it is valid");
        let line = ignored(&settings).expect("ignored parameters are set");
        assert_eq!(
            line,
            "Parameters accepted without effect: io-threads, io-threads-do-reads (every core serves its own sockets; see cores); \
             hash-seed (the default always applies)"
        );
    }
}
