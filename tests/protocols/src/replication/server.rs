//! A simulated server: its data, the state machines of the crate `replication`, and a minimum of the real server's code around
//! them.
//!
//! ```text
//!   clients ──> data ──> log ──keeper──┐
//!   link ──> units ──> data            ├──> history, backlog ──> sessions of replicas
//!               └──────────────────────┘
//! ```
//!
//! Invariants:
//! - A server whose position in a history matters to others has a backlog.
//! - For a primary, `logged` is the data at the offset of its history. For a replica, `data` is the result of the applied
//!   stream.

use std::collections::BTreeMap;

use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use replication::history::Former;
use replication::{Failover, History, Primary, ReplicationOffset};

use super::around::Around;
use super::chronicle::StreamPosition;
use super::data::{Data, Image};
use super::fault::Fault;
use super::feeding::{FullSync, Session};
use super::files::Files;
use super::following::Following;
use super::keeper::Keeper;
use crate::network::ConnId;

/// Contents of a server's disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Saved {
    pub(super) image: Image,
    pub(super) position: Option<StreamPosition>,
}

/// A simulated server with its data and its replication state.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) number: usize,
    pub(super) is_up: bool,
    /// Generation of the data. When it changes, acknowledged data may be lost.
    pub(super) life: u32,
    pub(super) data: Data,
    pub(super) history: History,
    pub(super) primary: Primary,
    /// Offset at which the backlog starts.
    pub(super) kept_since: ReplicationOffset,
    /// Offset at which the history got its current ID.
    pub(super) named_at: ReplicationOffset,
    pub(super) keeper: Keeper,
    pub(super) files: Files,
    pub(super) following: Option<Following>,
    pub(super) failover: Failover,
    /// True if the replica refused to take over.
    pub(super) is_refused: bool,
    pub(super) sessions: BTreeMap<ConnId, Session>,
    /// Sessions that will be closed.
    pub(super) dismissed: Vec<ConnId>,
    pub(super) sync: Option<FullSync>,
    /// Time at which the backlog was last needed.
    pub(super) needed: SteadyMillis,
    pub(super) next_ping: i64,
    pub(super) disk: Option<Saved>,
    /// Number of full resyncs of this server as a replica.
    pub(super) fulls: usize,
}

