//! Command-line tools: `darter check`, `backup`, `restore`, `import`, `group` and `cluster`. They run in the main thread, and the backup of a cluster
//! starts a thread for each primary. They know no cores: they read files, and talk to running servers as clients or replicas.
//!
//! Results are printed to standard output, errors and progress to standard error.

mod backup;
mod check;
mod check_config;
mod check_json;
mod check_server;
mod cluster;
mod configuration;
mod for_version;
mod group;
mod import;
mod index_info;
mod key_list;
mod leftovers;
mod lineage;
mod live;
mod ownership;
mod place;
mod progress;
mod pruning;
mod reach;
mod replay;
mod restore;
mod settings;
mod source;
mod truncate;
mod upload;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use persistence::backup::draft::Draft;
use persistence::moment::Moment;
use progress::ProgressLine;
use reach::secrets::hide;
use runtime::clock::unix_now;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

/// A command-line tool. Its doc comments, and those of its arguments, are the text of `--help`.
#[derive(Debug, Parser)]
#[command(
    name = "darter",
    args_override_self = true,
    disable_help_subcommand = true
)]
enum Tool {
    /// Writes a dated, verified copy of a running server or cluster
    Backup(Box<backup::Arguments>),
    /// Checks snapshots, append-only files and data folders for damage, a configuration for bad lines, or a running server before a move
    Check(check::Arguments),
    /// Moves slots between the primaries of a cluster, while clients continue
    #[command(subcommand)]
    Cluster(cluster::Arguments),
    /// Compares or changes the parameters, users and passwords of all servers of a group or cluster
    #[command(subcommand)]
    Group(group::Arguments),
    /// Copies a running server or cluster into Darter, and follows its changes until the switch. Also takes RDB files
    Import(Box<import::Arguments>),
    /// Creates a data directory from a backup, or writes it to a running server or cluster
    Restore(restore::Arguments),
    /// Prints the completions of the tools for a shell
    Completions { shell: Shell },
}

/// Runs the tool that the program's name or its first argument selects. Returns its exit status, or None if there is no such tool.
/// `register` installs the server's table of commands, against which tools check files and other servers. It is called only for
/// a tool, as a server installs a table with its own `rename-command` lines.
pub fn run(program: &OsStr, arguments: &[OsString], register: fn()) -> Option<ExitCode> {
    let (name, arguments) = select(program, arguments)?;
    register();
    reach::secrets::remember(arguments);
    ownership::make_new_files_private();
    Some(match parse(name, arguments) {
        Ok(Tool::Backup(arguments)) => {
            backup::run(&arguments).unwrap_or_else(|why| ended(Err(why)))
        }
        Ok(Tool::Import(arguments)) => {
            import::run(&arguments).unwrap_or_else(|why| ended(Err(why)))
        }
        Ok(Tool::Check(arguments)) => check::run(&arguments),
        Ok(Tool::Cluster(arguments)) => ended(cluster::run(&arguments)),
        Ok(Tool::Group(arguments)) => group::run(&arguments),
        Ok(Tool::Restore(arguments)) => {
            restore::run(&arguments).unwrap_or_else(|why| ended(Err(why)))
        }
        Ok(Tool::Completions { shell }) => {
            let written = io::stdout().write_all(&completions(shell));
            ended(written.map_err(|error| format!("can't write the completions: {error}")))
        }
        Err(message) => {
            // If the terminal is gone, the message can't be shown anywhere.
            let text = hide(message.to_string());
            let _ = if message.use_stderr() {
                io::stderr().write_all(text.as_bytes())
            } else {
                io::stdout().write_all(text.as_bytes())
            };
            match (message.use_stderr(), name) {
                (false, _) => ExitCode::SUCCESS,
                // Their status 1 means that a file is damaged, or that servers differ.
                (true, "check" | "group") => ExitCode::from(2),
                (true, _) => ExitCode::FAILURE,
            }
        }
    })
}

