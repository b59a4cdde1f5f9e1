//! Link of a replica to its primary, on core 0: the timers and the actions of the state machine [`Link`], and the pace of the stream.

pub(crate) mod connection;
pub(in crate::replication) mod history;
mod moved_primary;

use self::connection::{connect, disconnect};
use self::history::{expect_copy, is_stranger, keep_stream_from, resume_history};
use super::apply::{Applying, apply_units};
use super::load::{begin_store, part_from_primary};
use crate::cluster::source::check_source;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::replication::core_state::CoreReplication;
use crate::replication::failover::end_failover;
use crate::replication::lifecycle;
use crate::sessions::Connection;
use config::topic::replication::Primary;
use engine::order::ShardId;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use peers::links::PeerId;
use peers::login::shown;
use persistence::snapshot::LoadFault;
use replication::members::{MemberId, Welcome};
use replication::position::Position;
use replication::primary::LogStatus;
use replication::replica::{Action, Known, Link, LinkState};
use replication::{ReplicationOffset, members};
use runtime::net::ConnId;
use storage::aof::state::Phase;
use storage::log::recorded::Refusal;
use storage::replication::members::on_replica::{accept_copy, is_unlisted, join_members};
use storage::replication::replica::durable::{Durable, Need, SyncWait};
use storage::replication::replica::following::{ReplicationRole, Report};
use storage::replication::replica::store::Store;

/// Time in milliseconds for which a new member waits for its vote before it shows its link as up. It may never get one, for
/// example as the replica of a replica.
const LISTING_WAIT: i64 = 5000;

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
    /// The history that this server followed until its last promotion.
    pub(super) left_history: Option<replication::ReplicationId>,
    pub(super) store: Option<Store>,
    /// History and offset of a snapshot that was received completely and is being stored or loaded.
    pub(super) arriving: Option<Known>,
    /// Number of the attempt to follow. Results for another number, such as loaded snapshots, are obsolete.
    pub(super) attempt: u64,
    /// Number of this member after a full resync on this connection.
    spare: MemberId,
    /// Answer of the primary to this member on this connection.
    pub(super) welcome: Option<Welcome>,
    /// The connection that is being opened or used.
    peer: Option<PeerId>,
    /// Set while the connection is established.
    conn: Option<ConnId>,
    /// Description of the connection for CLIENT LIST.
    pub(super) client: Option<Box<Connection>>,
    is_paused: bool,
    /// True if nothing could be applied in the last tick, for example because the disk is too slow.
    is_held: bool,
    /// True while a change of role waits for the received writes to run. The link reads no more from the primary, and applies
    /// those writes even during CLIENT PAUSE.
    is_leaving: bool,
    /// Number of snapshots about to be cut. Nothing is applied while there are any.
    holds: usize,
    was_joined: bool,
    /// True from the load of a snapshot until the stream after it has begun.
    awaits_stream: bool,
    lost: Option<SteadyMillis>,
    /// Time at which the last bytes arrived from the primary.
    heard_at: Option<SteadyMillis>,
    /// End of the wait for a place in the list of members, after the first link or a full sync.
    listing_due: Option<SteadyMillis>,
    reported: Option<(SteadyMillis, LinkState)>,
    /// The fingerprints that the primary has got on this connection.
    sent_fingerprints: Option<String>,
    /// The earliest time at which the name of a silent primary is looked up again.
    next_lookup: SteadyMillis,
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
            left_history: None,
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
            is_leaving: false,
            holds: 0,
            was_joined: false,
            awaits_stream: false,
            lost: None,
            heard_at: None,
            listing_due: None,
            reported: None,
            sent_fingerprints: None,
            next_lookup: SteadyMillis(0),
        }
    }

    /// Makes this replica unfit for promotion, and delays the next full resync, if `fault` is one of the snapshot's content.
    pub(super) fn note_load_fault(&mut self, fault: &LoadFault) {
        let Some(refusal) = Refusal::of_snapshot(fault) else {
            return;
        };
        let (reason, seconds) = (refusal.reason(), self.link.refuse_snapshot());
        tracing::warn!(
            peer = %shown(&self.primary), "Replication has stopped at a snapshot that this server can't load ({reason}). This replica lacks writes and won't \
             be promoted. It requests a full resync in {seconds} seconds"
        );
        self.applying.refusal = Some(refusal);
    }

    /// False if a command or a snapshot of the primary could not be applied.
    pub(in crate::replication) fn has_all_writes(&self) -> bool {
        self.applying.refusal.is_none()
    }

    /// Stops reading from the primary, and lets the received writes run. Returns true once they have run. The caller must repeat
    /// the call in each tick until then, or the link never reads again.
    pub(super) fn finish_stream(&mut self) -> bool {
        self.is_leaving = !self.applying.has_run_all();
        !self.is_leaving
    }

    /// See [`Applying::has_submitted_all`].
    pub(in crate::replication) fn has_submitted_all(&self) -> bool {
        self.applying.has_submitted_all()
    }

    /// True while the primary has not replied to PSYNC.
    pub(in crate::replication) fn awaits_verdict(&self) -> bool {
        self.link.awaits_verdict()
    }

    /// True if each write that the version includes has run.
    pub(in crate::replication) fn has_no_write_under_way(&self) -> bool {
        self.applying.has_run_submitted()
    }

    /// Records that the primary's snapshot is loaded. The data is as recent as that of a link, even if the connection has ended since.
    pub(super) fn note_copy(&mut self) {
        (self.was_joined, self.lost) = (true, Some(self.link.received_at()));
        self.awaits_stream = true;
    }

    /// Number of submitted bytes that the offset does not include yet, and the selected database if a
    /// partial resync could continue there.
    pub(in crate::replication) fn progress(&self) -> (usize, Option<DbIndex>) {
        (
            self.applying.sent_bytes(),
            self.is_resumable.then(|| self.applying.db()),
        )
    }

    /// See [`Applying::memory`].
    pub(in crate::replication) fn stream_memory(&self) -> u64 {
        self.applying.memory()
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
        self.is_leaving
            || is_storing
            || is_loading
            || is_held_up && self.applying.waiting_bytes() > most
    }
}

