//! Methods of [`ServerCore`] for `link.rs`, which has the state and its invariants.

use super::Followed;
use crate::aof::state::Phase;
use crate::cluster::source::check_source;
use crate::core::ServerCore;
use crate::core::output::Output;
use crate::core::waiting::Waiting;
use crate::peers::links::{Ends, Owner, PeerEvent, PeerId, Route};
use crate::replication::position::Position;
use crate::replication::replica::durable::{Durable, Need, SyncWait};
use crate::replication::replica::following::{ReplicationRole, Report};
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use engine::order::ShardId;
use replication::ReplicationOffset;
use replication::members::{Hello, Refusal};
use replication::primary::LogStatus;
use replication::replica::{Action, Introduction, Known, LinkState};
use std::time::Duration;

impl ServerCore {
    /// Advances the link to the primary: timers, reconnecting, applying the stream. Called at the end of each tick of core 0.
    pub(crate) fn follow_on(&mut self) {
        let Some(mut followed) = self.replication.followed.take() else {
            return;
        };
        let mut actions = Vec::new();
        let timeout = i64::from(self.settings.replication.timeout) * 1000;
        let is_loading =
            self.process.loading.is_under_way() && followed.link.state() == LinkState::Connect;
        let is_starting = is_loading || self.process.replication.following.is_starting();
        if followed.is_paused {
            followed.link.noise(self.steady);
        }
        if !is_starting {
            self.take_restored(&mut followed);
            followed.link.tick(self.steady, timeout, &mut actions);
        }
        self.carry_out(&mut followed, actions);
        followed.is_held = self.outgoing.is_flush_blocked
            || self.awaits_any_mark()
            || followed.holds > 0
            || self.sessions.pause.what(self.steady).is_some()
            || self.process.append_only.pressure.is_full();
        if !followed.is_held && followed.link.state() == LinkState::Connected {
            self.apply_what_came(&mut followed);
        }
        if followed.link.state() == LinkState::Connected {
            match followed.applying.refusal.is_some() {
                true => self.halt(&mut followed),
                false => self.track_durable(&mut followed),
            }
        }
        self.pace(&mut followed);
        self.report(&mut followed);
        self.replication.followed = Some(followed);
    }

    fn apply_what_came(&mut self, followed: &mut Followed) {
        if let Err(why) = self.apply_units(&mut followed.applying) {
            let mut actions = Vec::new();
            followed.link.part(self.steady, &why, &mut actions);
            self.carry_out(followed, actions);
        }
    }

    /// Ends the connection because of a command that can't run here.
    fn halt(&mut self, followed: &mut Followed) {
        let mut actions = Vec::new();
        followed.link.halt(self.steady, &mut actions);
        self.carry_out(followed, actions);
        // Sentinels and the cluster must learn of it in this tick.
        followed.reported = None;
    }

    /// Follows the progress of the stream in the append-only file, and sets the next mark if one is needed.
    fn track_durable(&mut self, followed: &mut Followed) {
        let (applying, state) = (&mut followed.applying, &self.process.append_only);
        if applying.durable.is_idle() {
            return;
        }
        if state.phase() != Phase::On {
            applying.durable = Durable::default();
            return;
        }
        if applying.durable.advance(state.progress.reach().safe) {
            applying.tell();
        }
        let need = match applying.has_submitted_all() {
            true => applying.durable.take_need(),
            false => Need::None,
        };
        if need == Need::None {
            return;
        }
        let wait = (need == Need::Requested).then(|| SyncWait::begin(&self.process));
        let offset = self.process.replication.history().offset() + applying.sent_bytes();
        let (attempt, core_zero) = (followed.attempt, std::iter::once(ShardId(0)));
        let place = |core: &mut ServerCore| core.announce_log_end();
        self.ask(
            core_zero,
            Waiting::NoReply,
            place,
            move |core, _, mut places| {
                core.with_followed(attempt, |_, followed| {
                    if let Some(below) = places.pop() {
                        followed.applying.durable.mark(offset, below, wait);
                    }
                });
            },
        );
    }

