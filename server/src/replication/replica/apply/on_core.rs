//! Methods of [`ServerCore`] for `apply.rs`, which has the state and its invariants.

use super::{Applying, STREAM, Step};
use crate::commands::listing::is_script;
use crate::config::topic::replication::PropagationError;
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::log::recorded::{Admitted, Refusal, admit};
use crate::replication::replica::under_way::{Tag, UnderWay};
use crate::sessions::Connection;
use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::ExecReply;
use engine::order::block::Client;
use engine::order::core::{Queued, Request, Submitted};
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use replication::replica::Unit;
use runtime::net::{ConnId, PeerAddr};
use std::collections::VecDeque;

impl ServerCore {
    /// Submits the complete units that have arrived, up to the limit of [`UnderWay`].
    ///
    /// # Errors
    /// The stream is malformed.
    pub(in crate::replication::replica) fn apply_units(
        &mut self,
        applying: &mut Applying,
    ) -> Result<(), String> {
        loop {
            let is_held = !self.apply_waiting(applying) || applying.under_way.is_full();
            if is_held || applying.refusal.is_some() {
                return Ok(());
            }
            let Applying {
                units,
                waiting,
                under_way,
                sent,
                tells,
                is_member,
                last,
                refusal,
                durable,
            } = applying;
            let selected = units.db();
            let next = units.take_next();
            let next = next.map_err(|_| "Protocol error from the primary".to_owned())?;
            let Some((unit, bytes)) = next else {
                return Ok(());
            };
            let size = bytes.len();
            let admitted = match unit {
                Unit::Nothing => Ok(()),
                Unit::Notice(notice) if *is_member => {
                    self.learn(notice);
                    Ok(())
                }
                Unit::Asked | Unit::Notice(_) => {
                    *tells = true;
                    durable.request();
                    Ok(())
                }
                Unit::Command(db, words) => {
                    admit(&words, db, &self.engine.shard_ref().limits).map(|admitted| {
                        let (id, words) = match &admitted {
                            Admitted::Verbatim(id) => (*id, words),
                            Admitted::Translated(id, words) => (*id, words.as_args()),
                            Admitted::Nothing => return,
                        };
                        *last = Some(id);
                        match runs_alone(id) {
                            true => waiting.push_back(Step::Alone(id, db, OwnedArgs::copy(&words))),
                            false => {
                                *refusal = self.submit_of_stream(under_way, db, id, &words, size)
                            }
                        }
                    })
                }
                Unit::Exec(queue) => self.plan_exec(waiting, queue, size),
            };
            match admitted {
                Ok(()) => sent.extend_from_slice(bytes),
                Err(refused) => {
                    // Snapshots record the database at the offset, which is that before the unit.
                    units.select(selected);
                    self.complain(&refused.command, refused.reason());
                    *refusal = Some(refused);
                }
            }
        }
    }

    /// Submits all complete units that have arrived, without a limit, before the link ends.
    ///
    /// # Errors
    /// The stream is malformed.
    pub(in crate::replication::replica) fn apply_rest(
        &mut self,
        applying: &mut Applying,
    ) -> Result<(), String> {
        loop {
            let (before, under_way) = (applying.units.waiting(), applying.under_way);
            // No limit is needed: the caller then requests all locks, and so waits until these units have run.
            applying.under_way = UnderWay::default();
            let result = self.apply_units(applying);
            applying.under_way.add(under_way);
            result?;
            if applying.units.waiting() == before {
                return Ok(());
            }
        }
    }

    /// Submits the parts of units that waited for earlier ones. Returns false if one still has to wait.
    fn apply_waiting(&mut self, applying: &mut Applying) -> bool {
        while let Some(step) = applying.waiting.pop_front() {
            match step {
                Step::Exec(queue, size) => {
                    let tag = Tag::new(exec(), size);
                    applying.under_way.begin(tag);
                    let request = self.stream_request(tag, DbIndex(0));
                    self.engine.submit_exec(request, queue, None);
                }
                step if !applying.under_way.is_empty() => {
                    applying.waiting.push_front(step);
                    return false;
                }
                Step::Alone(id, db, args) if is_script(id) => {
                    let tag = Tag::new(id, 0);
                    applying.under_way.begin(tag);
                    let request = self.stream_request(tag, db);
                    self.run_under_all_locks(request, vec![queued(id, db, args)], false, None);
                }
                Step::Alone(id, db, args) => {
                    let refusal = self.answer_stream(id, db, &args);
                    applying.refusal = applying.refusal.take().or(refusal);
                }
            }
        }
        true
    }

    /// Splits a transaction of the stream: the commands that run on shards form one transaction, the others follow it.
    ///
    /// # Errors
    /// One of its commands can't run here. None of them runs then.
    fn plan_exec(
        &mut self,
        waiting: &mut VecDeque<Step>,
        queue: Vec<replication::replica::Queued>,
        size: usize,
    ) -> Result<(), Refusal> {
        let (mut data, mut alone) = (Vec::new(), Vec::new());
        for replication::replica::Queued { db, words } in queue {
            let (id, words) = match admit(&words.as_args(), db, &self.engine.shard_ref().limits)? {
                Admitted::Verbatim(id) => (id, words),
                Admitted::Translated(id, words) => (id, words),
                Admitted::Nothing => continue,
            };
            match runs_alone(id) {
                true => alone.push(Step::Alone(id, db, words)),
                false => data.push(queued(id, db, words)),
            }
        }
        let commands = data.iter().filter_map(|queued| queued.command);
        commands.for_each(|id| self.statistics.called(id));
        if !data.is_empty() {
            waiting.push_back(Step::Exec(data, size));
        }
        waiting.extend(alone);
        Ok(())
    }

