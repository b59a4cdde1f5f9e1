//! Core 0's part in replaying an append-only file: sends commands to their shards. `replay.rs` has the state.

use super::{REPLAY, Step, queued};
use crate::commands::listing::is_script;
use crate::config::topic::replication::PropagationError;
use crate::core::ServerCore;
use crate::log::recorded::Refusal;
use crate::scripting::library_change::{LibraryChange, Made};
use engine::command::args::Args;
use engine::command::table::{CommandId, table};
use engine::order::ExecReply;
use engine::order::ShardId;
use engine::order::block::Client;
use engine::order::core::{Request, Submitted};
use engine::shard::DbIndex;
use engine::shard::context::Caller;

/// Largest number of steps that run at the same time.
const MOST_UNDER_WAY: u64 = 4096;

impl ServerCore {
    /// On core 0: starts queued steps, up to the limit of steps that run at the same time. Always returns false, as the end of
    /// each step leads to the next call.
    pub(crate) fn replay_some(&mut self) -> bool {
        if self.me() != ShardId(0) || !self.process.append_only.replay.is_under_way() {
            return false;
        }
        let process = self.process.clone();
        while self.log.replaying.under_way < MOST_UNDER_WAY {
            let is_early = matches!(self.log.replaying.steps.peek(), Some(Step::Session(..)));
            if is_early && self.log.replaying.under_way > 0 {
                break;
            }
            let Some(step) = self.log.replaying.steps.next() else {
                let Some(steps) = process.append_only.replay.queue().pop_front() else {
                    break;
                };
                process.append_only.replay.progress.notify_all();
                self.log.replaying.steps = steps.into_iter().peekable();
                continue;
            };
            self.log.replaying.under_way += 1;
            self.replay(step);
        }
        false
    }

    fn replay(&mut self, step: Step) {
        let command = match &step {
            Step::Command(id, ..) | Step::Session(id, _) => Some(*id),
            Step::Exec(queue) => queue.first().and_then(|queued| queued.command),
        };
        let place = command.map_or(0, |id| id.index() as u32);
        let request = |db| Request {
            client: Client {
                connection: REPLAY,
                place,
            },
            caller: Caller::default(),
            db,
            must_travel: true,
            now: self.data_now(),
        };
        match step {
            Step::Command(id, db, args) => {
                let mut reply = Vec::new();
                let request = request(db);
                match self.engine.submit(request, id, &args.as_args(), &mut reply) {
                    Submitted::Done => self.replayed(place, &reply),
                    Submitted::NeedsAllLocks | Submitted::NeedsKeyLocks => {
                        self.run_under_all_locks(request, vec![queued(id, db, args)], false, None)
                    }
                    _ => {}
                }
            }
            Step::Exec(queue) => {
                let request = request(DbIndex(0));
                let mut commands = queue.iter().filter_map(|queued| queued.command);
                if commands.any(is_script) {
                    self.run_under_all_locks(request, queue, true, None);
                } else {
                    self.engine.submit_exec(request, queue, None);
                }
            }
            Step::Session(id, args) => {
                self.replay_session(id, &args.as_args());
                self.replayed(place, b"");
            }
        }
    }

    /// Runs a command that belongs to no shard. Those in files change function libraries or load scripts; others leave no
    /// lasting effect.
    fn replay_session(&mut self, id: CommandId, args: &Args<'_>) {
        let change = match table().full_name(id) {
            "script|load" => self
                .scripting
                .pool
                .borrow_mut()
                .load(args.at(2))
                .map(|_| None),
            _ => LibraryChange::of(id, args),
        };
        let libraries = &self.process.libraries;
        let made = change
            .and_then(|change| change.map_or(Ok(Made::Done), |change| change.make(libraries)));
        if let Err(error) = made {
            self.replay_failed(table().full_name(id), error.line().as_bytes());
        }
    }

    /// Logs and counts a command that has failed. It ends the load if the cause is a limit of this server, or if
    /// `propagation-error-behavior` says so.
    #[cold]
    fn replay_failed(&mut self, name: &str, error: &[u8]) {
        let text = String::from_utf8_lossy(error.trim_ascii_end());
        tracing::warn!(
            "== CRITICAL == This server is sending an error to its AOF-loading-client: '{text}' after processing the command \
             '{name}'"
        );
        self.statistics.counts.unexpected_errors += 1;
        if self.settings.replication.propagation_error_behavior == PropagationError::Panic {
            tracing::warn!("The process ends, as propagation-error-behavior says");
            std::process::exit(1);
        }
        if let Some(refusal) = Refusal::after(name, error) {
            self.process
                .append_only
                .replay
                .failure()
                .get_or_insert(refusal);
        }
    }

    /// Handles the replies to the commands of a replayed transaction.
    pub(crate) fn replayed_pieces(&mut self, pieces: &[ExecReply]) {
        for piece in pieces {
            if let ExecReply::Reply(command, reply) = piece
                && let Some(error) = reply.strip_prefix(b"-")
            {
                self.replay_failed(table().full_name(*command), error);
            }
        }
        self.replayed(0, b"");
    }

    /// Counts a replayed step that has run. `command` is the number of its command.
    pub(crate) fn replayed(&mut self, command: u32, reply: &[u8]) {
        if let Some(error) = reply.strip_prefix(b"-") {
            let id = table().ids().nth(command as usize);
            self.replay_failed(id.map_or("", |id| table().full_name(id)), error);
        }
        self.log.replaying.under_way -= 1;
        let replay = &self.process.append_only.replay;
        replay.answered();
        replay.progress.notify_all();
    }
}