    /// Takes over the position of the data loaded at the start, from which the link can request a partial resync.
    fn take_restored(&mut self, followed: &mut Followed) {
        let state = &self.process.replication;
        if let Some(Position { id, offset, db }) = state.following.take_restored() {
            state.history().replace(id, offset);
            followed.applying.select(db);
            followed.is_resumable = true;
            self.keep_stream_from(offset);
        }
    }

    /// Stops applying the stream until [`ServerCore::resume_stream`]. Passes `then` the position after all submitted units:
    /// locks that are requested now are granted at exactly that position.
    pub(crate) fn pause_stream(
        &mut self,
        then: impl FnOnce(&mut ServerCore, Option<Position>) + 'static,
    ) {
        let core_zero = std::iter::once(ShardId(0));
        let hold = |core: &mut ServerCore| core.hold_here();
        self.ask(
            core_zero,
            Waiting::NoReply,
            hold,
            |core, _, mut positions| {
                then(core, positions.pop().flatten());
            },
        );
    }

    fn hold_here(&mut self) -> Option<Position> {
        let followed = self.replication.followed.as_mut()?;
        followed.holds += 1;
        let history = self.process.replication.history();
        Some(Position {
            id: history.id(),
            offset: history.offset() + followed.applying.sent_bytes(),
            db: followed.applying.db(),
        })
    }

    /// Applies the stream again after the snapshot was cut.
    pub(crate) fn resume_stream(&mut self) {
        let core_zero = std::iter::once(ShardId(0));
        let go = |core: &mut ServerCore| {
            if let Some(followed) = &mut core.replication.followed {
                followed.holds = followed.holds.saturating_sub(1);
            }
        };
        self.tell(core_zero, go);
    }

    /// Adds the units submitted in this tick to the replication offset, after the flush of its messages. Sends an
    /// acknowledgement if one is due.
    pub(crate) fn note_applied(&mut self) {
        let Some(followed) = &mut self.replication.followed else {
            return;
        };
        let (sent, tells) = followed.applying.take_sent();
        // No acknowledgement during a sync: the primary would take the offset for one of its own history.
        let is_joined = followed.link.state() == LinkState::Connected;
        let conn = followed.conn.filter(|_| is_joined);
        let durable = followed.applying.durable.offset();
        self.advance_history(&sent);
        if tells && let Some(conn) = conn {
            let offset = self.process.replication.history().offset();
            self.act(Output::Send(conn, acknowledgement(offset, durable)));
        }
    }

    fn advance_history(&mut self, sent: &[u8]) {
        let state = &self.process.replication;
        let has_backlog = state.primary().backlog().is_some();
        if has_backlog {
            self.feed(sent, LogStatus::Unlogged);
        } else {
            state.history().advance(sent.len());
        }
    }

    /// Stops or resumes reading from the primary (back-pressure).
    fn pace(&mut self, followed: &mut Followed) {
        let Some(conn) = followed.conn else { return };
        let is_choked = followed.is_choked();
        if is_choked != followed.is_paused {
            followed.is_paused = is_choked;
            self.act(match is_choked {
                true => Output::PauseReceive(conn),
                false => Output::ResumeReceive(conn),
            });
        }
    }

    /// Publishes the state of the link to all cores.
    fn report(&mut self, followed: &mut Followed) {
        let state = followed.link.state();
        if followed.reported == Some((self.steady, state)) {
            return;
        }
        let is_joined = state == LinkState::Connected;
        if is_joined {
            (followed.was_joined, followed.lost) = (true, None);
        } else {
            followed.lost.get_or_insert(self.steady);
        }
        followed.reported = Some((self.steady, state));
        let report = Report {
            primary: followed.primary.clone(),
            state,
            heard: followed.link.heard(),
            lost: followed.lost,
            arriving: followed.link.arriving(),
            was_joined: followed.was_joined,
            is_unrelated: followed.is_unrelated,
            refusal: followed.applying.refusal.clone(),
            unapplied: followed.applying.waiting_bytes() as u64,
        };
        let role = match is_joined {
            true => ReplicationRole::Connected,
            false => ReplicationRole::Disconnected,
        };
        self.process.replication.following.set(role, Some(report));
    }