impl CoreReplication {
    fn hold_here(&mut self, context: &mut CoreContext) -> Option<Position> {
        let origin = self.origin(context);
        let followed = self.followed.as_mut()?;
        followed.holds += 1;
        let history = context.process.replication.history();
        Some(Position {
            id: history.id(),
            offset: history.offset() + followed.applying.sent_bytes(),
            db: followed.applying.db(),
            origin,
        })
    }

    /// Adds the units submitted in this tick to the replication offset, after the flush of its messages. Sends an
    /// acknowledgement if one is due.
    pub(crate) fn note_applied(&mut self, context: &mut CoreContext) {
        let Some(followed) = &mut self.followed else {
            return;
        };
        let (sent, tells) = followed.applying.take_sent();
        // No acknowledgement during a sync: the primary would take the offset for one of its own history.
        let is_joined = followed.link.state() == LinkState::Connected;
        let conn = followed.conn.filter(|_| is_joined);
        let durable = followed.applying.durable.offset();
        self.advance_history(context, &sent);
        if let Some(followed) = &mut self.followed {
            followed.applying.reuse(sent);
        }
        if tells && let Some(conn) = conn {
            let offset = context.process.replication.history().offset();
            context.act(Output::Send(conn, acknowledgement(offset, durable)));
        }
    }

    fn advance_history(&mut self, context: &mut CoreContext, sent: &[u8]) {
        let state = &context.process.replication;
        let has_backlog = state.primary().backlog().is_some();
        if has_backlog {
            self.feed(context, sent, LogStatus::Unlogged);
        } else {
            state.history().advance(sent.len());
        }
    }
}

/// Advances the link to the primary: timers, reconnecting, applying the stream. Called at the end of each tick of core 0.
pub(crate) fn follow_primary(core: &mut ServerCore) {
    let Some(mut followed) = core.replication.followed.take() else {
        return;
    };
    let mut actions = Vec::new();
    let context = &mut core.context;
    // Received writes are applied before another connection begins, as the primary may never send them again.
    let is_behind = followed.applying.is_behind();
    let timeout = if is_behind {
        i64::MAX
    } else {
        i64::from(context.settings.replication.timeout) * 1000 + context.input_lag()
    };
    let is_finishing = is_behind && followed.link.state() == LinkState::Connect;
    let is_loading = context.process.storage.loading.is_under_way()
        && followed.link.state() == LinkState::Connect;
    let following = &context.process.replication.following;
    // The primary lists members by the node ID in their handshake. Without the ID it would not recognize a former member.
    let lacks_node_id = followed.link.state() == LinkState::Connect
        && context.process.cluster.is_some()
        && following.node_id.lock().is_none();
    let is_starting = is_loading || context.process.replication.is_starting() || lacks_node_id;
    if followed.is_paused {
        followed.link.noise(context.steady);
    }
    if !is_starting && !is_finishing && !followed.is_leaving {
        take_restored(context, &mut followed);
        followed.link.tick(context.steady, timeout, &mut actions);
        if !is_behind {
            moved_primary::follow_name(context, &mut followed);
        }
    }
    carry_out(core, &mut followed, actions);
    if followed.awaits_stream && has_stream_begun(&core.context, &followed) {
        followed.awaits_stream = false;
        lifecycle::linked(&mut core.context);
    }
    followed.is_held = core.context.outgoing.is_flush_blocked
        || core.replication.awaits_any_mark()
        || followed.holds > 0
        || core.context.process.pubsub.has_full_queue()
        || crate::tier::holds_data(&core.context)
        || core.sessions.pause.what(core.context.steady).is_some()
        || core.context.process.storage.append_only.pressure.is_full();
    if followed.is_leaving && followed.holds == 0 {
        // `is_held` is ignored, as CLIENT PAUSE or a full disk could delay a failover without end. The pause for a change of
        // serving cores is overridden, as that change waits for the change of role.
        core.context.override_pause();
        apply_received(core, &mut followed);
    } else if !followed.is_held && (is_finishing || followed.link.state() == LinkState::Connected) {
        apply_received(core, &mut followed);
    }
    if followed.link.state() == LinkState::Connected {
        match followed.applying.refusal.is_some() {
            true => halt_stream(core, &mut followed),
            false => track_durable(&mut core.context, &mut followed),
        }
    }
    pace_stream(&mut core.context, &mut followed);
    report_link(&mut core.context, &mut followed);
    core.replication.followed = Some(followed);
}

