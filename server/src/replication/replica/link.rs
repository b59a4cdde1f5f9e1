//! Link of a replica to its primary, on core 0: the socket and the timers for the state machine [`Link`].

mod on_core;

use super::apply::Applying;
use super::store::Store;
use crate::config::topic::replication::Primary;
use crate::log::recorded::Refusal;
use crate::peers::links::PeerId;
use crate::sessions::Connection;
use engine::time::SteadyMillis;
use persistence::snapshot::LoadFault;
use replication::members::{MemberId, Welcome};
use replication::replica::{Known, Link, LinkState};
use runtime::net::ConnId;

/// Bytes of the stream that may wait to be applied before core 0 stops reading from the primary.
const MOST_WAITING: usize = 8 << 20;

/// The link to the primary, and the progress of applying its stream.
pub(crate) struct Followed {
    pub(super) primary: Primary,
    pub(super) link: Link,
    pub(super) applying: Applying,
    /// True if the data belongs to a known history, so that a primary may continue it by a partial resync.
    pub(super) is_resumable: bool,
    /// True if the primary's history does not contain the data, since it requires a full resync that is not complete. The
    /// offset then says nothing about how new the data is.
    pub(super) is_unrelated: bool,
    pub(super) store: Option<Store>,
    /// History and offset of a snapshot that was received completely and is being stored or loaded.
    pub(super) arriving: Option<Known>,
    /// Number of the attempt to follow. Results for another number, such as loaded snapshots, are obsolete.
    pub(super) attempt: u64,
    /// Number of this member after a full resync on this connection.
    spare: MemberId,
    /// Answer of the primary to this member on this connection.
    welcome: Option<Welcome>,
    /// The connection that is being opened or used.
    peer: Option<PeerId>,
    /// Set while the connection is established.
    conn: Option<ConnId>,
    /// Description of the connection for CLIENT LIST.
    pub(super) client: Option<Box<Connection>>,
    is_paused: bool,
    /// True if nothing could be applied in the last tick, for example because the disk is too slow.
    is_held: bool,
    /// Number of snapshots about to be cut. Nothing is applied while there are any.
    holds: usize,
    was_joined: bool,
    lost: Option<SteadyMillis>,
    reported: Option<(SteadyMillis, LinkState)>,
}

impl Followed {
    /// A link that is not connected yet. `applying` continues where an earlier link ended.
    pub(super) fn new(primary: Primary, applying: Applying, is_resumable: bool) -> Self {
        Followed {
            primary,
            link: Link::new(),
            applying,
            is_resumable,
            is_unrelated: false,
            store: None,
            arriving: None,
            attempt: 0,
            spare: MemberId::default(),
            welcome: None,
            peer: None,
            conn: None,
            client: None,
            is_paused: false,
            is_held: false,
            holds: 0,
            was_joined: false,
            lost: None,
            reported: None,
        }
    }

    /// Makes this replica unfit for promotion, and delays the next full resync, if `fault` is one of the snapshot's content.
    pub(super) fn note_load_fault(&mut self, fault: &LoadFault) {
        let Some(refusal) = Refusal::of_snapshot(fault) else {
            return;
        };
        let (reason, seconds) = (refusal.reason(), self.link.refuse_snapshot());
        tracing::warn!(
            "Replication has stopped at a snapshot that this server can't load ({reason}). This replica lacks writes and won't \
             be promoted. It requests a full resync in {seconds} seconds"
        );
        self.applying.refusal = Some(refusal);
    }

    /// True if core 0 must not read from the primary at present.
    fn is_choked(&self) -> bool {
        let store = self.store.as_ref();
        let (is_storing, most) = match self.is_paused {
            false => (store.is_some_and(Store::is_full), MOST_WAITING),
            true => (store.is_some_and(|it| !it.has_room()), MOST_WAITING / 2),
        };
        let is_loading = self.arriving.is_some() && self.store.is_none();
        // Bytes that wait though nothing holds them up are the start of a large unit, which needs the rest to run.
        let is_held_up = self.is_held || self.applying.is_full();
        is_storing || is_loading || is_held_up && self.applying.waiting_bytes() > most
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_waiting(bytes: usize) -> Followed {
        let primary = Primary {
            host: "a".into(),
            port: 1,
        };
        let mut applying = Applying::default();
        applying.put(&vec![b'x'; bytes]);
        Followed::new(primary, applying, false)
    }

    /// If an incomplete unit stopped the stream, a unit larger than the limit would never be complete.
    #[test]
    fn only_what_is_held_up_stops_the_stream() {
        let mut followed = with_waiting(MOST_WAITING + 1);
        assert!(!followed.is_choked());
        followed.is_held = true;
        assert!(followed.is_choked());
        (followed.is_paused, followed.is_held) = (true, false);
        assert!(!followed.is_choked());
    }

    #[test]
    fn the_stream_goes_on_when_half_of_what_may_wait_is_left() {
        let [mut more, mut half] = [1, 0].map(|more| with_waiting(MOST_WAITING / 2 + more));
        for followed in [&mut more, &mut half] {
            followed.is_held = true;
            assert!(!followed.is_choked());
            followed.is_paused = true;
        }
        assert!(more.is_choked() && !half.is_choked());
    }
}
