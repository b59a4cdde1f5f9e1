//! `plain-local-reads`: a replica serves a client's reads once it has all writes of that client.
//!
//! A core asks the primary for its replication offset. When this replica has reached that offset, it has every write that was
//! acknowledged before the question. So one question serves all clients, and writes cost nothing. Until then reads are forwarded.

use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::time::SteadyMillis;
use replication::{ReplicationId, ReplicationOffset};
use runtime::net::ConnId;

use super::class::Class;
use super::core_state::{CoreForwarding, current};
use super::gates::timeout_of;
use super::links::{PoolKey, Usage};
use super::topology::Goal;
use super::transaction::is_watching;
use super::wire::{text_of, write_control};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::peers::links::PeerId;
use crate::replication::replica::following::ReplicationRole;
use crate::sessions::gates::Candidate;

/// Shortest time between two questions of a core, in milliseconds. Each interrupts all cores of the primary.
const PERIOD: i64 = 10;
/// Milliseconds by which the time of a tick may lag, which matters if the client has moved to another core since its write.
const LAG_OF_TIME: i64 = 1;

/// A core's knowledge of the age of this replica's data. It starts anew with each change of the topology.
#[derive(Debug, Default)]
pub(super) struct Freshness {
    /// The replica has all writes that were acknowledged before this time.
    covered: Option<SteadyMillis>,
    asked_at: SteadyMillis,
    question: Question,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Question {
    #[default]
    None,
    Sent(PeerId),
    Answered(ReplicationId, ReplicationOffset),
}

/// True if this replica serves a command that does not write.
pub(super) fn may_read(candidate: &mut Candidate<'_>, goal: &Goal) -> bool {
    let row = candidate.row();
    let is_suitable = row.flags.contains(Flags::READONLY)
        && Class::of(candidate.command) != Class::Cursor
        && !matches!(row.run, Run::Script)
        && timeout_of(candidate.command, candidate.args).is_none()
        && !is_watching(candidate.connection);
    let (state, context) = current(candidate.core);
    let is_copied = state.view.as_ref().is_none_or(|view| match goal {
        Goal::Slot(slot) => view.copied.contains(*slot),
        Goal::Slots(slots) => slots.is_subset(&view.copied),
        Goal::Primary | Goal::Node(_) => false,
    });
    let is_linked = context.process.replication.following.role() == ReplicationRole::Connected;
    let (conn, plain) = (
        candidate.connection.conn,
        candidate.connection.forwarding.plain(),
    );
    if !(is_suitable && is_copied && is_linked) || plain.jobs.has_write() {
        return false;
    }
    let is_covered = state
        .freshness
        .covered
        .is_some_and(|time| time.0 > plain.wrote_at.0 + LAG_OF_TIME);
    if !is_covered && let Some(primary) = state.topology.primary.clone() {
        check_progress(state, context);
        ask(
            state,
            context.steady,
            (primary, plain.identity.clone()),
            conn,
        );
    }
    is_covered
}

fn ask(state: &mut CoreForwarding, now: SteadyMillis, key: PoolKey, conn: ConnId) {
    let freshness = &mut state.freshness;
    let is_open = match freshness.question {
        Question::None => false,
        Question::Sent(link) => state.links.all.contains_key(&link),
        Question::Answered(..) => true,
    };
    if !is_open
        && now.0 - freshness.asked_at.0 >= PERIOD
        && let Ok(Some(id)) = state.links.acquire(key, Usage::Probe, conn, now)
        && let Some(link) = state.links.writable(id)
    {
        write_control(&mut link.out, "OFFSET");
        (freshness.question, freshness.asked_at) = (Question::Sent(id), now);
    }
}

/// Handles the reply to FORWARD OFFSET.
pub(super) fn take_offset(core: &mut ServerCore, link: PeerId, reply: &[u8]) {
    let (state, context) = current(core);
    let answer = text_of(reply).split_once(' ').and_then(|(id, offset)| {
        let offset = ReplicationOffset(offset.parse().ok()?);
        Some(Question::Answered(
            ReplicationId::parse(id.as_bytes())?,
            offset,
        ))
    });
    let Some(answer) = answer else {
        return drop(state.links.close(link));
    };
    state.links.release(link);
    if state.freshness.question == Question::Sent(link) {
        state.freshness.question = answer;
        check_progress(state, context);
    }
}

fn check_progress(state: &mut CoreForwarding, context: &mut CoreContext) {
    let Question::Answered(id, offset) = state.freshness.question else {
        return;
    };
    let history = context.process.replication.history().clone();
    if history.id() == id && history.offset() < offset {
        return;
    }
    state.freshness.question = Question::None;
    if history.id() == id {
        // This tick may precede the last writes of that offset in the order of the cores. A message follows them.
        let (version, time) = (state.version, state.freshness.asked_at);
        context.tell_one(context.me(), move |core| {
            let (state, _) = current(core);
            if state.version == version {
                state.freshness.covered = Some(time);
            }
        });
    }
}
