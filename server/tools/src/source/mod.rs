//! Sources of a backup: the replication stream from any host, the files of a server on this machine, a whole cluster, or
//! SCAN and DUMP.

mod cluster;
mod files;
pub(crate) mod link;
mod recorder;
mod scan;
mod stream;
mod watch;

use super::complain;
use super::live::throttle::Memory;
use super::progress::ProgressLine;
use super::reach::Trouble;
use super::reach::client::Client;
use super::reach::endpoint::Endpoint;
use super::reach::location::Address;
use config::identity::redis_version;
use lua::{Environment, KNOWN_LIBRARY_TIMEOUT, Libraries, Library};
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::moment::Moment;
use persistence::snapshot::conversion::Target;
use persistence::snapshot::merge::AdmitLibrary;
use runtime::clock::uptime;
use std::sync::Arc;
use std::time::Duration;

/// The gap in a backup of a replica without a link. Such a replica refuses a snapshot.
const DETACHED: &str = "the writes since this replica lost the link to its primary";

/// Result of copying a server's data.
pub(super) struct Brought {
    /// Server from which the data comes.
    pub(super) origin: Origin,
    /// Time of the data.
    pub(super) made: Moment,
    /// The command or damage before which the log ends early, if there is any.
    pub(super) fault: Option<String>,
}

/// A reason why a source brings nothing.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The server has no PSYNC.
    NoReplication,
    /// It refuses a snapshot to this user, or can't make one. Its keys may still be readable.
    NoSnapshot(String),
    /// The method would make it evict keys. Only with [`BackupOptions::avoids_backlog`].
    NoRoom(String),
    /// The final message for the user.
    Other(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Failure::Other(why)
    }
}

impl From<Trouble> for Failure {
    fn from(trouble: Trouble) -> Self {
        Failure::Other(trouble.into())
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoReplication => "the server does not replicate".to_owned(),
            Failure::NoSnapshot(why) | Failure::NoRoom(why) | Failure::Other(why) => why,
        }
    }
}

/// Source of a backup.
pub(super) trait Source {
    /// Writes a consistent state of the server into the draft: a snapshot, or a base file and the log after it.
    fn pour(
        &mut self,
        client: Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure>;
}

/// The way in which a server gives its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Replication,
    /// The user has said that the files on this machine are the server's.
    Files,
    /// The files on this machine, if the server's process is seen to use them.
    ProvenFiles,
    Scan,
}

/// Options of a backup.
#[derive(Clone)]
pub(super) struct BackupOptions {
    pub(super) endpoint: Endpoint,
    pub(super) method: Method,
    /// True while a scan is preferred to a snapshot whose replication backlog would displace keys.
    pub(super) avoids_backlog: bool,
    /// True to copy all primaries of the server's cluster.
    pub(super) whole_cluster: bool,
    /// Time for which the log is recorded, too.
    pub(super) follow: Duration,
    /// The server for which the snapshot is converted.
    pub(super) target: Option<Target>,
    /// The name of the source, if the user has given one.
    pub(super) source_name: Option<String>,
    /// True if a scan counts as complete although the server got writes meanwhile.
    pub(super) accepts_scan: bool,
    /// True if a scan may read an element that could make the server evict keys.
    pub(super) risks_evictions: bool,
}

/// Source that fits the options.
pub(super) fn source(wanted: &BackupOptions) -> Box<dyn Source + '_> {
    let credentials = &wanted.endpoint.credentials;
    match wanted.method {
        Method::Scan => Box::new(scan::Scan { wanted }),
        _ if wanted.whole_cluster => Box::new(cluster::Cluster { wanted }),
        Method::Files | Method::ProvenFiles => Box::new(files::Files {
            needs_proof: wanted.method == Method::ProvenFiles,
        }),
        Method::Replication => Box::new(stream::Stream {
            credentials,
            follow: wanted.follow,
        }),
    }
}

/// Fails or warns if a full sync would cost keys on the server with this INFO.
pub(super) fn check_room(
    address: &Address,
    info: &str,
    wanted: &BackupOptions,
) -> Result<(), Failure> {
    if Memory::of(info).is_some_and(|memory| !memory.bears_full_sync()) {
        let why =
            format!("{address} is too full for the replication backlog that a snapshot creates");
        if wanted.avoids_backlog {
            return Err(Failure::NoRoom(why));
        }
        complain(format_args!(
            "{why}, so its writes may evict up to repl-backlog-size of keys"
        ));
    }
    Ok(())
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

/// Admits the libraries that one server can hold together. Only running a library shows the names of its functions.
fn compatible_libraries() -> AdmitLibrary {
    let admitted = Libraries::default();
    Box::new(move |source: &[u8]| {
        let environment = Environment {
            redis_version: redis_version(),
            has_deprecated_api: false,
            now: uptime,
            cpu_time: uptime,
            random: Arc::default(),
        };
        let library = Library::read(source, environment, KNOWN_LIBRARY_TIMEOUT);
        Library::release_reader();
        match library {
            Ok(library) => admitted.add(library, false).is_ok(),
            // The source's own kind of server loads it.
            Err(_) => true,
        }
    })
}
