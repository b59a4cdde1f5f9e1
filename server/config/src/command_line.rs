//! Parser of the command line: `darter [file] [-] [--name value ..]..`.
//!
//! Flags are directives of `redis.conf` with `--` in front. They are converted to such lines, so that both use one parser:
//! `--bind 127.0.0.1 ::1` becomes `bind "127.0.0.1" "::1"`. Only the first value after a name may start with `--`.
//! `--name=value` is the same as `--name value`.
//!
//! `--sentinel` selects the mode at any position. With an option and its values after it, it is a directive, too.

use data::resp::words::{quote, split};
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

/// Action that the command line requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Run a server.
    Run(Sources),
    /// Print the version.
    Version,
    /// Print the help.
    Help,
}

/// Sources of the configuration, in the order in which they are read. Later values override earlier ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    /// File that replaces built-in defaults. The environment names it, not the command line.
    pub defaults: Option<PathBuf>,
    /// Configuration file.
    pub file: Option<PathBuf>,
    /// True if standard input is read, too.
    pub stdin: bool,
    /// Flags, converted to lines of `redis.conf`.
    pub flags: Vec<u8>,
    /// True if the process is a Sentinel.
    pub is_sentinel: bool,
}

/// Parses the arguments after the program's name.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Request {
    let all: Vec<Vec<u8>> = arguments.into_iter().map(OsString::into_vec).collect();
    let is_sentinel = all.iter().any(|argument| argument == b"--sentinel");
    let kept = (0..all.len()).filter(|at| !only_selects_mode(&all[*at..]));
    let arguments: Vec<Vec<u8>> = kept.map(|at| all[at].clone()).collect();
    match arguments.first().map(Vec::as_slice) {
        Some(b"-v" | b"--version") => return Request::Version,
        Some(b"-h" | b"--help") => return Request::Help,
        _ => {}
    }
    let mut sources = Sources {
        is_sentinel,
        ..Sources::default()
    };
    let mut rest = arguments.as_slice();
    if let [file, others @ ..] = rest
        && !file.starts_with(b"-")
    {
        sources.file = Some(PathBuf::from(std::ffi::OsStr::from_bytes(file)));
        rest = others;
    }
    let (stdin, flags) = without_stdin(rest, sources.file.is_none());
    sources.stdin = stdin;
    sources.flags = lines(flags);
    Request::Run(sources)
}

/// True if the first argument is `--sentinel` without an option and a value. A single word after it is the configuration file.
fn only_selects_mode(arguments: &[Vec<u8>]) -> bool {
    let is_value = |word: &&Vec<u8>| !word.starts_with(b"--") && *word != b"-";
    match arguments {
        [flag, rest @ ..] if flag == b"--sentinel" => rest.iter().take_while(is_value).count() < 2,
        _ => false,
    }
}

/// Splits off `-`, which means standard input if it is the first or the last argument.
fn without_stdin(arguments: &[Vec<u8>], from_start: bool) -> (bool, &[Vec<u8>]) {
    match arguments {
        [first, rest @ ..] if from_start && first == b"-" => (true, without_stdin(rest, false).1),
        [rest @ .., last] if last == b"-" => (true, rest),
        all => (false, all),
    }
}

fn lines(arguments: &[Vec<u8>]) -> Vec<u8> {
    let mut lines = Vec::new();
    let mut name_has_value = true;
    for (index, argument) in arguments.iter().enumerate() {
        let next = arguments.get(index + 1);
        match argument.strip_prefix(b"--") {
            Some(name) if name_has_value => {
                if !lines.is_empty() {
                    lines.push(b'\n');
                }
                if let Some(equals) = name
                    .iter()
                    .position(|byte| matches!(byte, b'=' | b' '))
                    .filter(|at| name[*at] == b'=')
                {
                    lines.extend(
                        [&name[..equals], b" ", &quote(&name[equals + 1..]), b" "].concat(),
                    );
                    continue;
                }
                lines.extend(name);
                lines.push(b' ');
                name_has_value = split(argument).map_or(0, |words| words.len()) != 1;
                name_has_value |= stands_alone(argument, next, &mut lines);
            }
            _ => {
                lines.extend(quote(argument));
                lines.push(b' ');
                name_has_value = true;
            }
        }
    }
    lines
}

