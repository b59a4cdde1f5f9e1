//! `flush_all`, at once or after a delay. It needs all shards, so the client's core runs it.
//!
//! Database 0 may also have the queues and indexes of Redis clients. So a flush walks the keys, one batch in each tick, and
//! deletes only the items that `maxmemory-protect` does not cover. Redis commands run between the batches. Those of memcached wait
//! for the last batch, so the flush is atomic for them.

use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::sessions::Hold;
use acl::check::may_run;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::listing::listed;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::order::ShardId;
use engine::resp::elements::{array_elements, bulk};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use memcached::{FLUSH_PASSES, flush_time};
use runtime::waiting::Waiting;
use std::sync::atomic::Ordering::Relaxed;

/// Number of keys that a batch visits.
const BATCH: &[u8] = b"256";

pub(crate) const FLUSH: Command = Command {
    head: Head::write("mc.flush", Needs::Nothing, Route::Refused).effect(WriteEffect {
        undo: Undo::Impossible,
        removes: Removes::Anything,
        check: None,
    }),
    arity: Arity::Exactly(2),
    flags: Flags::WRITE
        .union(Flags::NOSCRIPT)
        .union(Flags::PROTECTED)
        .union(Flags::NO_MULTI),
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "string",
        "1.0.0",
        "O(N) with N keys in database 0",
        "Deletes the items of database 0, at once or after a delay",
    )
    .arguments(&[Argument::new("delay", ArgumentKind::Integer)])
    .internal(),
    run: Run::Session(&Handler(flush)),
    subcommands: &[],
};

/// A later `flush_all` replaces a delayed one.
fn flush(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let at = flush_time(args.at(1), context.now)?;
    let unit = own_command("flushdb", DbIndex(0), &[b"ASYNC"]);
    if listed(b"flushdb").is_none_or(|id| {
        may_run(
            call.connection.login.user(),
            unit.db,
            id,
            &unit.args.as_args(),
        )
        .is_err()
    }) {
        return Err(CommandError::new("CLIENT_ERROR flush_all not allowed"));
    }
    context.tell_one(ShardId(0), move |core| core.delayed_flush = at);
    if at.is_some() {
        reply.ok();
        return Ok(Answered::Now);
    }
    Flush::begin(call.core, Some(waiting));
    Ok(Answered::Later)
}

/// Begins a delayed `flush_all` that is due. During a pause that would only make reads wait, too.
pub(super) fn flush_if_due(core: &mut ServerCore) {
    let (now, may_begin) = (core.context.now, !is_paused(core));
    if core
        .delayed_flush
        .take_if(|at| *at <= now && may_begin)
        .is_some()
    {
        Flush::begin(core, None);
    }
}

/// True if a flush can take its next batch.
#[inline]
pub(super) fn has_work(core: &ServerCore) -> bool {
    !core.flushes.is_empty() && !is_paused(core)
}

/// Lets each flush that has ended a batch take the next.
#[inline]
pub(super) fn continue_flushes(core: &mut ServerCore) {
    if has_work(core) {
        for flush in std::mem::take(&mut core.flushes) {
            flush.scan(core);
        }
    }
}

fn is_paused(core: &ServerCore) -> bool {
    core.sessions.pause.what(core.context.steady).is_some()
}

/// A `flush_all` that has begun.
pub(crate) struct Flush {
    /// Its client; None after a delay.
    waiting: Option<Waiting>,
    /// Index in [`FLUSH_PASSES`].
    pass: usize,
    /// The cursor of SCAN for the next batch.
    cursor: Vec<u8>,
}

impl Flush {
    fn begin(core: &mut ServerCore, waiting: Option<Waiting>) {
        core.context.process.flushes.fetch_add(1, Relaxed);
        core.flushes.push(Flush {
            waiting,
            pass: 0,
            cursor: b"0".to_vec(),
        });
    }

    /// Answers the client, and lets the commands of memcached go on.
    fn end(self, core: &mut ServerCore, error: Option<String>) {
        core.context.process.flushes.fetch_sub(1, Relaxed);
        core.context
            .tell_all(|core| core.context.release_all(Hold::Pause));
        match (self.waiting, error) {
            (Some(waiting), None) => core.reply_ok(waiting),
            (Some(waiting), Some(error)) => {
                core.reply_to(waiting, |_, _| Err(CommandError::with(error)));
            }
            (None, _) => {}
        }
    }

    /// Returns the flush if the server takes writes now. Otherwise the flush waits for the end of a pause, or fails.
    fn admit(self, core: &mut ServerCore) -> Option<Flush> {
        if is_paused(core) {
            core.flushes.push(self);
            return None;
        }
        if !core.context.process.replication.following.is_replica() {
            return Some(self);
        }
        if self.waiting.is_none() {
            tracing::warn!("A delayed flush_all is dropped, as this server is a replica now");
        }
        let error = "READONLY You can't write against a read only replica.";
        self.end(core, Some(error.to_owned()));
        None
    }

    /// Asks for the next batch of keys.
    fn scan(self, core: &mut ServerCore) {
        let Some(flush) = self.admit(core) else {
            return;
        };
        let value_type = FLUSH_PASSES[flush.pass].value_type.name().as_bytes();
        let options = [&flush.cursor[..], b"COUNT", BATCH, b"TYPE", value_type];
        let scan = own_command("scan", DbIndex(0), &options);
        core.context
            .run_as_one(vec![scan], None, move |core, replies| {
                if let Some(flush) = flush.admit(core) {
                    flush.delete(core, &replies.unwrap_or_default().concat());
                }
            });
    }

    /// Deletes the items among the keys in a reply of SCAN.
    fn delete(mut self, core: &mut ServerCore, scanned: &[u8]) {
        let [cursor, keys] = array_elements(scanned)[..] else {
            return self.fail(core, scanned);
        };
        let line = FLUSH_PASSES[self.pass].line.as_bytes();
        let keys = array_elements(keys).into_iter().filter_map(bulk);
        let deletions = keys.map(|key| own_command("mc.change", DbIndex(0), &[key, line]));
        self.cursor = bulk(cursor).unwrap_or_default().to_vec();
        core.context
            .run_as_one(deletions.collect(), None, move |core, replies| {
                let replies = replies.unwrap_or_default();
                match replies.iter().find(|reply| reply.starts_with(b"-")) {
                    Some(error) => self.fail(core, error),
                    None => self.go_on(core),
                }
            });
    }

    fn go_on(mut self, core: &mut ServerCore) {
        self.pass += usize::from(self.cursor == b"0");
        if self.pass < FLUSH_PASSES.len() {
            core.flushes.push(self);
        } else {
            self.end(core, None);
        }
    }

    /// Ends the flush after an error reply, as for a value that the tier can't read.
    fn fail(self, core: &mut ServerCore, error: &[u8]) {
        let error = String::from_utf8_lossy(error);
        let error = error.trim_start_matches('-').trim_end();
        tracing::warn!("flush_all has not deleted all items: {error}");
        self.end(core, Some(error.to_owned()));
    }
}
