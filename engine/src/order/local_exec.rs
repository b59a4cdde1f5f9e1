//! EXEC while the client's core holds all keys. Its commands then run one after the other, as in
//! Redis, without a block or a transaction.

use super::core::{Core, Request};
use super::plan::{Plan, plan_on};
use super::script::is_script;
use crate::command::args::Args;
use crate::command::execute::execute_in;
use crate::command::table::{CommandId, table};
use crate::effect::log_form::EntryPosition;
use crate::shard::context::ShardContext;
use crate::shard::meter::Paused;

/// A running EXEC. Nothing else may run on its shard until its [end](LocalExec::end).
#[must_use]
pub struct LocalExec {
    request: Request,
    /// Number of commands that have run.
    ran: u32,
    /// The time of EXEC itself, for which its commands don't count.
    paused: Paused,
}

impl LocalExec {
    /// None unless all `commands` can run at once.
    pub fn begin<'a>(
        core: &mut Core,
        request: Request,
        mut commands: impl Iterator<Item = (CommandId, Args<'a>)>,
    ) -> Option<Self> {
        let shard = core.shard_ref();
        let runs_here = |(command, args): (CommandId, Args<'a>)| {
            let row = table().row(command);
            !is_script(row)
                && matches!(plan_on(shard, row, &args), Ok(Plan::One(owner)) if owner == core.me())
        };
        let is_free =
            !request.must_travel && core.participant.is_unhindered() && shard.tier.is_none();
        if core.placement.shards() > 1 || !is_free || !commands.all(runs_here) {
            return None;
        }
        let paused = shard.meter.pause();
        core.begin_own();
        core.shard().meter.start();
        Some(LocalExec {
            request,
            ran: 0,
            paused,
        })
    }

    /// Runs the next command, and appends its reply to `out`. Returns its duration in the meter's unit.
    pub fn run(
        &mut self,
        core: &mut Core,
        command: CommandId,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) -> u64 {
        let (
            Request {
                db, now, caller, ..
            },
            participant,
        ) = (self.request, &mut core.participant);
        let changes = participant.shard.changes;
        participant.shard.log.position = EntryPosition::Unit(participant.now.unit(), self.ran);
        self.ran += 1;
        let widened = super::widening::widen(&participant.shard, command, args);
        execute_in(
            &mut ShardContext::new(&mut participant.shard, db, now, caller),
            table().row(widened.as_ref().map_or(command, |widened| widened.command)),
            &widened
                .as_ref()
                .map_or(*args, |widened| widened.args.as_args()),
            out,
        );
        participant.record(changes, db, args);
        participant.shard.meter.lap(command)
    }

    /// Serves the clients that the commands have unblocked.
    pub fn end(self, core: &mut Core) {
        core.serve_after(self.request.now);
        core.shard().meter.resume(self.paused);
    }
}
