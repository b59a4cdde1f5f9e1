//! Output of clients that have written, held until enough replicas have their writes. Other connections are not delayed: among
//! them are the replicas and the Sentinels.
//!
//! Invariant: the output of a connection leaves in its order. So once some of it is held, all that follows is held, too.

use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::replication::core_state::CoreReplication;
use crate::replication::primary::heartbeat::replicas_heard_until;
use engine::order::LogPosition;
use engine::ordered::{OrderedMap, OrderedSet};
use engine::time::SteadyMillis;
use replication::members::reign::{Fate, ReignNumber};
use runtime::net::ConnId;
use std::collections::VecDeque;

/// Sent in place of the first unconfirmed reply. The connection is closed after it: the replies to a pipeline are held as
/// bytes, so they can't be replaced one by one.
const UNCONFIRMED: &[u8] = b"UNCONFIRMED Too few replicas have confirmed the write. It may take effect or be lost, and so may \
    later commands of this connection, which is closed.\r\n";

/// Held output of one core.
#[derive(Debug, Default)]
pub(in crate::replication) struct HeldReplies {
    queue: VecDeque<Held>,
    /// By connection: its number of entries in the queue, and the period of the last one.
    connections: OrderedMap<ConnId, (usize, ReignNumber)>,
}

/// An action on a socket, and the writes that it waits for.
#[derive(Debug)]
struct Held {
    conn: ConnId,
    output: Output,
    reign: ReignNumber,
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

    /// Period for which earlier output of `conn` waits, if there is any.
    fn reign_of(&self, conn: ConnId) -> Option<ReignNumber> {
        self.connections.get(&conn).map(|(_, reign)| *reign)
    }

    fn push(&mut self, held: Held) {
        let entry = self.connections.entry(held.conn).or_insert((0, held.reign));
        *entry = (entry.0 + 1, held.reign);
        self.queue.push_back(held);
    }

    /// Passes confirmed output to `act`. Returns the connections with a failed reply, whose other output is discarded.
    fn release(
        &mut self,
        fate: impl Fn(&Held) -> Fate,
        mut act: impl FnMut(Output),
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
                true => act(held.output),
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
        waits_for_replicas(context) || !self.held.is_empty()
    }

    /// Takes the actions that wait for replicas out of `outputs`, and adds those that are decided by now. Returns the clients whose
    /// replies have failed; their connections end.
    pub(crate) fn hold_unconfirmed(
        &mut self,
        context: &mut CoreContext,
        outputs: &mut Vec<Output>,
    ) -> OrderedSet<ConnId> {
        let shipped = context.process.storage.append_only.progress.reach().shipped;
        for output in std::mem::take(outputs) {
            let conn = output.conn();
            let reign = match output {
                Output::Send(..) | Output::SendSpliced(..) | Output::CloseAfterSend(_) => {
                    self.take_mark(context, conn)
                }
                Output::Close(_)
                | Output::Abort(_)
                | Output::ShutDown(_)
                | Output::PauseReceive(_)
                | Output::ResumeReceive(_) => None,
            };
            match reign {
                None => outputs.push(output),
                Some(reign) => self.held.push(Held {
                    conn,
                    output,
                    reign,
                    shipped,
                    since: context.steady,
                }),
            }
        }
        let failed = self.release_confirmed(context, outputs);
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
        self.held.reign_of(conn).is_some()
    }

    /// Period whose replicas must confirm the next output of `conn`. The client stays marked while commands are unanswered.
    fn take_mark(&mut self, context: &mut CoreContext, conn: ConnId) -> Option<ReignNumber> {
        let mark = context.connections.get_mut(conn).and_then(|connection| {
            let mark = &mut connection.replication.unconfirmed;
            match connection.pipeline.is_idle() {
                true => mark.take(),
                false => *mark,
            }
        });
        mark.or_else(|| self.held.reign_of(conn))
    }

    /// Adds confirmed output to `confirmed`. Returns the connections whose replies have failed.
    fn release_confirmed(
        &mut self,
        context: &mut CoreContext,
        confirmed: &mut Vec<Output>,
    ) -> OrderedSet<ConnId> {
        if self.held.is_empty() {
            return OrderedSet::new();
        }
        let timeout = i64::from(context.settings.replication.replicas_before_reply_timeout);
        let me = context.me();
        let heard_until = replicas_heard_until(context);
        let mut state = context.process.replication.members.lock();
        let fate = |held: &Held| {
            let reign = state.reign.as_ref();
            match reign.map_or(Fate::Failed, |it| it.fate(held.reign, held.shipped)) {
                Fate::Open if heard_until.0 - held.since.0 >= timeout => Fate::Failed,
                fate => fate,
            }
        };

        let failed = self.held.release(fate, |it| confirmed.push(it));
        if !self.held.is_empty() {
            state.waiting.insert(me);
        }
        failed
    }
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
                reign: ReignNumber::MIN,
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
        let failed = held.release(|it| fates[it.since.0 as usize], |it| sent.push(it));
        let [one, two] = [1, 2].map(ConnId::from_bits);
        assert_eq!(
            sent,
            [Output::Send(one, vec![0]), Output::Send(two, vec![2])]
        );
        assert_eq!(failed, OrderedSet::from([one]));
        assert!(held.reign_of(one).is_none() && held.reign_of(two).is_some());
        assert!(held.release(|_| Confirmed, drop).is_empty());
        assert!(held.is_empty() && held.reign_of(two).is_none());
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
        let failed = replication.hold_unconfirmed(context, &mut outputs);
        assert_eq!(failed, OrderedSet::from([wrote]));
        let expected = [
            Output::Send(read, vec![1]),
            Output::Send(wrote, [&b"-"[..], UNCONFIRMED].concat()),
            Output::CloseAfterSend(wrote),
        ];
        assert_eq!(outputs, expected);
    }
}
