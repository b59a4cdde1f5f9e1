//! Sources of a backup: the replication stream from any host, the files of a server on this machine, a whole cluster, or
//! SCAN and DUMP.

mod cluster;
mod files;
mod recorder;
mod scan;
pub(crate) mod stream;

use super::client::{Address, Client, Credentials};
use super::progress::ProgressLine;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::moment::Moment;
use persistence::snapshot::conversion::Target;
use std::time::Duration;

/// Result of copying a server's data.
pub(super) struct Brought {
    /// Server from which the data comes.
    pub(super) origin: Origin,
    /// Time of the data.
    pub(super) made: Moment,
    /// The command or damage before which the log ends early, if there is any.
    pub(super) fault: Option<String>,
}

/// Source of a backup.
pub(super) trait Source {
    /// Writes a consistent state of the server into the draft: a snapshot, or a base file and the log after it.
    ///
    /// # Errors
    /// The final message for the user.
    fn pour(
        &mut self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String>;
}

/// The way in which a server gives its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Replication,
    Files,
    Scan,
}

/// True for an error that shows that a server has no PSYNC for this user.
pub(super) fn refuses_replication(why: &str) -> bool {
    let lower = why.to_lowercase();
    why.ends_with(crate::UNKNOWN_COMMAND)
        || lower.contains("psync") && (why.contains("NOPERM") || why.contains("ERR "))
}

/// Options of a backup.
#[derive(Clone, Debug)]
pub(super) struct BackupOptions {
    pub(super) address: Address,
    pub(super) method: Method,
    /// True to copy all primaries of the server's cluster.
    pub(super) whole_cluster: bool,
    /// Time for which the log is recorded, too.
    pub(super) follow: Duration,
    /// The server for which the snapshot is converted.
    pub(super) target: Option<Target>,
}

/// Source that fits the options.
pub(super) fn source<'a>(
    wanted: &'a BackupOptions,
    credentials: &'a Credentials,
) -> Box<dyn Source + 'a> {
    match wanted.method {
        Method::Scan => Box::new(scan::Scan {
            wanted,
            credentials,
        }),
        _ if wanted.whole_cluster => Box::new(cluster::Cluster {
            node: &wanted.address,
            credentials,
        }),
        Method::Files => Box::new(files::Files::of(&wanted.address)),
        Method::Replication => Box::new(stream::Stream {
            address: &wanted.address,
            credentials,
            follow: wanted.follow,
        }),
    }
}

/// Properties of the server, from INFO.
fn origin(client: &mut Client) -> Result<Origin, String> {
    let mut info = |section, field| client.info(section, field);
    let darter = info("server", "darter_version")?.map(|version| format!("Darter {version}"));
    let version = info("server", "redis_version")?.map(|version| format!("Redis {version}"));
    let shards = info("server", "darter_cores")?;
    Ok(Origin {
        version: darter.or(version).unwrap_or_else(|| "unknown".to_owned()),
        shards: shards.and_then(|shards| shards.parse().ok()),
        appendonly: info("persistence", "aof_enabled")?.as_deref() == Some("1"),
        ..Origin::default()
    })
}
