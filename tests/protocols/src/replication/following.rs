//! A simulated server as a replica: carries out the actions of its link.

use std::collections::VecDeque;

use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use replication::ReplicationOffset;
use replication::primary::LogStatus;
use replication::replica::{Action, Introduction, Known, Link, LinkState, Unit, Units};

use super::around::Around;
use super::chronicle::StreamPosition;
use super::data::{Data, Image, Write, command};
use super::failure::Failure;
use super::fault::Fault;
use super::handing_over::port;
use super::server::Server;
use crate::network::ConnId;

/// A unit of the stream that was submitted to the shards but not run yet.
#[derive(Debug)]
struct Submitted {
    writes: Vec<Write>,
    /// True if the primary requests an acknowledgement with it.
    asks: bool,
    /// Offset after the unit.
    end: ReplicationOffset,
}

/// A complete snapshot that is being loaded.
#[derive(Debug)]
struct Load {
    bytes: Vec<u8>,
    known: Known,
    until: SteadyMillis,
}

/// Link and progress of a simulated replica.
#[derive(Debug)]
pub(super) struct Following {
    pub(super) target: usize,
    pub(super) link: Link,
    pub(super) units: Units,
    /// Offset up to which the stream is applied.
    pub(super) applied: ReplicationOffset,
    under_way: VecDeque<Submitted>,
    pub(super) is_dialing: bool,
    conn: Option<ConnId>,
    /// Position of the data when the connection was opened.
    asked: Option<StreamPosition>,
    arriving: Vec<u8>,
    loading: Option<Load>,
}

impl Following {
    /// A replica of `target` with data at offset `applied`, where database `db` is selected.
    pub(super) fn new(target: usize, db: DbIndex, applied: ReplicationOffset) -> Self {
        Following {
            target,
            link: Link::new(),
            units: Units::new(db),
            applied,
            under_way: VecDeque::new(),
            is_dialing: false,
            conn: None,
            asked: None,
            arriving: Vec::new(),
            loading: None,
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.link.state() == LinkState::Connected
    }

    /// True if all received data is applied.
    pub(super) fn is_settled(&self) -> bool {
        self.under_way.is_empty() && self.units.waiting() == 0
    }

    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.conn == Some(conn)
    }

    pub(super) fn disconnect(&mut self, around: &mut Around) {
        self.is_dialing = false;
        if let Some(conn) = self.conn.take() {
            around.network.close(conn.opener());
        }
    }

    /// Ends the replication.
    pub(super) fn leave(mut self, around: &mut Around) {
        self.disconnect(around);
    }

    /// Switches to another primary.
    pub(super) fn turn_to(&mut self, target: usize, around: &mut Around) {
        self.disconnect(around);
        self.target = target;
        self.link = Link::new();
        self.units.forget_rest();
    }
}

impl Server {
    /// Passes an event to the link and carries out the resulting actions.
    fn at_link(
        &mut self,
        around: &mut Around,
        event: impl FnOnce(&mut Link, SteadyMillis, &mut Vec<Action>),
    ) {
        let mut actions = Vec::new();
        if let Some(following) = &mut self.following {
            event(&mut following.link, around.now, &mut actions);
        }
        for action in actions {
            self.act(action, around);
        }
    }

    pub(super) fn tick_link(&mut self, around: &mut Around) {
        let timeout = around.settings.timeout;
        self.at_link(around, |link, now, out| link.tick(now, timeout, out));
        self.end_load(around);
    }

    /// Handles the result of connecting.
    pub(super) fn dialed(&mut self, conn: Option<ConnId>, around: &mut Around) {
        let position = self.known(around);
        let Some(following) = &mut self.following else {
            return;
        };
        following.is_dialing = false;
        following.conn = conn;
        let (id, offset) = (self.history.id(), self.history.offset());
        following.asked = Some(StreamPosition { id, offset });
        match conn {
            Some(conn) => {
                around.lives.insert(conn, self.life);
                let introduction = Introduction {
                    port: port(self.number),
                    hands_over: self.failover.is_under_way(),
                    ..Introduction::default()
                };
                self.at_link(around, |link, now, out| {
                    link.connected(now, introduction, position, out);
                });
            }
            None => self.at_link(around, |link, now, out| link.failed(now, "refused", out)),
        }
    }