/// The text that must replace a tool's command line in the list of processes, which all users of the machine can read. None if the
/// arguments select no tool, or have no password.
pub fn title_without_passwords(program: &OsStr, arguments: &[OsString]) -> Option<String> {
    select(program, arguments)?;
    reach::secrets::remember(arguments);
    let words = std::iter::once(program).chain(arguments.iter().map(OsString::as_os_str));
    let line = Vec::from_iter(words.map(OsStr::to_string_lossy)).join(" ");
    Some(hide(line.clone())).filter(|title| *title != line)
}

/// Name of the selected tool, and its own arguments.
fn select<'a>(program: &OsStr, arguments: &'a [OsString]) -> Option<(&'a str, &'a [OsString])> {
    let program = Path::new(program);
    if program.ends_with("redis-check-rdb") || program.ends_with("redis-check-aof") {
        return Some(("check", arguments));
    }
    let (first, rest) = arguments.split_first()?;
    let name = first.to_str()?;
    Tool::has_subcommand(name).then_some((name, rest))
}

fn parse(name: &str, arguments: &[OsString]) -> Result<Tool, clap::Error> {
    Tool::try_parse_from(["darter", name].map(OsString::from).iter().chain(arguments))
}

/// Script with the completions. It is built in memory, as the generator panics if a write fails.
fn completions(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Tool::command(), "darter", &mut script);
    script
}

/// Prints a line to standard output.
fn say(line: impl fmt::Display) {
    // If the terminal is gone, the line can't be shown anywhere.
    let _ = writeln!(io::stdout(), "{}", hide(line.to_string()));
}

/// Prints a line to standard error.
fn complain(line: impl fmt::Display) {
    let _ = writeln!(io::stderr(), "darter: {}", hide(line.to_string()));
}

/// Exit status for the result of a tool. Prints the error, if there is one.
fn ended(result: Result<(), String>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            complain(why);
            ExitCode::FAILURE
        }
    }
}

/// Checks the data in a folder. Returns the number of keys in its snapshots.
///
/// # Errors
/// The first error found.
fn look_at(draft: &Draft<'_>, progress: &mut ProgressLine) -> Result<u64, String> {
    check::count_keys(draft.disk(), draft.folder(), draft.files(), progress)
}

fn now() -> Moment {
    Moment(unix_now().seconds())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum;

    fn words(line: &str) -> Vec<OsString> {
        line.split_whitespace().map(OsString::from).collect()
    }

    fn parsed(name: &str, line: &str) -> Result<String, String> {
        let tool = parse(name, &words(line)).map_err(|error| error.to_string())?;
        Ok(format!("{tool:?}"))
    }

    #[test]
    fn flags_have_several_spellings() {
        for (name, line, same) in [
            ("backup", "d --from host", "--from=host d"),
            ("backup", "d --for 1 --for 2", "--for 2 -- d"),
            ("backup", "d --user --x", "d --user=--x"),
            (
                "restore",
                "d --to 1970-01-02 --appendonly no",
                "d --appendonly=no --to=86400",
            ),
            ("check", "--fix a b", "a b --fix"),
        ] {
            assert_eq!(
                parsed(name, line).expect(line),
                parsed(name, same).expect(same)
            );
        }
    }

    #[test]
    fn mistakes_have_a_message_and_the_status_of_their_tool() {
        for (name, line, message, status) in [
            ("check", "--fixx a", "'--fix'", 2),
            ("check", "", "<FILE>", 2),
            ("backup", "d --from a:b", "is no address", 1),
            ("restore", "d --to today", "a time has the form", 1),
            ("restore", "d --appendonly on", "yes, no", 1),
            ("restore", "-h", "Exit status", 0),
        ] {
            let error = parsed(name, line).expect_err(line);
            assert!(error.contains(message), "{error}");
            let found = run("darter".as_ref(), &words(&format!("{name} {line}")), || ());
            assert_eq!(found, Some(ExitCode::from(status)), "{line}");
        }
    }

    #[test]
    fn other_arguments_belong_to_the_server() {
        for line in ["", "help", "--help", "redis.conf", "--dir backup"] {
            assert_eq!(select("darter".as_ref(), &words(line)), None, "{line}");
        }
    }

    #[test]
    fn each_shell_completes_the_flags() {
        for shell in Shell::value_variants() {
            assert!(String::from_utf8_lossy(&completions(*shell)).contains("password-file"));
        }
    }
}