/// False while this replica may lack all writes since the start of its snapshot, which other replicas may have. An open connection
/// proves nothing, as the primary may have ended during the load. A group without any write has no stream to wait for.
fn has_stream_begun(context: &CoreContext, followed: &Followed) -> bool {
    let version = context.process.replication.history().version();
    let is_blank = version.is_none_or(|version| version.is_blank());
    followed.applying.waiting_bytes() > 0 || is_blank && followed.client.is_some()
}

fn apply_received(core: &mut ServerCore, followed: &mut Followed) {
    if let Err(why) = apply_units(core, &mut followed.applying, followed.client.as_deref_mut()) {
        // A partial resync would bring the same bytes again.
        followed.is_resumable = false;
        followed.applying.forget_rest();
        let mut actions = Vec::new();
        followed.link.part(core.context.steady, &why, &mut actions);
        carry_out(core, followed, actions);
    }
}

/// Ends the connection because of a command that can't run here.
fn halt_stream(core: &mut ServerCore, followed: &mut Followed) {
    let mut actions = Vec::new();
    followed.link.halt(core.context.steady, &mut actions);
    carry_out(core, followed, actions);
    // Sentinels and the cluster must learn of it in this tick.
    followed.reported = None;
}

/// Follows the progress of the stream in the append-only file, and sets the next mark if one is needed.
fn track_durable(context: &mut CoreContext, followed: &mut Followed) {
    let (applying, state) = (&mut followed.applying, &context.process.storage.append_only);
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
    let wait = (need == Need::Requested).then(|| SyncWait::begin(&context.process.storage));
    let offset = context.process.replication.history().offset() + applying.sent_bytes();
    let attempt = followed.attempt;
    let place = |core: &mut ServerCore| core.log.announce_log_end(&mut core.context);
    context.ask_one(ShardId(0), place, move |core, below| {
        with_followed(core, attempt, |_, followed| {
            followed.applying.durable.mark(offset, below, wait);
        });
    });
}

/// Takes over the position of the data loaded at the start, from which the link can request a partial resync.
fn take_restored(context: &mut CoreContext, followed: &mut Followed) {
    let state = &context.process.replication;
    if let Some(Position { offset, db, .. }) = state.following.take_restored() {
        followed.applying.select(db);
        followed.is_resumable = true;
        keep_stream_from(context, offset);
    }
}

/// Stops applying the stream until [`resume_stream`]. Passes `then` the position after all submitted units:
/// locks that are requested now are granted at exactly that position.
pub(crate) fn pause_stream(
    context: &mut CoreContext,
    then: impl FnOnce(&mut ServerCore, Option<Position>) + 'static,
) {
    let hold = |core: &mut ServerCore| core.replication.hold_here(&mut core.context);
    context.ask_one(ShardId(0), hold, then);
}

/// Applies the stream again after the snapshot was cut.
pub(crate) fn resume_stream(context: &mut CoreContext) {
    let go = |core: &mut ServerCore| {
        if let Some(followed) = &mut core.replication.followed {
            followed.holds = followed.holds.saturating_sub(1);
        }
    };
    context.tell_one(ShardId(0), go);
}

/// Stops or resumes reading from the primary (back-pressure).
fn pace_stream(context: &mut CoreContext, followed: &mut Followed) {
    let Some(conn) = followed.conn else { return };
    let is_choked = followed.is_choked();
    if is_choked != followed.is_paused {
        followed.is_paused = is_choked;
        context.act(match is_choked {
            true => Output::PauseReceive(conn),
            false => Output::ResumeReceive(conn),
        });
    }
}

