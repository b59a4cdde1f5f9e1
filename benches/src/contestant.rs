//! A server program to measure, and its command line.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

use crate::Failure;

/// Options that a program understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dialect {
    /// Those of Redis.
    Redis,
    /// Those of Redis, and `--cores`.
    Darter,
    /// Those of memcached, whose protocol it also speaks.
    Memcached,
    /// Only its given arguments, in which `{host}` and `{port}` stand for the address.
    Own,
}

/// A server program to measure.
#[derive(Clone, Debug)]
pub struct Contestant {
    /// Name in tables.
    pub name: String,
    path: PathBuf,
    /// Additional arguments.
    more: Vec<String>,
    /// Program that runs the server, with its arguments; empty if there is none.
    launcher: Vec<String>,
    dialect: Dialect,
}

impl Contestant {
    /// A program at `path` that is started with the additional arguments `more`. It counts as Darter if its file name starts
    /// with `darter`.
    pub fn new(name: &str, path: &Path, more: &[&str]) -> Self {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        Contestant {
            name: name.to_owned(),
            // The program runs in another directory, so the path must be absolute. A plain name is searched in PATH.
            path: path.canonicalize().unwrap_or_else(|_| path.to_owned()),
            more: more.iter().map(|word| (*word).to_owned()).collect(),
            launcher: Vec::new(),
            dialect: if file.starts_with("memcached") {
                Dialect::Memcached
            } else if more.iter().any(|word| word.contains("{port}")) {
                Dialect::Own
            } else if file.starts_with("darter") {
                Dialect::Darter
            } else {
                Dialect::Redis
            },
        }
    }

    /// The same program with further arguments.
    pub fn with(&self, more: &[&str]) -> Self {
        let mut other = self.clone();
        other
            .more
            .extend(more.iter().map(|word| (*word).to_owned()));
        other
    }

    /// The same program, run by another one such as valgrind.
    pub fn under(mut self, launcher: &[&str]) -> Self {
        self.launcher = launcher.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// True if the number of shards can be set.
    pub fn has_shards(&self) -> bool {
        self.dialect == Dialect::Darter
    }

    /// True if it speaks memcached's protocol instead of Redis's.
    pub fn is_memcached(&self) -> bool {
        self.dialect == Dialect::Memcached
    }

    /// Command that serves at `address`, without persistence.
    pub fn command(&self, address: SocketAddrV4, shards: u16) -> Command {
        let mut command = Command::new(&self.path);
        if let Some((launcher, arguments)) = self.launcher.split_first() {
            command = Command::new(launcher);
            command.args(arguments).arg(&self.path);
        }
        let host = address.ip().to_string();
        let port = address.port().to_string();
        match self.dialect {
            Dialect::Redis | Dialect::Darter => {
                command.args(["--bind", &host, "--port", &port, "--save", ""]);
                command.args(["--appendonly", "no", "--enable-debug-command", "local"]);
            }
            Dialect::Memcached => {
                command.args(["-l", &host, "-p", &port, "-t", &shards.to_string()]);
                command.args(["-m", "8000", "-u", "nobody"]);
            }
            Dialect::Own => {}
        }
        if self.has_shards() {
            command.args(["--cores", &shards.to_string()]);
        }
        command.args(
            self.more
                .iter()
                .map(|word| word.replace("{host}", &host).replace("{port}", &port)),
        );
        command
    }
}

/// Parses `NAME=PATH`, optionally with arguments after the path, separated by blanks.
impl FromStr for Contestant {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let (name, command) = text
            .split_once('=')
            .ok_or_else(|| format!("NAME=PATH expected, not {text:?}"))?;
        let mut words = command.split_ascii_whitespace();
        let path = words.next().ok_or_else(|| format!("no path in {text:?}"))?;
        Ok(Contestant::new(
            name,
            Path::new(path),
            &words.collect::<Vec<_>>(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(command: &Command) -> Vec<String> {
        command
            .get_args()
            .map(|word| word.to_string_lossy().into_owned())
            .collect()
    }

    #[test]
    fn only_darter_gets_the_number_of_shards() {
        let address = "127.0.0.1:7001".parse().unwrap();
        let redis: Contestant = "old=/usr/bin/redis-server --io-threads 2".parse().unwrap();
        let darter: Contestant = "new=/somewhere/darter".parse().unwrap();
        assert_eq!((redis.has_shards(), darter.has_shards()), (false, true));
        assert!(words(&redis.command(address, 2)).ends_with(&["--io-threads".into(), "2".into()]));
        assert!(words(&darter.command(address, 2)).ends_with(&["--cores".into(), "2".into()]));
        assert!("no path".parse::<Contestant>().is_err());
        assert!("empty=".parse::<Contestant>().is_err());
    }
}
