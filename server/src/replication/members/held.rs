//! Output of clients that have written, held until the sockets of the replicas have their writes, or with `replicas-before-reply` until
//! enough replicas have them. Other connections are not delayed: among them are the replicas and the Sentinels.
//!
//! Invariant: the output of a connection leaves in its order. So once some of it is held, all that follows is held, too.

use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::replication::core_state::CoreReplication;
use crate::replication::primary::hand_off::waits_for_hand_off;
use crate::replication::primary::heartbeat::replicas_heard_until;
use engine::order::LogPosition;
use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;
use replication::members::reign::{Fate, ReignNumber};
use runtime::net::ConnId;
use std::cell::OnceCell;
use std::collections::{HashMap, VecDeque};

/// Sent in place of the first unconfirmed reply. The connection is closed after it: the replies to a pipeline are held as
/// bytes, so they can't be replaced one by one.
const UNCONFIRMED: &[u8] = b"UNCONFIRMED Too few replicas have confirmed the write. It may take effect or be lost, and so may \
    later commands of this connection, which is closed.\r\n";

/// Held output of one core.
#[derive(Debug, Default)]
pub(in crate::replication) struct HeldReplies {
    queue: VecDeque<Held>,
    /// By connection: its number of entries in the queue, and the event for which its last entry waits.
    connections: HashMap<ConnId, (usize, Awaited), foldhash::fast::RandomState>,
}

/// The event that releases held output.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    /// The [hand-off](crate::replication::primary::hand_off) of its writes.
    HandOff,
    /// Their confirmation by the replicas of this period.
    Confirmation(ReignNumber),
}

/// An action on a socket, and the writes that it waits for.
#[derive(Debug)]
struct Held {
    conn: ConnId,
    output: Output,
    awaited: Awaited,
    /// True if it begins an answer to a write.
    is_writer: bool,
    /// Highest log position of the writes that it may report.
    shipped: Option<LogPosition>,
    since: SteadyMillis,
}

impl HeldReplies {
    /// True if nothing is held.
    #[inline]
    pub(in crate::replication) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The event for which earlier output of `conn` waits, if any output of `conn` is held.
    fn awaited_by(&self, conn: ConnId) -> Option<Awaited> {
        self.connections.get(&conn).map(|(_, awaited)| *awaited)
    }

    fn push(&mut self, held: Held) {
        let entry = self
            .connections
            .entry(held.conn)
            .or_insert((0, held.awaited));
        *entry = (entry.0 + 1, held.awaited);
        self.queue.push_back(held);
    }

    /// Passes confirmed output to `act`. Returns the connections with a failed reply, whose other output is discarded.
    fn release(
        &mut self,
        fate: impl Fn(&Held) -> Fate,
        mut act: impl FnMut(Held),
    ) -> OrderedSet<ConnId> {
        let mut failed = OrderedSet::new();
        let decided = self.queue.iter().take_while(|it| fate(it) != Fate::Open);
        for held in self.queue.drain(..decided.count()) {
            if let Some((count, _)) = self.connections.get_mut(&held.conn) {
                *count -= 1;
                if *count == 0 {
                    self.connections.remove(&held.conn);
                }
            }
            match fate(&held) == Fate::Confirmed && !failed.contains(&held.conn) {
                true => act(held),
                false => drop(failed.insert(held.conn)),
            }
        }
        if !failed.is_empty() {
            self.queue.retain(|held| !failed.contains(&held.conn));
            self.connections.retain(|conn, _| !failed.contains(conn));
        }
        failed
    }
}

impl CoreReplication {
    /// True if the output of this tick has to pass [`Self::hold_unconfirmed`].
    #[inline]
    pub(crate) fn holds_output(&self, context: &CoreContext) -> bool {
        waits_for_replicas(context)
            || waits_for_hand_off(context)
            || self.hand_off.is_due()
            || !self.held.is_empty()
    }

    /// Takes the actions that wait for replicas out of `outputs`, and adds those that are decided by now. `writers` has the connections
    /// whose output answers a write, in the order of `outputs`, and is changed likewise. Returns the clients whose replies have failed;
    /// their connections end.
    pub(crate) fn hold_unconfirmed(
        &mut self,
        context: &mut CoreContext,
        outputs: &mut Vec<Output>,
        writers: &mut Vec<ConnId>,
    ) -> OrderedSet<ConnId> {
        let shipped = context.process.storage.append_only.progress.reach().shipped;
        let hand_off = waits_for_hand_off(context).then_some(Awaited::HandOff);
        let has_runaway = context.process.scripting.busy.origin().is_some();
        let may_pass = |output: &Output| has_runaway && is_only_busy(output);
        let mut next_writers = std::mem::take(writers).into_iter().peekable();
        for output in std::mem::take(outputs) {
            let conn = output.conn();
            let (Output::Send(..) | Output::SendSpliced(..) | Output::CloseAfterSend(_)) = output
            else {
                outputs.push(output);
                continue;
            };
            let is_writer = next_writers.next_if_eq(&conn).is_some();
            match self
                .take_mark(context, conn)
                .or(hand_off.filter(|_| is_writer && !may_pass(&output)))
            {
                None => {
                    outputs.push(output);
                    writers.extend(is_writer.then_some(conn));
                }
                Some(awaited) => self.held.push(Held {
                    conn,
                    output,
                    awaited,
                    is_writer,
                    shipped,
                    since: context.steady,
                }),
            }
        }
        let failed = self.release_confirmed(context, |held| {
            outputs.push(held.output);
            writers.extend(held.is_writer.then_some(held.conn));
        });
        for conn in &failed {
            context.statistics.counts.unconfirmed_disconnections += 1;
            if let Some(client) = context.connections.get(*conn) {
                tracing::info!(client = client.id, peer = %client.socket.peer, "Client {} is closed, as no replica has confirmed its write", client.identity().logged());
            }
            outputs.extend(context.last_error(*conn, UNCONFIRMED));
        }
        failed
    }