/// Publishes the state of the link to all cores.
fn report_link(context: &mut CoreContext, followed: &mut Followed) {
    let state = followed.link.state();
    if followed.reported == Some((context.steady, state)) {
        return;
    }
    let is_joined = state == LinkState::Connected;
    if is_joined {
        (followed.was_joined, followed.lost) = (true, None);
        followed
            .listing_due
            .take_if(|due| *due <= context.steady || !is_unlisted(&context.process.replication));
    } else {
        followed.lost.get_or_insert(context.steady);
        if !followed.was_joined || state == LinkState::Sync {
            followed.listing_due = Some(SteadyMillis(context.steady.0 + LISTING_WAIT));
        }
    }
    followed.reported = Some((context.steady, state));
    let report = Report {
        primary: followed.primary.clone(),
        state,
        received_at: followed.link.received_at(),
        heard_at: followed.heard_at,
        lost: followed.lost,
        arriving: followed.link.arriving(),
        was_joined: followed.was_joined,
        awaits_listing: is_joined && followed.listing_due.is_some(),
        is_unrelated: followed.is_unrelated,
        refusal: followed.applying.refusal.clone(),
        unapplied: followed.applying.waiting_bytes() as u64,
    };
    let role = match is_joined {
        true => ReplicationRole::Connected,
        false => ReplicationRole::Disconnected,
    };
    let following = &context.process.replication.following;
    following.set(role, Some(report));
}

/// Carries out the actions that the state machine of the link returned.
pub(super) fn carry_out(core: &mut ServerCore, followed: &mut Followed, actions: Vec<Action>) {
    for action in actions {
        match action {
            Action::Connect => connect(core, followed),
            Action::Send(bytes) => {
                if let Some(conn) = followed.conn {
                    core.context.act(Output::Send(conn, bytes));
                }
            }
            Action::Disconnect => disconnect(core, followed),
            Action::Welcomed(welcome) => {
                match join_members(&core.context.process.replication, welcome.as_ref()) {
                    Ok(()) => {
                        (followed.welcome, followed.applying.is_member) =
                            (welcome, welcome.is_some());
                    }
                    Err(refusal) => return refuse_primary(core, followed, refusal),
                }
            }
            Action::Replace(Known { id, .. }) if is_stranger(&core.context, followed, id) => {
                let why =
                    "The MASTER is not followed: a server outside of the group has its address";
                return part_from_primary(core, followed, why);
            }
            Action::Replace(Known { id, offset }) => {
                match accept_copy(
                    &core.context.process.replication,
                    followed.welcome.as_ref(),
                    offset,
                    followed.spare,
                ) {
                    Ok(()) => expect_copy(&mut core.context, followed, id),
                    Err(refusal) => return refuse_primary(core, followed, refusal),
                }
            }
            Action::Check(answers) => {
                if let Err(why) = check_source(&mut core.context, followed.attempt, answers) {
                    let why = format!("The MASTER is not followed: {why}");
                    return part_from_primary(core, followed, &why);
                }
            }
            Action::Begin { known, size } => begin_store(&mut core.context, followed, known, size),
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
            Action::Resume(id) => resume_history(&mut core.context, followed, id),
            Action::Apply(bytes) => followed.applying.put(&bytes),
            Action::Acknowledge => {
                followed.applying.tell();
                followed.applying.durable.refresh();
            }
            Action::TookOver(takes) => end_failover(&mut core.context, takes),
            Action::Note(line) => tracing::info!(peer = %shown(&followed.primary), "{line}"),
            Action::Warn(line) => tracing::warn!(peer = %shown(&followed.primary), "{line}"),
        }
    }
}

fn refuse_primary(core: &mut ServerCore, followed: &mut Followed, refusal: members::Refusal) {
    let remedy = match refusal {
        members::Refusal::OtherGroup => {
            ". To replace the data here by its data, send CONFIG SET replicas-before-reply 0 to this replica"
        }
        members::Refusal::Outdated | members::Refusal::OlderData => "",
    };
    part_from_primary(
        core,
        followed,
        &format!("The MASTER is not followed: {refusal}{remedy}"),
    );
}

/// Runs `work` with the link, unless it has started another attempt to connect since.
pub(super) fn with_followed(
    core: &mut ServerCore,
    attempt: u64,
    work: impl FnOnce(&mut ServerCore, &mut Followed),
) {
    if let Some(mut followed) = core.replication.followed.take() {
        if followed.attempt == attempt {
            work(core, &mut followed);
        }
        core.replication.followed = Some(followed);
    }
}

/// `REPLCONF ACK offset [FACK durable]`.
fn acknowledgement(offset: ReplicationOffset, durable: Option<ReplicationOffset>) -> Vec<u8> {
    let (offset, durable) = (offset.to_string(), durable.map(|it| it.to_string()));
    let durable = durable.iter().flat_map(|durable| ["FACK", durable]);
    let words = ["REPLCONF", "ACK", &offset].into_iter().chain(durable);
    engine::resp::command::request(&Vec::from_iter(words.map(str::as_bytes)))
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
