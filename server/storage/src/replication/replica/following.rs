//! State of the link to the primary, which all cores share.

use crate::log::recorded::Refusal;
use config::Settings;
use config::topic::replication::Primary;
use engine::time::SteadyMillis;
use engine::value::json::Source;
use parking_lot::{Mutex, MutexGuard};
use replication::position::Position;
use replication::replica::LinkState;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// Role of this server, for the check of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ReplicationRole {
    /// Primary.
    Primary,
    /// Replica without a working link to its primary.
    Disconnected,
    /// Replica that receives the stream of its primary.
    Connected,
}

/// The role of this server and the state of its link, for all cores.
#[derive(Debug)]
pub struct Following {
    /// Id of this server in its cluster, which it reports to its primary.
    pub node_id: Mutex<Option<Vec<u8>>>,
    role: AtomicU8,
    report: Mutex<Option<Report>>,
    /// Value of the parameter `replica-read-only`.
    is_read_only: AtomicBool,
    /// Position of the data loaded at the start, until core 0 takes it.
    restored: Mutex<Option<Position>>,
    /// True until the data on disk is loaded at the start.
    is_starting: AtomicBool,
    /// Number of the detected source of the stream's JSON writes. It outlasts a promotion, as
    /// replicas may still lack writes of the former primary.
    json_source: AtomicU8,
}

impl Default for Following {
    fn default() -> Self {
        Following {
            node_id: Mutex::default(),
            role: AtomicU8::new(ReplicationRole::Primary as u8),
            report: Mutex::default(),
            is_read_only: AtomicBool::new(true),
            restored: Mutex::default(),
            is_starting: AtomicBool::new(false),
            json_source: AtomicU8::new(Source::Darter as u8),
        }
    }
}

/// State of the link for INFO and ROLE.
#[derive(Clone, Debug)]
pub struct Report {
    /// Address of the primary.
    pub primary: Primary,
    /// State of the link.
    pub state: LinkState,
    /// Time at which the last data arrived from the primary, or at which the last attempt to connect began.
    pub received_at: SteadyMillis,
    /// Time at which the last data arrived from the primary, on any connection. None if it has never answered.
    pub heard_at: Option<SteadyMillis>,
    /// Time since which the stream has not arrived. None while it arrives.
    pub lost: Option<SteadyMillis>,
    /// Progress of the snapshot that is being received: bytes received, and its size if known.
    pub arriving: Option<(u64, Option<u64>)>,
    /// True if the stream of this primary was ever received.
    pub was_joined: bool,
    /// With `replicas-before-reply`: true while the stream arrives, but the list that gives this server its vote has not.
    pub awaits_listing: bool,
    /// True if the offset is not one of the primary's history: a full resync is required, and not complete.
    pub is_unrelated: bool,
    /// The command or snapshot of the primary whose effect the data lacks. Such a replica must not be promoted.
    pub refusal: Option<Refusal>,
    /// Bytes of the stream that have arrived, but are not applied yet.
    pub unapplied: u64,
}

impl Report {
    /// The state that clients see. They take a link that is up as the sign that the next server may stop, so the handshake of a
    /// member lasts until it can vote for a new primary.
    pub fn shown_state(&self) -> LinkState {
        match self.awaits_listing {
            true => LinkState::Handshake,
            false => self.state,
        }
    }

    /// A report for a primary that is followed from `now` on.
    pub fn begun(primary: Primary, now: SteadyMillis) -> Report {
        Report {
            primary,
            state: LinkState::Connect,
            received_at: now,
            heard_at: None,
            lost: None,
            arriving: None,
            was_joined: false,
            awaits_listing: false,
            is_unrelated: false,
            refusal: None,
            unapplied: 0,
        }
    }
}

impl Following {
    /// Role of this server.
    #[inline]
    pub fn role(&self) -> ReplicationRole {
        match self.role.load(Ordering::Relaxed) {
            0 => ReplicationRole::Primary,
            1 => ReplicationRole::Disconnected,
            _ => ReplicationRole::Connected,
        }
    }

    /// True if this server is a replica.
    #[inline]
    pub fn is_replica(&self) -> bool {
        self.role() != ReplicationRole::Primary
    }

    /// True if clients and scripts must not write.
    #[inline]
    pub fn refuses_writes(&self) -> bool {
        self.is_replica() && self.is_read_only.load(Ordering::Relaxed)
    }

    /// The implementation whose meaning the JSON writes in the replication stream have.
    #[inline]
    pub fn json_source(&self, settings: &Settings) -> Source {
        let detected = Source::ALL[usize::from(self.json_source.load(Ordering::Relaxed))];
        settings.replication.json_source.or(detected)
    }

    /// True unless the primary's RDB or INFO has shown another product.
    pub fn follows_darter(&self) -> bool {
        self.json_source.load(Ordering::Relaxed) == Source::Darter as u8
    }

    /// Records the source that the primary's RDB or INFO has shown.
    pub fn set_json_source(&self, source: Source) {
        self.json_source.store(source as u8, Ordering::Relaxed);
    }

    /// Sets the value of `replica-read-only`.
    pub fn set_read_only(&self, is_read_only: bool) {
        self.is_read_only.store(is_read_only, Ordering::Relaxed);
    }

    /// Delays connecting to the primary until the data on disk is loaded. Otherwise its snapshot could arrive during that load.
    pub fn set_starting(&self, is_starting: bool) {
        self.is_starting.store(is_starting, Ordering::Release);
    }

    /// True until the data on disk is loaded at the start.
    #[inline]
    pub fn is_starting(&self) -> bool {
        self.is_starting.load(Ordering::Acquire)
    }

    /// Records the position of the data that a replica has loaded at its start.
    pub fn restore(&self, position: Position) {
        *self.restored.lock() = Some(position);
    }

    /// Returns the position from [`Following::restore`], once.
    pub fn take_restored(&self) -> Option<Position> {
        self.restored.lock().take()
    }

    /// State of the link for INFO and ROLE; None on a primary.
    pub fn report(&self) -> Option<Report> {
        self.lock().clone()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Option<Report>> {
        self.report.lock()
    }

    /// Sets the role and the state of the link.
    pub fn set(&self, role: ReplicationRole, report: Option<Report>) {
        *self.lock() = report;
        self.role.store(role as u8, Ordering::Relaxed);
    }
}