    /// History and offset from which the primary is to continue.
    fn known(&self, around: &Around) -> Option<Known> {
        let (id, mut offset) = (self.history.id(), self.history.offset());
        if around.is_broken(Fault::ByteSkipped) {
            offset += 1;
        }
        let is_reported = !around.is_broken(Fault::PositionUnreported);
        is_reported.then_some(Known { id, offset })
    }

    pub(super) fn link_receives(&mut self, bytes: &[u8], around: &mut Around) {
        self.at_link(around, |link, now, out| link.receive(now, bytes, out));
        if self.is_refused {
            self.abort_failover(around);
        }
    }

    pub(super) fn link_closed(&mut self, around: &mut Around) {
        around
            .trace
            .say(|| format!("{} lost its link", self.number));
        if let Some(following) = &mut self.following {
            following.disconnect(around);
        }
        self.at_link(around, Link::closed);
        if let Some(following) = &mut self.following
            && around.is_broken(Fault::AsksWhileLoading)
        {
            following.link = Link::new();
        }
        self.forget_rest(around);
    }

    /// Discards an incomplete unit, which is sent again over the next connection.
    fn forget_rest(&mut self, around: &mut Around) {
        let Some(following) = &mut self.following else {
            return;
        };
        if around.is_broken(Fault::RestCounted) {
            let rest = following.units.waiting();
            self.history.advance(rest);
        }
        if !around.is_broken(Fault::RestKept) {
            following.units.forget_rest();
        }
    }

    /// Checks that the primary's answer refers to the current data.
    fn check_answer(&self, around: &mut Around) {
        let (id, offset) = (self.history.id(), self.history.offset());
        let here = Some(StreamPosition { id, offset });
        if self.following.as_ref().is_some_and(|it| it.asked != here) {
            let what = format!("{} has other data than it asked for", self.number);
            around.fail(Failure::WrongResync(what));
        }
    }

    fn act(&mut self, action: Action, around: &mut Around) {
        if matches!(action, Action::Begin { .. } | Action::Resume(_)) {
            self.check_answer(around);
        }
        let number = self.number;
        let Some(following) = &mut self.following else {
            return;
        };
        match action {
            Action::Connect => following.is_dialing = true,
            Action::Send(bytes) => self.send_to_primary(&bytes, around),
            Action::Disconnect => {
                following.disconnect(around);
                self.forget_rest(around);
            }
            Action::Begin { .. } | Action::GiveUp => following.arriving.clear(),
            Action::Store(bytes) => following.arriving.extend(bytes),
            Action::Load(known) => self.begin_load(known, around),
            Action::Resume(id) => {
                around.trace.say(|| format!("{number} goes on"));
                self.forget_rest(around);
                let before = self.history.id();
                if let Some(id) = id {
                    self.history.renamed(id);
                }
                if self.history.id() != before {
                    self.named_at = self.history.offset();
                    self.renamed(around);
                }
            }
            Action::Apply(bytes) => self.submit(&bytes, around),
            Action::Acknowledge => self.acknowledge(around),
            Action::Note(_) | Action::Check(_) | Action::Welcomed(_) | Action::Replace(_) => {}
            Action::Warn(line) => around.trace.say(|| format!("{number}: {line}")),
            Action::TookOver(takes) => self.end_failover(takes, around),
        }
    }

    fn send_to_primary(&mut self, bytes: &[u8], around: &mut Around) {
        let following = self.following.as_ref();
        if let Some(conn) = following.and_then(|following| following.conn) {
            around.network.send(conn.opener(), bytes);
        }
    }

    fn acknowledge(&mut self, around: &mut Around) {
        // Before the connection is established the offset could refer to another history.
        let following = self.following.as_ref();
        let Some(following) = following.filter(|it| it.is_connected()) else {
            return;
        };
        let offset = match around.is_broken(Fault::AcknowledgedUnapplied) {
            true => self.history.offset(),
            false => following.applied,
        };
        let words = command(&["REPLCONF", "ACK", &offset.to_string()]);
        self.send_to_primary(&words, around);
    }