    /// Carries out the actions that the state machine of the link returned.
    pub(in crate::replication::replica) fn carry_out(
        &mut self,
        followed: &mut Followed,
        actions: Vec<Action>,
    ) {
        for action in actions {
            match action {
                Action::Connect => self.connect(followed),
                Action::Send(bytes) => {
                    if let Some(conn) = followed.conn {
                        self.act(Output::Send(conn, bytes));
                    }
                }
                Action::Disconnect => self.disconnect(followed),
                Action::Welcomed(welcome) => match self.join(welcome.as_ref()) {
                    Ok(()) => {
                        (followed.welcome, followed.applying.is_member) =
                            (welcome, welcome.is_some());
                    }
                    Err(refusal) => return self.refuse_primary(followed, refusal),
                },
                Action::Replace(Known { id, .. }) if self.is_stranger(followed, id) => {
                    let why =
                        "The MASTER is not followed: a server outside of the group has its address";
                    return self.part_from_primary(followed, why);
                }
                Action::Replace(Known { offset, .. }) => {
                    match self.accept_copy(followed.welcome.as_ref(), offset, followed.spare) {
                        Ok(()) => followed.is_unrelated = true,
                        Err(refusal) => return self.refuse_primary(followed, refusal),
                    }
                }
                Action::Check(answers) => {
                    if let Err(why) = check_source(self, followed.attempt, answers) {
                        let why = format!("The MASTER is not followed: {why}");
                        return self.part_from_primary(followed, &why);
                    }
                }
                Action::Begin { known, size } => self.begin_store(followed, known, size),
                Action::Store(bytes) => {
                    if let Some(store) = &followed.store {
                        store.put(bytes);
                    }
                }
                Action::Load(known) => {
                    followed.arriving = Some(known);
                    if let Some(store) = followed.store.take() {
                        store.end();
                    }
                }
                Action::GiveUp => followed.store = None,
                Action::Resume(id) => self.resume(followed, id),
                Action::Apply(bytes) => followed.applying.put(&bytes),
                Action::Acknowledge => {
                    followed.applying.tell();
                    followed.applying.durable.refresh();
                }
                Action::TookOver(takes) => self.end_failover(takes),
                Action::Note(line) => tracing::info!("{line}"),
                Action::Warn(line) => tracing::warn!("{line}"),
            }
        }
    }

    /// True if the history `id` comes from a stranger at the address of the primary.
    fn is_stranger(&self, followed: &Followed, id: replication::ReplicationId) -> bool {
        let state = &self.process.replication;
        let own = state.history().id();
        state
            .guard
            .is_foreign(followed.was_joined.then_some(own), id)
    }

    fn refuse_primary(&mut self, followed: &mut Followed, refusal: Refusal) {
        self.part_from_primary(followed, &format!("The MASTER is not followed: {refusal}"));
    }

    fn resume(&mut self, followed: &mut Followed, id: Option<replication::ReplicationId>) {
        self.continue_as_member(followed.welcome.as_ref());
        followed.applying.tell();
        followed.is_unrelated = false;
        let state = &self.process.replication;
        let mut history = state.history();
        let is_renamed = id.is_some_and(|id| id != history.id());
        if let Some(id) = id {
            history.renamed(id);
        }
        let offset = history.offset();
        drop(history);
        if state.primary().backlog().is_none() {
            self.keep_stream_from(offset);
        }
        if is_renamed {
            // The replicas reconnect, and get the new replication ID with a partial resync.
            self.dismiss_replicas();
        }
    }

    /// Starts a backlog at `offset` for replicas of this replica.
    pub(in crate::replication::replica) fn keep_stream_from(&mut self, offset: ReplicationOffset) {
        let state = &self.process.replication;
        let mut primary = state.primary();
        primary.open_backlog(offset, self.settings.replication.backlog_size);
        state.note(&primary);
    }

