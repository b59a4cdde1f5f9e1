//! Text of `--help`.

use super::catalogue;
use super::parameter::{Effect, Marks, Parameter};
use super::settings::Settings;
use super::value::Kind;

/// Usage of the server and description of every parameter.
pub fn help() -> String {
    let mut text = String::from(
        "Usage: darter [FILE] [--NAME VALUE ..].. [-]

  FILE   a redis.conf, or a TOML file with the same parameters
  -      reads more parameters from standard input

Later values override earlier ones, in the order FILE, standard input, flags. Every parameter is also a flag.
The environment variable DARTER_DEFAULTS may name a file that is read before all of them.

  darter                                        port 6379, one shard per available core
  darter --port 7000 --save \"\"                  no snapshots
  darter /etc/redis/redis.conf --appendonly yes
  darter darter.toml
  darter sentinel.conf --sentinel               a Sentinel
  darter --with-sentinel sentinel.conf          a server with a Sentinel beside it
  darter --version | -v, darter --help | -h

If the first argument names a tool, that runs instead of the server; `darter TOOL --help` describes it:

  darter cluster ACTION   moves the slots of a cluster: rebalance, or drain NODE
  darter backup DIR       writes a dated, verified copy of a running server's data
  darter restore BACKUP   creates a data folder from a backup, also for a point in time
  darter check FILE..     checks snapshots, append-only files and data folders for damage
  darter completions bash prints the completions of these tools for a shell

Parameters, with their defaults:
",
    );
    let default = Settings::default();
    for row in catalogue::rows().filter(|row| !row.marks.has(Marks::HIDDEN)) {
        text.push_str(&entry(row, &default));
    }
    text
}

fn entry(row: &Parameter, default: &Settings) -> String {
    let name = match row.alias {
        Some(alias) => format!("--{} (--{alias})", row.name),
        None => format!("--{}", row.name),
    };
    let value = match row.name {
        "dir" => "the current directory".to_owned(),
        _ => String::from_utf8_lossy(&row.show(default)).into_owned(),
    };
    let effect = match row.effect {
        Effect::Acts => String::new(),
        Effect::Ignored(why) => format!(" Accepted without effect: {why}."),
    };
    format!(
        "\n  {name} {} [{value}]\n      {}{effect}\n",
        form(&row.kind),
        row.about.trim()
    )
}

fn form(kind: &Kind) -> String {
    match kind {
        Kind::Switch => "yes|no".to_owned(),
        Kind::Integer(..) => "NUMBER".to_owned(),
        Kind::Memory(..) => "SIZE".to_owned(),
        Kind::MemoryOrPercent => "SIZE|PERCENT%".to_owned(),
        Kind::FileMode => "MODE".to_owned(),
        Kind::Choice(words) => words.join("|"),
        Kind::Text | Kind::Checked(_) => "TEXT".to_owned(),
        Kind::Special(form) => format!("'{form}'"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_all_parameters_except_hidden_ones() {
        let text = help();
        for row in catalogue::rows() {
            let listed = text.contains(&format!("\n  --{} ", row.name));
            assert_eq!(listed, !row.marks.has(Marks::HIDDEN), "{}", row.name);
        }
    }
}