    /// Submits complete units to the shards, and passes their bytes on to this replica's own replicas.
    fn submit(&mut self, bytes: &[u8], around: &mut Around) {
        let id = self.history.id();
        let Some(following) = &mut self.following else {
            return;
        };
        following.units.put(bytes);
        loop {
            let next = following.units.take_next();
            let next = next.map_err(|_| Failure::BadStream("what came is no command".into()));
            let Some(Some((unit, raw))) = around.note(next) else {
                return;
            };
            let offset = self.history.offset();
            let agreed = around.chronicle.compare(StreamPosition { id, offset }, raw);
            around.note(agreed);
            let (writes, asks) = match unit {
                Unit::Command(db, words) => (vec![Write::parse(db.0, &words)], false),
                Unit::Exec(queue) => {
                    let parse = |queued: &replication::replica::Queued| {
                        Write::parse(queued.db.0, &queued.words.as_args())
                    };
                    (queue.iter().map(parse).collect(), false)
                }
                Unit::Asked | Unit::Notice(_) => (Vec::new(), true),
                Unit::Nothing => (Vec::new(), false),
            };
            let writes = writes.into_iter();
            let writes: Vec<Write> = writes.filter_map(|write| around.note(write)).collect();
            let end = offset + raw.len();
            following
                .under_way
                .push_back(Submitted { writes, asks, end });
            self.history.advance(raw.len());
            self.primary.push(raw, LogStatus::Unlogged);
        }
    }

    /// Runs up to `most` submitted units.
    pub(super) fn apply(&mut self, most: usize, around: &mut Around) {
        for _ in 0..most {
            let Some(following) = &mut self.following else {
                return;
            };
            let Some(unit) = following.under_way.pop_front() else {
                return;
            };
            unit.writes.iter().for_each(|write| self.data.apply(write));
            following.applied = unit.end;
            if unit.asks {
                self.acknowledge(around);
            }
        }
    }

    /// Runs all submitted units.
    pub(super) fn settle(&mut self, around: &mut Around) {
        self.apply(usize::MAX, around);
    }

    fn begin_load(&mut self, known: Known, around: &mut Around) {
        self.settle(around);
        if !around.is_broken(Fault::ReplicasKept) {
            self.dismiss_replicas(around);
        }
        let until = around.some_time_on();
        if let Some(following) = &mut self.following {
            if following.is_loading() {
                let what = format!("{} loads two snapshots at once", self.number);
                around.fail(Failure::Diverged(what));
            }
            let bytes = std::mem::take(&mut following.arriving);
            following.loading = Some(Load {
                bytes,
                known,
                until,
            });
        }
    }

    /// Completes a load whose time is over.
    fn end_load(&mut self, around: &mut Around) {
        let Some(following) = &mut self.following else {
            return;
        };
        let is_over = |load: &mut Load| around.now >= load.until;
        let Some(load) = following.loading.take_if(is_over) else {
            return;
        };
        let image = Image::parse(&load.bytes);
        let known = load.known;
        match image {
            Some(image) => {
                following.units = Units::new(image.selected(around));
                self.replace_data(image.data, known, around);
            }
            None => around.fail(Failure::BadStream("the snapshot is damaged".into())),
        }
        self.at_link(around, |link, now, out| {
            link.loaded(now, image.is_some(), out);
        });
    }

    fn replace_data(&mut self, data: Data, known: Known, around: &mut Around) {
        self.data = data;
        self.life += 1;
        self.history.replace(known.id, known.offset);
        if let Some(following) = &mut self.following {
            following.applied = known.offset;
            if let Some(conn) = following.conn {
                around.lives.insert(conn, self.life);
            }
        }
        if !around.is_broken(Fault::ReplicasKept) {
            self.open_backlog(around);
        }
        around.figures.full += 1;
        self.fulls += 1;
    }
}