    /// True if output of `conn` waits for replicas.
    pub(crate) fn holds_for_replicas(&self, conn: ConnId) -> bool {
        self.held.awaited_by(conn).is_some()
    }

    /// The event for which the next output of `conn` has to wait. The client stays marked while commands are unanswered.
    fn take_mark(&mut self, context: &mut CoreContext, conn: ConnId) -> Option<Awaited> {
        let mark = context.connections.get_mut(conn).and_then(|connection| {
            let mark = &mut connection.replication.unconfirmed;
            match connection.pipeline.is_idle() {
                true => mark.take(),
                false => *mark,
            }
        });
        mark.map(Awaited::Confirmation)
            .or_else(|| self.held.awaited_by(conn))
    }

    /// Passes confirmed output to `act`. Returns the connections whose replies have failed.
    fn release_confirmed(
        &mut self,
        context: &mut CoreContext,
        act: impl FnMut(Held),
    ) -> OrderedSet<ConnId> {
        let Some(last) = self.held.queue.back() else {
            return OrderedSet::new();
        };
        let (me, replication) = (context.me(), &context.process.replication);
        let handed_off = replication
            .hand_off
            .reach_or_wait(me, self.hand_off.queued, last.shipped);
        let timeout = i64::from(context.settings.replication.replicas_before_reply_timeout);
        // Output that waits only for the hand-off does not lock the state of the members.
        let members = OnceCell::new();
        let fate = |held: &Held| {
            let Awaited::Confirmation(period) = held.awaited else {
                let is_open = held.shipped.is_some_and(|last| last >= handed_off);
                return if is_open { Fate::Open } else { Fate::Confirmed };
            };
            let (heard_until, state) =
                members.get_or_init(|| (replicas_heard_until(context), replication.members.lock()));
            match state
                .reign
                .as_ref()
                .map_or(Fate::Failed, |reign| reign.fate(period, held.shipped))
            {
                Fate::Open if heard_until.0 - held.since.0 >= timeout => Fate::Failed,
                fate => fate,
            }
        };
        let failed = self.held.release(fate, act);
        if let Some((_, mut state)) = members.into_inner().filter(|_| !self.held.is_empty()) {
            state.waiting.insert(me);
        }
        failed
    }
}

/// True if the output has only refusals because of a runaway script. They must not wait for the hand-off, which waits for that script.
/// Any other error may follow a write, as that of a script that counts a request and then rejects it.
fn is_only_busy(output: &Output) -> bool {
    const PREFIXES: [&[u8]; 2] = [
        b"-BUSY Redis is busy",
        b"-EXECABORT Transaction discarded because of: BUSY Redis is busy",
    ];
    let Output::Send(_, bytes) = output else {
        return false;
    };
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
    lines.all(|line| PREFIXES.iter().any(|prefix| line.starts_with(prefix)))
}

/// True if replies to writes wait for replicas while this server is a primary.
#[inline]
pub(crate) fn waits_for_replicas(context: &CoreContext) -> bool {
    context.settings.replication.replicas_before_reply > 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::{client, context};

    /// Holds one output for each connection. Its index is its content and its time.
    fn holding(conns: &[u64]) -> HeldReplies {
        let mut held = HeldReplies::default();
        for (index, bits) in (0u8..).zip(conns) {
            let conn = ConnId::from_bits(*bits);
            held.push(Held {
                conn,
                output: Output::Send(conn, vec![index]),
                awaited: Awaited::Confirmation(ReignNumber::MIN),
                is_writer: true,
                shipped: None,
                since: SteadyMillis(index.into()),
            });
        }
        held
    }

    #[test]
    fn no_reply_follows_a_failed_one() {
        use Fate::{Confirmed, Failed, Open};
        let mut held = holding(&[1, 1, 2, 1, 2, 1]);
        let fates = [Confirmed, Failed, Confirmed, Confirmed, Open, Open];
        let mut sent = Vec::new();
        let failed = held.release(|it| fates[it.since.0 as usize], |it| sent.push(it.output));
        let [one, two] = [1, 2].map(ConnId::from_bits);
        assert_eq!(
            sent,
            [Output::Send(one, vec![0]), Output::Send(two, vec![2])]
        );
        assert_eq!(failed, OrderedSet::from([one]));
        assert!(held.awaited_by(one).is_none() && held.awaited_by(two).is_some());
        assert!(held.release(|_| Confirmed, drop).is_empty());
        assert!(held.is_empty() && held.awaited_by(two).is_none());
    }

    #[test]
    fn only_a_writer_loses_its_reply_when_the_primary_has_resigned() {
        let (mut replication, context) = (CoreReplication::default(), &mut context());
        let (mut writer, reader) = (client(context, 0), client(context, 1));
        writer.replication.unconfirmed = Some(ReignNumber::MIN);
        let (wrote, read) = (writer.conn, reader.conn);
        context.connections.put(writer);
        context.connections.put(reader);
        let mut outputs = vec![Output::Send(wrote, vec![0]), Output::Send(read, vec![1])];
        let failed = replication.hold_unconfirmed(context, &mut outputs, &mut vec![wrote]);
        assert_eq!(failed, OrderedSet::from([wrote]));
        let expected = [
            Output::Send(read, vec![1]),
            Output::Send(wrote, [&b"-"[..], UNCONFIRMED].concat()),
            Output::CloseAfterSend(wrote),
        ];
        assert_eq!(outputs, expected);
    }
}