    /// Replaces the history after a snapshot was loaded. `known` is its history and offset; None starts a history under a new
    /// ID.
    pub(in crate::replication::replica) fn replace_history(&mut self, known: Option<Known>) {
        // No replica may continue from the old stream under the new replication ID.
        let state = &self.process.replication;
        let mut primary = state.primary();
        let links = primary.dismiss_all();
        primary.drop_backlog();
        state.note(&primary);
        let mut history = state.history();
        match known {
            Some(known) => history.replace(known.id, known.offset),
            None => history.begin_anew(state.new_id()),
        }
        let offset = history.offset();
        drop((history, primary));
        // A primary starts its backlog only with the snapshot for its first replica.
        if state.following.is_replica() {
            self.keep_stream_from(offset);
        }
        self.close_replicas(links);
    }

    /// Closes the connections of all replicas of this server, so that they request a resync. They get no more of the old
    /// stream.
    pub(in crate::replication) fn dismiss_replicas(&mut self) {
        let links = self.process.replication.primary().dismiss_all();
        self.close_replicas(links);
    }

    fn close_replicas(&mut self, links: Vec<replication::primary::Link>) {
        for link in links {
            self.at_replica(link, |core, conn| core.kill(conn));
        }
    }

    fn connect(&mut self, followed: &mut Followed) {
        followed.attempt = self.process.replication.next_attempt();
        let primary = &followed.primary;
        let host = String::from_utf8_lossy(primary.host.as_bytes()).into_owned();
        tracing::info!("Connecting to MASTER {host}:{}", primary.port);
        tracing::info!("MASTER <-> REPLICA sync started");
        let source = self.settings.network.bind_source_addr.as_ref();
        let source = source.map(|source| source.to_string().parse());
        let Ok(source) = source.transpose() else {
            let mut actions = Vec::new();
            let why = "bind-source-addr is no address";
            followed.link.failed(self.steady, why, &mut actions);
            return self.carry_out(followed, actions);
        };
        let route = Route {
            host,
            port: primary.port,
            source,
            patience: Duration::from_secs(u64::from(self.settings.replication.timeout)),
        };
        followed.peer = Some(self.connect_to(Owner::Replica, route));
    }

    /// Handles an event of the connection to the primary.
    pub(crate) fn primary_event(&mut self, peer: PeerId, event: PeerEvent<'_>) {
        let Some(mut followed) = self.replication.followed.take() else {
            return self.hang_up(peer);
        };
        debug_assert_eq!(followed.peer, Some(peer), "former connections are ended");
        let mut actions = Vec::new();
        match event {
            PeerEvent::Opened { .. } => {}
            PeerEvent::Connected(ends) => self.greet_primary(&mut followed, ends, &mut actions),
            PeerEvent::Received(bytes) => {
                self.statistics.counts.primary_bytes_received += bytes.len() as u64;
                if let Some(client) = &mut followed.client {
                    client.socket.last_active = self.steady;
                }
                followed.link.receive(self.steady, bytes, &mut actions);
            }
            PeerEvent::Closed(why) => self.link_lost(&mut followed, &why, &mut actions),
        }
        self.carry_out(&mut followed, actions);
        self.pace(&mut followed);
        self.replication.followed = Some(followed);
    }

    /// Runs `work` with the link, unless it has started another attempt to connect since.
    pub(in crate::replication::replica) fn with_followed(
        &mut self,
        attempt: u64,
        work: impl FnOnce(&mut ServerCore, &mut Followed),
    ) {
        if let Some(mut followed) = self.replication.followed.take() {
            if followed.attempt == attempt {
                work(self, &mut followed);
            }
            self.replication.followed = Some(followed);
        }
    }