/// True if the flag needs no value: `--save` may stand before another flag or at the end, and then disables snapshots.
fn stands_alone(flag: &[u8], next: Option<&Vec<u8>>, lines: &mut Vec<u8>) -> bool {
    let alone = next.is_none_or(|next| next.starts_with(b"--"));
    let stands_alone = alone && flag.eq_ignore_ascii_case(b"--save");
    if stands_alone {
        lines.extend(b"\"\"");
    }
    stands_alone
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(arguments: &[&str]) -> Sources {
        match parse(arguments.iter().map(OsString::from)) {
            Request::Run(sources) => sources,
            other => panic!("{other:?}"),
        }
    }

    fn flags(arguments: &[&str]) -> Vec<String> {
        let lines = String::from_utf8(run(arguments).flags).expect("UTF-8");
        lines
            .lines()
            .map(|line| line.trim_end().to_owned())
            .collect()
    }

    #[test]
    fn file_stdin_and_flags_are_distinguished() {
        assert_eq!(run(&[]), Sources::default());
        assert_eq!(
            run(&["-"]),
            Sources {
                stdin: true,
                ..Sources::default()
            }
        );
        let all = run(&["a.conf", "--port", "1", "-"]);
        assert_eq!((all.file, all.stdin), (Some("a.conf".into()), true));
        assert_eq!(all.flags, b"port \"1\" ");
        assert_eq!(flags(&["-", "--port", "1"]), ["port \"1\""]);
        assert_eq!(parse(["--version".into()]), Request::Version);
        assert_eq!(parse(["-h".into()]), Request::Help);
    }

    #[test]
    fn the_mode_is_selected_at_any_position() {
        for arguments in [
            ["--sentinel", "a.conf", "--port", "1"],
            ["a.conf", "--sentinel", "--port", "1"],
            ["a.conf", "--port", "1", "--sentinel"],
        ] {
            let sources = run(&arguments);
            assert!(sources.is_sentinel);
            assert_eq!(sources.file, Some("a.conf".into()));
            assert_eq!(sources.flags, b"port \"1\" ");
        }
        assert!(!run(&["a.conf"]).is_sentinel);
    }

    #[test]
    fn options_of_a_sentinel_are_flags_too() {
        let line = "a.conf --sentinel --sentinel announce-ip b --sentinel monitor m c 1 2";
        let arguments: Vec<&str> = line.split(' ').collect();
        let expected = [
            r#"sentinel "announce-ip" "b""#,
            r#"sentinel "monitor" "m" "c" "1" "2""#,
        ];
        assert_eq!(flags(&arguments), expected);
        assert!(run(&["a.conf", "--sentinel", "announce-port", "1"]).is_sentinel);
    }

    #[test]
    fn values_belong_to_the_flag_before() {
        assert_eq!(
            flags(&["--bind", "127.0.0.1", "::1", "--port", "1"]),
            ["bind \"127.0.0.1\" \"::1\"", "port \"1\""]
        );
        assert_eq!(
            flags(&["--maxmemory 700mb", "--timeout 1"]),
            ["maxmemory 700mb", "timeout 1"]
        );
        assert_eq!(
            flags(&["--port", "--loglevel", "verbose"]),
            ["port \"--loglevel\" \"verbose\""]
        );
        assert_eq!(
            flags(&["--port", "--bla", "--loglevel", "verbose"]),
            ["port \"--bla\"", "loglevel \"verbose\""]
        );
        assert_eq!(flags(&["--dir", "a\nport 1"]), ["dir \"a\\nport 1\""]);
    }

    #[test]
    fn save_needs_no_value() {
        assert_eq!(
            flags(&["--save", "--port", "1"]),
            ["save \"\"", "port \"1\""]
        );
        assert_eq!(flags(&["--save"]), ["save \"\""]);
        assert_eq!(
            flags(&["--save", "", "--port", "1"]),
            ["save \"\"", "port \"1\""]
        );
        assert_eq!(
            flags(&["--logfile", "--save", "--save", ""]),
            ["logfile \"--save\"", "save \"\""]
        );
    }
}
