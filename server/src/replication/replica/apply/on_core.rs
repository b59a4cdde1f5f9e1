//! Methods of [`ServerCore`] for `apply.rs`, which has the state and its invariants.

use super::{Applying, STREAM, Step};
use crate::commands::listing::is_script;
use crate::config::topic::replication::PropagationError;
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::replication::replica::under_way::{Tag, UnderWay};
use crate::sessions::Connection;
use engine::command::args::OwnedArgs;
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
            if !self.apply_waiting(applying) || applying.under_way.is_full() {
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
            } = applying;
            let next = units.take_next();
            let next = next.map_err(|_| "Protocol error from the primary".to_owned())?;
            let Some((unit, bytes)) = next else {
                return Ok(());
            };
            sent.extend_from_slice(bytes);
            let size = bytes.len();
            match unit {
                Unit::Nothing => {}
                Unit::Notice(notice) if *is_member => self.learn(notice),
                Unit::Asked | Unit::Notice(_) => *tells = true,
                Unit::Command(db, words) => {
                    match table().resolve(&words).inspect(|id| *last = Some(*id)) {
                        Err(error) => self.complain(
                            &String::from_utf8_lossy(words.at(0)),
                            error.line().as_bytes(),
                        ),
                        Ok(id) if runs_alone(id) => {
                            waiting.push_back(Step::Alone(id, db, OwnedArgs::copy(&words)))
                        }
                        Ok(id) if may_wait(id) => {
                            self.statistics.called(id);
                            let queue = vec![queued(id, db, OwnedArgs::copy(&words))];
                            under_way.begin(Tag::new(id, size));
                            let request = self.stream_request(Tag::new(id, size), db);
                            self.engine.submit_exec(request, queue, None);
                        }
                        Ok(id) => {
                            self.statistics.called(id);
                            self.submit_of_stream(under_way, db, id, &words, size);
                        }
                    }
                }
                Unit::Exec(queue) => self.plan_exec(waiting, queue, size),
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
                Step::Alone(id, db, args) => self.answer_stream(id, db, &args),
            }
        }
        true
    }

    /// Splits a transaction of the stream: the commands that run on shards form one transaction, the others follow it.
    fn plan_exec(
        &mut self,
        waiting: &mut VecDeque<Step>,
        queue: Vec<replication::replica::Queued>,
        size: usize,
    ) {
        let (mut data, mut alone) = (Vec::new(), Vec::new());
        for replication::replica::Queued { db, words } in queue {
            match table().resolve(&words.as_args()) {
                Err(error) => {
                    let name = String::from_utf8_lossy(words.as_args().at(0)).into_owned();
                    self.complain(&name, error.line().as_bytes());
                }
                Ok(id) if runs_alone(id) => alone.push(Step::Alone(id, db, words)),
                Ok(id) => {
                    self.statistics.called(id);
                    data.push(queued(id, db, words));
                }
            }
        }
        if !data.is_empty() {
            waiting.push_back(Step::Exec(data, size));
        }
        waiting.extend(alone);
    }

    fn submit_of_stream(
        &mut self,
        under_way: &mut UnderWay,
        db: DbIndex,
        id: CommandId,
        words: &engine::command::args::Args<'_>,
        size: usize,
    ) {
        let mut reply = Vec::new();
        let tag = Tag::new(id, size);
        under_way.begin(tag);
        let request = self.stream_request(tag, db);
        match self.engine.submit(request, id, words, &mut reply) {
            Submitted::Done => {
                under_way.end(tag);
                self.check_applied(tag.command, &reply);
            }
            Submitted::NeedsAllLocks | Submitted::NeedsKeyLocks => {
                let unit = queued(id, db, OwnedArgs::copy(words));
                self.run_under_all_locks(request, vec![unit], false, None);
            }
            Submitted::Pending | Submitted::Waiting(_) | Submitted::PendingAlone => {}
        }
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
    fn answer_stream(&mut self, id: CommandId, db: DbIndex, args: &OwnedArgs) {
        let user = self.users.users.default_user().clone();
        let nobody = ConnId::from_bits(STREAM);
        let nowhere = || PeerAddr::Unix(std::path::Path::new("").into());
        let (peer, local) = (nowhere(), nowhere());
        let mut connection = Connection::new(nobody, self.me(), 0, peer, local, self.steady, user);
        connection.db = db;
        let mut reply = Vec::new();
        let args = args.as_args();
        self.call_session(&mut connection, id, &args, Waiting::NoReply, &mut reply);
        self.check_applied(id.index() as u16, &reply);
    }

    /// Handles the reply to a unit of the stream. `place` is the [`Tag`] of its request.
    pub(crate) fn applied(&mut self, place: u32, reply: &[u8]) {
        let tag = Tag::from_bits(place);
        self.check_applied(tag.command, reply);
        if let Some(followed) = &mut self.replication.followed {
            followed.applying.under_way.end(tag);
        }
    }

    /// Handles the replies to the commands of a transaction of the stream.
    pub(crate) fn applied_pieces(&mut self, place: u32, pieces: &[ExecReply]) {
        let command = Tag::from_bits(place).command;
        for piece in pieces {
            if let ExecReply::Reply(_, reply) = piece {
                self.check_applied(command, reply);
            }
        }
        self.applied(place, b"");
    }

    fn check_applied(&self, command: u16, reply: &[u8]) {
        if reply.first() == Some(&b'-') {
            let id = table().ids().nth(command as usize);
            let name = id.map_or("", |id| table().full_name(id));
            self.complain(name, &reply[1..]);
        }
    }

    /// Logs that a command failed here which succeeded on the primary, so that their data now differs. Ends the process unless
    /// `propagation-error-behavior` is `ignore`.
    #[cold]
    fn complain(&self, name: &str, error: &[u8]) {
        let error = String::from_utf8_lossy(error.trim_ascii_end()).into_owned();
        tracing::warn!(
            "== CRITICAL == This replica is sending an error to its master: '{error}' after processing the command '{name}'"
        );
        if self.settings.replication.propagation_error_behavior != PropagationError::Ignore {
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
