//! The parameters and users of a server that a backup records for its restore.

use super::configuration::{Parameters, read_users};
use super::reach::client::Client;
use super::reach::reply::{fixed, printable};
use config::parameter::{Effect, Marks};
use config::{Settings, catalogue};
use data::resp::words::quote_if_needed;
use persistence::backup::inventory::Origin;

/// A server finds its files by these parameters.
const OF_FILES: [&str; 3] = ["dbfilename", "appenddirname", "appendfilename"];
/// The result of a logged write may depend on these parameters.
const OF_WRITES: [&str; 18] = [
    "json-source",
    "hll-sparse-max-bytes",
    "stream-idmp-duration",
    "stream-idmp-maxsize",
    "bf-error-rate",
    "bf-initial-size",
    "bf-expansion-factor",
    "cf-initial-size",
    "cf-bucket-size",
    "cf-max-iterations",
    "cf-expansion-factor",
    "cf-max-expansions",
    "ts-retention-policy",
    "ts-duplicate-policy",
    "ts-encoding",
    "ts-chunk-size-bytes",
    "ts-ignore-max-time-diff",
    "ts-ignore-max-val-diff",
];

/// The lines of [`Origin::settings`], as far as the server shows its parameters to this user.
pub(super) fn read(client: &mut Client) -> Result<Vec<String>, String> {
    let names = || OF_FILES.into_iter().chain(OF_WRITES);
    let commands = Vec::from_iter(names().map(|name| ["CONFIG", "GET", name].map(str::as_bytes)));
    let replies = client.ask_all(commands.as_slice())?;
    let default = Settings::default();
    let lines = names().zip(replies).filter_map(|(name, reply)| {
        let [_, value] = fixed(reply).ok()?;
        let value = value.text()?;
        (catalogue::find(name.as_bytes())?.show(&default) != value)
            .then(|| format!("{name} {}", printable(value)))
    });
    Ok(lines.collect())
}

/// The lines of [`Origin::configuration`].
pub(super) fn read_configuration(client: &mut Client) -> Result<Vec<String>, String> {
    let (parameters, default) = (Parameters::read(client)?, Settings::default());
    let rows =
        catalogue::rows().filter(|row| row.effect == Effect::Acts && !row.marks.has(Marks::SECRET));
    let lines = rows.filter_map(|row| {
        let value = parameters.value(row);
        (value != row.show(&default))
            .then(|| format!("{} {}", row.name, quote_if_needed(&value, b"")))
    });
    Ok(lines.collect())
}

/// The lines of [`Origin::users`].
pub(super) fn read_user_lines(client: &mut Client) -> Result<Vec<String>, String> {
    let line = |(name, rules): (Vec<u8>, Vec<Vec<u8>>)| {
        let words = [b"user".to_vec(), name].into_iter().chain(rules);
        Vec::from_iter(words.map(|word| quote_if_needed(&word, b""))).join(" ")
    };
    Ok(read_users(client)?.into_iter().map(line).collect())
}

/// A configuration file for a server that replaces the origin, with the `options` by which it finds the restored data.
/// None if the backup has neither parameters nor users.
pub(super) fn configuration_file(origin: &Origin, options: &[(&str, String)]) -> Option<String> {
    let mut text = "# The parameters and users of the backup's server. Add masterauth, the other secret parameters, and any rename-command.\n\
        # The lines in comments depend on that server's own addresses, files and role.\n"
        .to_owned();
    for line in origin.configuration.iter().chain(&origin.users) {
        // An inventory must not bring in other directives, such as `include`.
        let name = line.split(' ').next().unwrap_or_default();
        let is_shared = catalogue::find(name.as_bytes())
            .is_some_and(|row| !row.marks.has(Marks::LOCAL))
            && !name.starts_with("tls-");
        let mark = if is_shared || name == "user" {
            ""
        } else {
            "# "
        };
        text += &format!("{mark}{}\n", printable(line.as_bytes()));
    }
    for (name, value) in options {
        text += &format!("{name} {}\n", quote_if_needed(value.as_bytes(), b""));
    }
    (origin.configuration.len() + origin.users.len() > 0).then_some(text)
}

/// The options with which a server runs a log as its origin did. Errors: a value is no plain word or number.
pub(super) fn replay_options(origin: &Origin) -> Result<Vec<String>, String> {
    let mut options = Vec::new();
    for name in OF_WRITES {
        let Some(value) = origin.setting(name) else {
            continue;
        };
        // An inventory must not bring in other options.
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        if value.starts_with('-') || !value.chars().all(is_plain) {
            return Err(format!("the backup has an invalid value of {name}"));
        }
        options.extend([format!("--{name}"), value.to_owned()]);
    }
    Ok(options)
}

/// The name of the snapshot that is made from a log.
pub(super) fn snapshot_name(origin: &Origin) -> &str {
    origin.file_name("dbfilename", "dump.rdb")
}
