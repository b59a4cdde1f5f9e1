//! Holds and releases the output of clients that have written. `held.rs` has the state and its invariants.

use runtime::net::ConnId;

use super::Held;
use crate::core::ServerCore;
use crate::core::output::Output;
use crate::replication::members::reign::{Fate, ReignNumber};

/// Sent in place of the first unconfirmed reply. The connection is closed after it: the replies to a pipeline are held as
/// bytes, so they can't be replaced one by one.
const UNCONFIRMED: &[u8] = b"-UNCONFIRMED Too few replicas have confirmed the write. It may take effect or be lost, and so may \
    later commands of this connection, which is closed.\r\n";

impl ServerCore {
    /// Like [`ServerCore::collect_output`], without the replies that wait for replicas.
    #[inline]
    pub(crate) fn collect_confirmed(&mut self, mut act: impl FnMut(Output)) {
        match self.waits_for_replicas() || !self.replication.held.is_empty() {
            true => self.hold_unconfirmed(&mut act),
            false => self.collect_output(act),
        }
    }

    /// True if replies to writes wait for replicas while this server is a primary.
    #[inline]
    pub(crate) fn waits_for_replicas(&self) -> bool {
        self.settings.replication.replicas_before_reply > 0
    }

    /// True if output of `conn` waits for replicas.
    pub(crate) fn holds_for_replicas(&self, conn: ConnId) -> bool {
        self.replication.held.reign_of(conn).is_some()
    }

    fn hold_unconfirmed(&mut self, act: &mut dyn FnMut(Output)) {
        let mut outputs = Vec::new();
        self.collect_output(|output| outputs.push(output));
        let told = self.process.append_only.progress.reach().told;
        for output in outputs {
            let conn = match output {
                Output::Send(conn, _)
                | Output::SendSpliced(conn, _)
                | Output::CloseAfterSend(conn) => Some(conn),
                Output::Close(_) | Output::PauseReceive(_) | Output::ResumeReceive(_) => None,
            };
            match conn.and_then(|conn| Some((conn, self.take_mark(conn)?))) {
                None => act(output),
                Some((conn, reign)) => self.replication.held.push(Held {
                    conn,
                    output,
                    reign,
                    told,
                    since: self.steady,
                }),
            }
        }
        for conn in self.release_confirmed(act) {
            self.statistics.counts.unconfirmed_disconnections += 1;
            self.closed(conn);
            act(Output::Send(conn, UNCONFIRMED.to_vec()));
            act(Output::CloseAfterSend(conn));
        }
    }

    /// Period whose replicas must confirm the next output of `conn`. The client stays marked while commands are unanswered.
    fn take_mark(&mut self, conn: ConnId) -> Option<ReignNumber> {
        let mark = self.connections.get_mut(conn).and_then(|connection| {
            let mark = &mut connection.replication.unconfirmed;
            match connection.pipeline.is_idle() {
                true => mark.take(),
                false => *mark,
            }
        });
        mark.or_else(|| self.replication.held.reign_of(conn))
    }

    /// Passes confirmed output to `act`. Returns the connections whose replies have failed.
    fn release_confirmed(&mut self, act: &mut dyn FnMut(Output)) -> Vec<ConnId> {
        if self.replication.held.is_empty() {
            return Vec::new();
        }
        let timeout = i64::from(self.settings.replication.replicas_before_reply_timeout);
        let (me, now) = (self.me(), self.steady);
        let mut state = self.process.replication.members.lock();
        let fate = |held: &Held| {
            let reign = state.reign.as_ref();
            match reign.map_or(Fate::Failed, |it| it.fate(held.reign, held.told)) {
                Fate::Open if now.0 - held.since.0 >= timeout => Fate::Failed,
                fate => fate,
            }
        };
        let mut confirmed = Vec::new();
        let failed = self.replication.held.release(fate, |it| confirmed.push(it));
        if !self.replication.held.is_empty() {
            state.waiting.insert(me);
        }
        drop(state);
        confirmed.into_iter().for_each(act);
        failed.into_iter().collect()
    }
}