    /// Submits a command that runs on shards. Returns its refusal if it ran at once, and failed at a limit of this server.
    fn submit_of_stream(
        &mut self,
        under_way: &mut UnderWay,
        db: DbIndex,
        id: CommandId,
        words: &Args<'_>,
        size: usize,
    ) -> Option<Refusal> {
        self.statistics.called(id);
        let mut reply = Vec::new();
        let tag = Tag::new(id, size);
        under_way.begin(tag);
        let request = self.stream_request(tag, db);
        let queue = || vec![queued(id, db, OwnedArgs::copy(words))];
        if may_wait(id) {
            self.engine.submit_exec(request, queue(), None);
            return None;
        }
        match self.engine.submit(request, id, words, &mut reply) {
            Submitted::Done => {
                under_way.end(tag);
                return self.check_applied(id.index(), &reply);
            }
            Submitted::NeedsAllLocks | Submitted::NeedsKeyLocks => {
                self.run_under_all_locks(request, queue(), false, None);
            }
            Submitted::Pending | Submitted::Waiting(_) | Submitted::PendingAlone => {}
        }
        None
    }

    fn stream_request(&self, tag: Tag, db: DbIndex) -> Request {
        let place = tag.to_bits();
        Request {
            client: Client {
                connection: STREAM,
                place,
            },
            caller: Caller::applying(),
            db,
            must_travel: true,
            now: self.now,
        }
    }

    /// Executes a command of the stream that runs outside shards, for example PUBLISH.
    fn answer_stream(&mut self, id: CommandId, db: DbIndex, args: &OwnedArgs) -> Option<Refusal> {
        let user = self.users.users.default_user().clone();
        let nobody = ConnId::from_bits(STREAM);
        let nowhere = || PeerAddr::Unix(std::path::Path::new("").into());
        let (peer, local) = (nowhere(), nowhere());
        let mut connection = Connection::new(nobody, self.me(), 0, peer, local, self.steady, user);
        // These commands use no keys, so the stream may have selected a database that does not exist here.
        if db.0 < self.settings.general.databases {
            connection.db = db;
        }
        let mut reply = Vec::new();
        let args = args.as_args();
        self.call_session(&mut connection, id, &args, Waiting::NoReply, &mut reply);
        self.check_applied(id.index(), &reply)
    }

    /// Handles the reply to a unit of the stream. `place` is the [`Tag`] of its request.
    pub(crate) fn applied(&mut self, place: u32, reply: &[u8]) {
        let refusal = self.check_applied(Tag::from_bits(place).command.into(), reply);
        self.end_unit(place, refusal);
    }

    /// Handles the replies to the commands of a transaction of the stream.
    pub(crate) fn applied_pieces(&mut self, place: u32, pieces: &[ExecReply]) {
        let mut refusal = None;
        for piece in pieces {
            if let ExecReply::Reply(command, reply) = piece {
                refusal = refusal.or(self.check_applied(command.index(), reply));
            }
        }
        self.end_unit(place, refusal);
    }

    fn end_unit(&mut self, place: u32, refusal: Option<Refusal>) {
        if let Some(followed) = &mut self.replication.followed {
            let applying = &mut followed.applying;
            applying.under_way.end(Tag::from_bits(place));
            applying.refusal = applying.refusal.take().or(refusal);
        }
    }

    /// Reports a reply that is an error. Returns a refusal if the command failed at a limit of this server.
    #[inline]
    fn check_applied(&mut self, command: usize, reply: &[u8]) -> Option<Refusal> {
        let error = reply.strip_prefix(b"-")?;
        let name = table()
            .ids()
            .nth(command)
            .map_or("", |id| table().full_name(id));
        self.complain(name, &String::from_utf8_lossy(error.trim_ascii_end()));
        let refusal = Refusal::after(name, error)?;
        // The offset includes the command, so no server may take this data for a part of the primary's history.
        self.replace_history(None);
        Some(refusal)
    }

    /// Logs and counts that a command failed here which succeeded on the primary. Ends the process if
    /// `propagation-error-behavior` says so; as in Redis, not on a writable replica, whose clients may have caused the error.
    #[cold]
    fn complain(&mut self, name: &str, error: &str) {
        tracing::warn!(
            "== CRITICAL == This replica is sending an error to its master: '{error}' after processing the command '{name}'"
        );
        self.statistics.counts.unexpected_errors += 1;
        let wanted = &self.settings.replication;
        if wanted.read_only && wanted.propagation_error_behavior != PropagationError::Ignore {
            tracing::warn!("The process ends, as propagation-error-behavior says");
            std::process::exit(1);
        }
    }
}

/// Command under which a whole transaction is counted: EXEC.
fn exec() -> CommandId {
    table().top(b"exec").expect("EXEC is a command")
}

/// True if a command must wait until all earlier units have run.
fn runs_alone(id: CommandId) -> bool {
    matches!(table().row(id).run, Run::Session(_)) || is_script(id)
}

/// True if the command can block a client. Applied from the stream it must not block, so it runs as in a transaction.
fn may_wait(id: CommandId) -> bool {
    table().row(id).flags.contains(Flags::BLOCKING)
}

fn queued(id: CommandId, db: DbIndex, args: OwnedArgs) -> Queued {
    Queued {
        command: Some(id),
        db,
        args,
    }
}