    /// Continues or ends the connection with the number `attempt`, which the cluster has checked.
    pub(crate) fn take_verdict(&mut self, attempt: u64, verdict: Result<(), String>) {
        self.with_followed(attempt, |core, followed| {
            let (link, mut actions) = (&mut followed.link, Vec::new());
            match verdict {
                Ok(()) => link.approve(core.steady, &mut actions),
                Err(why) => {
                    let why = format!("The MASTER is not followed: {why}");
                    link.part(core.steady, &why, &mut actions);
                }
            }
            core.carry_out(followed, actions);
        });
    }

    /// Starts the handshake with the primary.
    fn greet_primary(&mut self, followed: &mut Followed, ends: Ends, actions: &mut Vec<Action>) {
        followed.conn = Some(ends.conn);
        followed.client = Some(self.as_client(ends));
        followed.is_paused = false;
        let known = followed.is_resumable.then(|| {
            let history = self.process.replication.history();
            // Submitted units count, even before the flush of their tick.
            let offset = history.offset() + followed.applying.sent_bytes();
            let id = history.id();
            Known { id, offset }
        });
        let end = known.map(|known| known.offset).unwrap_or_default();
        let member = self.hello(&followed.primary, end);
        followed.spare = member.as_ref().map(|hello| hello.spare).unwrap_or_default();
        (followed.welcome, followed.applying.is_member) = (None, false);
        let introduction = self.introduction(member);
        if self.process.cluster.is_some() {
            followed.link.require_approval();
        }
        // A partial resync would bring the refused command again.
        let known = known.filter(|_| followed.applying.refusal.is_none());
        followed
            .link
            .connected(self.steady, introduction, known, actions);
    }

    fn link_lost(&mut self, followed: &mut Followed, why: &str, actions: &mut Vec<Action>) {
        followed.peer = None;
        if followed.conn.take().is_none() {
            return followed.link.failed(self.steady, why, actions);
        }
        followed.client = None;
        followed.applying.forget_rest();
        followed.link.closed(self.steady, actions);
    }

    fn introduction(&self, member: Option<Hello>) -> Introduction {
        let wanted = &self.settings.replication;
        let bytes = |text: &crate::config::value::Text| text.as_bytes().to_vec();
        Introduction {
            user: wanted.masteruser.as_ref().map(bytes),
            password: wanted.masterauth.as_ref().map(bytes),
            port: match wanted.announce_port {
                0 => self.settings.network.port,
                port => port,
            },
            address: wanted.announce_ip.as_ref().map(bytes),
            hands_over: self.process.replication.failover().is_under_way(),
            member,
            holding: self.process.replication.guard.holding(),
        }
    }

    /// Closes the connection to the primary as if it were lost. Returns false if there was none.
    pub(crate) fn kill_link(&mut self) -> bool {
        let followed = self.replication.followed.as_ref();
        let Some(peer) = followed.and_then(|it| it.peer.filter(|_| it.conn.is_some())) else {
            return false;
        };
        self.hang_up(peer);
        self.primary_event(peer, PeerEvent::Closed("killed".to_owned()));
        true
    }

    /// Closes the connection to the primary, if there is one. Later events of that connection are ignored.
    pub(in crate::replication::replica) fn disconnect(&mut self, followed: &mut Followed) {
        followed.attempt = self.process.replication.next_attempt();
        (followed.conn, followed.client) = (None, None);
        (followed.store, followed.arriving) = (None, None);
        followed.applying.forget_rest();
        if let Some(peer) = followed.peer.take() {
            self.hang_up(peer);
        }
    }
}

/// `REPLCONF ACK offset [FACK durable]`.
fn acknowledgement(offset: ReplicationOffset, durable: Option<ReplicationOffset>) -> Vec<u8> {
    let (offset, durable) = (offset.to_string(), durable.map(|it| it.to_string()));
    let durable = durable.iter().flat_map(|durable| ["FACK", durable]);
    let words = ["REPLCONF", "ACK", &offset].into_iter().chain(durable);
    let (words, mut bytes): (OwnedArgs, _) = (words.map(str::as_bytes).collect(), Vec::new());
    encode(&words.as_args(), &mut bytes);
    bytes
}
