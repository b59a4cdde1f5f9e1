//! A replica as its primary sees it: its connection, its capabilities and its progress.
//!
//! ```text
//!   Waits ──> Loads ──> Confirms ──> Follows      full resync; without a confirmation it follows at once
//!                └─────────────────> Done         the replica requested only the snapshot
//!   Follows                                       partial resync
//! ```

use engine::packed::listpack::Backlens;
use engine::time::SteadyMillis;

use crate::lifecycle::ReplicaAddress;
use crate::offset::ReplicationOffset;
use crate::version::Offer;

/// Client number of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u64);

/// Connection of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Core that owns the connection.
    pub core: u16,
    /// ID of the connection on that core.
    pub connection: u64,
}

/// Content of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Content {
    /// Keys and function libraries.
    #[default]
    Everything,
    /// Function libraries only.
    Functions,
    /// Neither keys nor functions.
    Nothing,
}

/// Kind of server that a replica is, as far as it decides the layout of its snapshot. Of several signs the greatest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Product {
    /// Redis, Valkey before 8, or a tool.
    #[default]
    Redis,
    /// Valkey 8, which reads the layout of Redis 7.2.
    Valkey8,
    /// Valkey 9 or later: `REPLCONF version`.
    Valkey,
    /// `capa darter`. It reports Valkey's version, too.
    Darter,
}

/// Form of a snapshot. Replicas that need the same can share one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotForm {
    /// Part of the data.
    pub content: Content,
    /// True for Valkey's layout.
    pub is_for_valkey: bool,
    /// Form of the listpacks, if the reader is known to need one.
    pub backlens: Option<Backlens>,
}

/// Properties that a replica reported by REPLCONF before PSYNC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Introduction {
    /// IP address at which it accepts connections: announced by the replica, or else that of its connection.
    pub ip: String,
    /// Port at which it accepts connections; 0 if it reported none.
    pub port: u16,
    /// True if it accepts a snapshot of unknown length, ended by a mark (`capa eof`).
    pub knows_eof: bool,
    /// True if it accepts a new replication ID with +CONTINUE (`capa psync2`).
    pub knows_psync2: bool,
    /// True if it requests only the snapshot and no stream (`rdb-only`).
    pub wants_snapshot_only: bool,
    /// True for a tool that only reads the stream, and could never take over (`observer`).
    pub is_observer: bool,
    /// Content of its snapshot.
    pub content: Content,
    /// Kind of server.
    pub product: Product,
    /// True for Redis 8.0 and later (`capa rdb-channel-repl`), unless that is turned off. Redis reports no version.
    pub is_redis_8: bool,
    /// Form of the listpacks that it reads. Valkey reports its version, and Redis is asked if the data needs that.
    pub backlens: Option<Backlens>,
    /// True if it used SYNC: it gets neither ID nor offset, and sends no acknowledgements.
    pub is_mute: bool,
    /// Its report on its data. Only a Darter of a Sentinel's group or of a cluster gives one.
    pub offer: Option<Offer>,
    /// Its ID in a cluster.
    pub node_id: Option<String>,
}

impl Introduction {
    /// Form of the snapshot that it needs.
    pub fn form(&self) -> SnapshotForm {
        SnapshotForm {
            content: self.content,
            is_for_valkey: self.product == Product::Valkey && self.knows_eof,
            // Another form is sent without a file.
            backlens: self
                .backlens
                .filter(|_| self.knows_eof && self.product != Product::Darter),
        }
    }

    /// Host and port at which the replica accepts connections.
    pub fn address(&self) -> ReplicaAddress {
        (self.ip.clone(), self.port)
    }

    /// Its address in the list of members. The nodes of a cluster may exchange their IP addresses.
    pub fn member_name(&self) -> String {
        self.node_id.clone().unwrap_or_else(|| self.name())
    }

    /// Name of the replica in log lines.
    pub fn name(&self) -> String {
        match self.port {
            0 => format!("{}:<unknown-replica-port>", self.ip),
            port => format!("{}:{port}", self.ip),
        }
    }
}

/// Progress of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It waits for a snapshot to begin.
    Waits {
        /// Time since which it waits.
        since: SteadyMillis,
    },
    /// Its snapshot is being taken or sent.
    Loads {
        /// Offset at which the stream continues after the snapshot; None until the snapshot has one.
        start: Option<ReplicationOffset>,
        /// Time at which it last received a part.
        progress: SteadyMillis,
        /// True once it has received any part.
        has_begun: bool,
    },
    /// It was sent the whole snapshot and has to acknowledge it.
    Confirms {
        /// Offset at which the stream continues after the snapshot.
        start: ReplicationOffset,
    },
    /// It receives the stream.
    Follows {
        /// Offset of the next byte to send.
        next: ReplicationOffset,
    },
    /// It receives nothing more: it requested only a snapshot, or must request a new resync.
    Done,
}

impl Stage {
    /// Value of `state` in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Waits { .. }
            | Stage::Loads {
                has_begun: false, ..
            } => "wait_bgsave",
            Stage::Loads { .. } | Stage::Confirms { .. } => "send_bulk",
            Stage::Follows { .. } => "online",
            Stage::Done => "rdb_transmitted",
        }
    }
}

/// A connected replica, with its capabilities and its progress.
#[derive(Clone, Debug)]
pub struct Replica {
    /// Client number.
    pub id: ReplicaId,
    /// Connection.
    pub link: Link,
    /// Properties reported by REPLCONF.
    pub introduction: Introduction,
    /// Progress.
    pub stage: Stage,
    /// Last acknowledged offset; None before the first acknowledgement, as the snapshot may not be loaded.
    pub acknowledged: Option<ReplicationOffset>,
    /// Offset up to which its append-only file is durable, if it reports that.
    pub durable: Option<ReplicationOffset>,
    /// Time of its last message.
    pub received_at: SteadyMillis,
    /// Time since which it has exceeded the soft limit of the output buffer.
    pub(super) late_since: Option<SteadyMillis>,
}

impl Replica {
    /// Offset after which it needs the stream. None if it needs nothing.
    pub fn needs(&self) -> Option<ReplicationOffset> {
        match self.stage {
            Stage::Waits { .. } | Stage::Done => None,
            Stage::Loads { .. } if self.introduction.wants_snapshot_only => None,
            Stage::Loads { start, .. } => start,
            Stage::Confirms { start } => Some(start),
            Stage::Follows { next } => Some(next),
        }
    }

    /// True if it receives the stream.
    pub fn is_online(&self) -> bool {
        matches!(self.stage, Stage::Follows { .. })
    }

    /// Acknowledged offset for INFO and ROLE: 0 before the first acknowledgement.
    pub fn reported(&self) -> ReplicationOffset {
        self.acknowledged.unwrap_or_default()
    }

    /// Seconds since its last message.
    pub fn lag(&self, now: SteadyMillis) -> i64 {
        (now.0 - self.received_at.0).max(0) / 1000
    }

    /// Starts sending the stream from `next`.
    pub(super) fn follow(&mut self, next: ReplicationOffset, now: SteadyMillis) {
        self.stage = Stage::Follows { next };
        self.received_at = now;
    }
}
