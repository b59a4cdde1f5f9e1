//! The texts of `--help` and of `docs/parameters.md`.

use super::catalogue;
use super::parameter::{Effect, Marks, Parameter};
use super::settings::Settings;
use super::value::Kind;
use data::ordered::OrderedMap;

/// Usage of the server and description of every parameter.
pub fn help() -> String {
    let mut text = String::from(
        "Usage: darter [FILE] [--NAME VALUE ..].. [-]

  FILE   a redis.conf, or a TOML file with the same parameters
  -      reads more parameters from standard input

Later values override earlier ones, in the order FILE, standard input, flags. Every parameter is also a flag.
The environment variable DARTER_DEFAULTS may name a file that is read before all of them.

  darter                                        port 6379, one core for each available processor
  darter --port 7000 --save \"\"                  no snapshots
  darter /etc/redis/redis.conf --appendonly yes
  darter darter.toml
  darter sentinel.conf --sentinel               a Sentinel
  darter --with-sentinel sentinel.conf          a server with a Sentinel beside it
  darter --version | -v, darter --help | -h

If the first argument names a tool, that runs instead of the server; `darter TOOL --help` describes it:

  darter cluster ACTION   moves the slots of a cluster: rebalance, or drain NODE
  darter import SOURCE    copies a running server or cluster, or RDB files, into a running Darter
  darter backup DIR       writes a dated, verified copy of a running server or cluster
  darter restore BACKUP   writes a backup to a data directory, a running server or a cluster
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

/// All parameters by topic, in Markdown.
pub fn reference() -> String {
    let (default, mut text, mut topic) = (Settings::default(), String::new(), "");
    let mut ignored = OrderedMap::<&str, Vec<String>>::new();
    let mut refused = OrderedMap::<&str, Vec<String>>::new();
    for row in catalogue::rows().filter(|row| row.place.0 != "testing") {
        if let Effect::Ignored(why) = row.effect {
            if row.marks.has(Marks::ONLY_DEFAULT) {
                let value = match default_of(row, &default) {
                    value if value.is_empty() => "\"\"".to_owned(),
                    value => value,
                };
                let line = format!("`{} {value}`", row.name);
                refused.entry(why).or_default().push(line);
                continue;
            }
            ignored
                .entry(why)
                .or_default()
                .extend(row.names().map(|name| format!("`{name}`")));
            continue;
        }
        if std::mem::replace(&mut topic, row.place.0) != topic {
            text += &format!("\n## {}\n\n", heading(topic));
        }
        let value = match default_of(row, &default) {
            value if value.is_empty() => "empty".to_owned(),
            value => format!("`{value}`"),
        };
        let alias = row
            .alias
            .map(|it| format!(" Also `{it}`."))
            .unwrap_or_default();
        let fixed = if row.marks.has(Marks::IMMUTABLE) {
            " Needs a restart."
        } else {
            ""
        };
        text += &format!(
            "- **`{}`** `{}`, by default {value}. {}{fixed}{alias}\n",
            row.name,
            form(&row.kind),
            about(row)
        );
    }
    let line = |(why, names): (&&str, &Vec<String>)| format!("- {}: {why}.\n", names.join(", "));
    text += "\n## Accepted without effect\n\n";
    text.extend(ignored.iter().map(line));
    text += "\n## Accepted only at the default\n\nAny other value stops the start, and fails in CONFIG SET.\n\n";
    text.extend(refused.iter().map(line));
    text
}

fn about(row: &Parameter) -> String {
    let origin = if row.marks.has(Marks::DARTER) {
        " Specific to Darter."
    } else if row.marks.has(Marks::OWN) {
        " Redis 7.2 lacks it."
    } else {
        ""
    };
    let agreement = if row.marks.has(Marks::SAME_EVERYWHERE) {
        " Must agree on all servers."
    } else if row.marks.has(Marks::SAME_IN_SHARD) {
        " Must agree with the replicas."
    } else {
        ""
    };
    format!("{}{agreement}{origin}", row.about.trim())
}

fn heading(topic: &str) -> String {
    match topic {
        "append_only" => "AOF".to_owned(),
        "snapshot" => "RDB snapshots".to_owned(),
        "plain" => "Plain port".to_owned(),
        "tls" | "http" => topic.to_uppercase(),
        _ => topic[..1].to_uppercase() + &topic[1..].replace('_', " "),
    }
}

fn default_of(row: &Parameter, default: &Settings) -> String {
    match row.name {
        "dir" => "./".to_owned(),
        _ => String::from_utf8_lossy(&row.show(default)).into_owned(),
    }
}

fn entry(row: &Parameter, default: &Settings) -> String {
    let name = match row.alias {
        Some(alias) => format!("--{} (--{alias})", row.name),
        None => format!("--{}", row.name),
    };
    let value = default_of(row, default);
    let effect = match row.effect {
        Effect::Acts => String::new(),
        Effect::Ignored(why) if row.marks.has(Marks::ONLY_DEFAULT) => {
            format!(" Any other value is refused: {why}.")
        }
        Effect::Ignored(why) => format!(" Accepted without effect: {why}."),
    };
    format!(
        "\n  {name} {} [{value}]\n      {}{effect}\n",
        form(&row.kind),
        about(row)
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
