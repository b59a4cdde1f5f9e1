//! The parameters of a server that a backup records for its restore.

use super::reach::client::Client;
use super::reach::reply::{fixed, printable};
use config::{Settings, catalogue};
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