impl Server {
    pub(super) fn new(number: usize, around: &mut Around) -> Self {
        Server {
            number,
            is_up: true,
            life: 0,
            data: Data::default(),
            history: History::new(around.new_id()),
            primary: Primary::default(),
            kept_since: ReplicationOffset::default(),
            named_at: ReplicationOffset::default(),
            keeper: Keeper::default(),
            files: Files::new(around),
            following: None,
            failover: Failover::default(),
            is_refused: false,
            sessions: BTreeMap::new(),
            dismissed: Vec::new(),
            sync: None,
            needed: around.now,
            next_ping: 0,
            disk: None,
            fulls: 0,
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        let following = self.following.as_ref();
        following.is_some_and(Following::is_loading)
    }

    /// Position of the server's data, if other servers may rely on it.
    pub(super) fn position(&self) -> Option<StreamPosition> {
        self.primary.backlog()?;
        let offset = match &self.following {
            Some(following) => following.applied,
            None => self.history.offset(),
        };
        let id = self.history.id();
        Some(StreamPosition { id, offset })
    }

    /// Data at that position.
    pub(super) fn claimed(&self) -> &Data {
        match &self.following {
            Some(_) => &self.data,
            None => &self.keeper.logged,
        }
    }

    pub(super) fn check(&self, around: &mut Around) {
        if let Some(position) = self.position().filter(|_| self.is_up && !self.is_loading()) {
            around.claim(self.number, position, self.claimed());
        }
    }

    /// Opens a backlog at the current offset.
    pub(super) fn open_backlog(&mut self, around: &Around) {
        self.needed = around.now;
        let start = self.history.offset();
        self.primary.open_backlog(start, around.settings.backlog);
        self.primary.begin(around.now);
        self.kept_since = start;
    }

    /// Assigns a new ID, because the data belongs to no history that others know.
    pub(super) fn begin_anew(&mut self, around: &mut Around) {
        self.life += 1;
        if !around.is_broken(Fault::NameKeptUncounted) {
            let id = around.new_id();
            self.history.begin_anew(id);
        }
    }

    /// Records the start of a history under the current ID.
    pub(super) fn record_beginning(
        &mut self,
        parent: Option<Former>,
        data: Data,
        around: &mut Around,
    ) {
        let (id, offset) = (self.history.id(), self.history.offset());
        around
            .chronicle
            .begin(StreamPosition { id, offset }, parent, data);
    }

    /// REPLICAOF NO ONE. Returns true if it was possible.
    pub(super) fn promote(&mut self, around: &mut Around) -> bool {
        if !self.is_up || self.is_loading() || self.failover.is_under_way() {
            return false;
        }
        self.settle(around);
        let Some(following) = self.following.take() else {
            return false;
        };
        around.trace.say(|| format!("{} is promoted", self.number));
        following.leave(around);
        if !around.is_broken(Fault::NameKept) {
            let id = around.new_id();
            self.history.branch(id);
            self.named_at = self.history.offset();
            self.record_beginning(self.history.former(), self.data, around);
        }
        self.keeper = Keeper::new(self.data);
        if around.is_broken(Fault::SelectOmitted) {
            self.keeper.selected = Some(0);
        }
        self.renamed(around);
        self.needed = around.now;
        if !around.is_broken(Fault::StreamForgotten) {
            self.primary.begin(around.now);
        }
        true
    }

    /// REPLICAOF `target`. Returns true if it was possible.
    pub(super) fn follow(&mut self, target: usize, around: &mut Around) -> bool {
        let is_known = self
            .following
            .as_ref()
            .is_some_and(|it| it.target == target);
        let is_busy = self.is_loading() || self.failover.is_under_way();
        if !self.is_up || is_busy || is_known || target == self.number {
            return false;
        }
        self.turn_to(target, around);
        true
    }

    /// Starts replicating `target` without checks.
    pub(super) fn turn_to(&mut self, target: usize, around: &mut Around) {
        around
            .trace
            .say(|| format!("{} follows {target}", self.number));
        if let Some(following) = &mut self.following {
            return following.turn_to(target, around);
        }
        self.keep(usize::MAX, around);
        if self.primary.backlog().is_none() {
            self.begin_anew(around);
            self.open_backlog(around);
            self.record_beginning(None, self.data, around);
        }
        let db = DbIndex(self.keeper.selected.unwrap_or(0));
        self.following = Some(Following::new(target, db, self.history.offset()));
    }

    /// Dismisses the replicas, which learn the new ID when they reconnect.
    pub(super) fn renamed(&mut self, around: &mut Around) {
        if !around.is_broken(Fault::NewIdUnannounced) {
            self.dismiss_replicas(around);
        }
    }

    /// Stops the stream to all replicas. Their connections are closed later.
    pub(super) fn dismiss_replicas(&mut self, around: &Around) {
        if !around.is_broken(Fault::DismissedLate) {
            self.primary.dismiss_all();
        }
        self.dismissed.extend(self.sessions.keys());
        self.sync = None;
    }

    fn close_dismissed(&mut self, around: &mut Around) {
        for conn in std::mem::take(&mut self.dismissed) {
            self.drop_session(conn, around);
        }
    }

    pub(super) fn drop_session(&mut self, conn: ConnId, around: &mut Around) {
        self.session_closed(conn, around);
        around.network.close(conn.acceptor());
    }

    /// Crashes the process, which loses everything in memory.
    pub(super) fn crash(&mut self, around: &mut Around) {
        around.trace.say(|| format!("{} crashes", self.number));
        self.dismiss_replicas(around);
        self.close_dismissed(around);
        if let Some(following) = &mut self.following {
            following.disconnect(around);
        }
        self.is_up = false;
    }

    /// Restarts the process with the contents of its disk.
    pub(super) fn start(&mut self, around: &mut Around) {
        let fresh = Server::new(self.number, around);
        // The primary of a failover in progress is not stored in a file.
        let following = self.following.take();
        let following = following.filter(|_| !self.failover.is_under_way());
        let target = following.map(|following| following.target);
        let (disk, life, fulls) = (self.disk, self.life + 1, self.fulls);
        *self = Server {
            disk,
            life,
            fulls,
            ..fresh
        };
        let saved = disk.map(|saved| (saved.image, saved.position));
        let (image, position) = saved.unwrap_or_default();
        around.trace.say(|| {
            let position = position.map(|position| position.to_string());
            format!("{} starts from {position:?}", self.number)
        });
        self.data = image.data;
        self.keeper = Keeper::new(image.data);
        match (target, position) {
            (Some(_), Some(position)) => self.history.replace(position.id, position.offset),
            (None, Some(position)) if around.is_broken(Fault::NameOfFileKept) => {
                self.history.replace(position.id, position.offset);
            }
            (None, Some(position)) => {
                self.history.restore(position.id, position.offset);
                self.named_at = position.offset;
                self.record_beginning(self.history.former(), image.data, around);
            }
            (_, None) => self.record_beginning(None, image.data, around),
        }
        if target.is_some() || position.is_some() {
            self.open_backlog(around);
        }
        let db = image.selected(around);
        self.following = target.map(|target| Following::new(target, db, self.history.offset()));
    }

    /// SAVE.
    pub(super) fn save(&mut self, around: &mut Around) {
        if self.is_loading() {
            return;
        }
        self.settle(around);
        self.keep(usize::MAX, around);
        self.keeper.selected = None;
        let following = self.following.as_ref();
        let image = Image {
            data: self.data,
            db: following.map_or(0, |following| following.units.db().0),
        };
        let position = self.position();
        self.disk = Some(Saved { image, position });
        self.change_files(around);
    }

    /// Periodic tasks of a server.
    pub(super) fn cron(&mut self, around: &mut Around) {
        self.write_files();
        self.close_dismissed(around);
        self.tick_link(around);
        self.look_at_failover(around);
        if self.following.is_some() || !self.primary.replicas().is_empty() {
            self.needed = around.now;
        }
        self.look_after_replicas(around);
        self.look_for_full_sync(around);
        self.check_memory(around);
    }
}
