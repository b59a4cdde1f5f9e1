//! Adds keys to a command that it does not name, as its [`Relation`] asks. For example:
//!
//! ```text
//!   TS.ADD raw 5 1.5  ──the directory has (raw, hourly)──>  a hidden command on the keys hourly and raw, which carries these words
//! ```
//!
//! Locks, the tier, snapshots and the undoing of scripts then see an ordinary command on several keys. The log gets the original.
//!
//! Invariants:
//! - A relation enters the directory when its command is planned. So each command that is planned later has the keys, even if the first
//!   has not run yet. That covers pipelines, an AOF and the stream of a primary. A transaction that is planned only once it has all locks
//!   enters its relations before, or keeps its sender waiting; see [`Core::relate_leading`].
//! - A command that was planned earlier, and yet runs later, changes nothing if it lacks a key. The server prevents that order
//!   where it can, see [`Core::relate_early`].

use std::sync::Arc;

use super::core::{Core, Queued, Request, Submitted, answer_error};
use super::plan::{Plan, plan_on};
use super::transaction::{Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::key_positions;
use crate::command::relation::{Registration, Relation, WideCall, Widens};
use crate::command::spec::Command;
use crate::command::table::{CommandId, table};
use crate::shard::Shard;

/// Most relations that a command enters while earlier ones are planned and have not run. A temporary name collects the relations of
/// all series that were renamed through it meanwhile, and each RENAME passes all of them on. Their number would grow with the square.
const MAX_ENTERED: usize = 16;

/// The first commands of a queue, which may be planned together.
pub struct Leading {
    /// Number of these commands.
    pub count: usize,
    /// The relations that they may create.
    pub registrations: Vec<Registration>,
}

/// The command that runs instead of a client's.
pub(super) struct Widened {
    pub command: CommandId,
    pub args: OwnedArgs,
    /// The relations that it may create. The shards have their own registrations once it has run.
    pub registrations: Vec<Registration>,
}

/// None if the command can run as it is.
#[inline(always)]
pub(super) fn widen(shard: &Shard, command: CommandId, args: &Args<'_>) -> Option<Widened> {
    widen_by(table().row(command).relation()?, shard, command, args)
}

fn widen_by(
    relation: &Relation,
    shard: &Shard,
    command: CommandId,
    args: &Args<'_>,
) -> Option<Widened> {
    let row = table().row(command);
    let registrations = (relation.creates)(&shard.related_keys, args);
    let may_need_keys = match relation.widens {
        Widens::Always => true,
        Widens::IfRelated(applies) => !shard.related_keys.is_empty() && applies(args),
        Widens::IfCreating => !registrations.is_empty(),
    };
    if !may_need_keys {
        return None;
    }
    let Some(wide) = table().registered(command).wide else {
        return Some(Widened {
            command,
            args: OwnedArgs::copy(args),
            registrations,
        });
    };
    let named = key_positions(row.keys, args);
    let mut related: Vec<Arc<[u8]>> = Vec::new();
    for at in &named {
        shard.related_keys.related(args.at(*at), &mut related);
    }
    if related.is_empty() && !matches!(relation.widens, Widens::Always) {
        return None;
    }
    let keys = named
        .iter()
        .map(|at| args.at(*at))
        .chain(related.iter().map(|key| &**key))
        .collect();
    Some(Widened {
        command: wide,
        args: WideCall::words(command, keys, args),
        registrations,
    })
}

impl Core {
    /// Enters the relations that a command may create. If all cores answer a question before it is submitted, no write can miss them.
    pub fn relate_early(&self, row: &Command, args: &Args<'_>) -> Vec<Registration> {
        row.relation().map_or_else(Vec::new, |relation| {
            (relation.creates)(&self.shard_ref().related_keys, args)
        })
    }

    /// True if a command would enter so many relations that it should be planned only when the earlier ones have run.
    #[inline]
    pub fn relates_many(&self, command: CommandId, args: &Args<'_>) -> bool {
        self.relate_early(table().row(command), args).len() > MAX_ENTERED
    }

    /// Enters the relations of queued commands in their order, up to the first one that [relates many](Core::relates_many).
    pub fn relate_leading<'q>(&self, queue: impl Iterator<Item = &'q Queued>) -> Leading {
        let (mut count, mut registrations) = (0, Vec::new());
        for queued in queue {
            if let Some(command) = queued.command {
                let created = self.relate_early(table().row(command), &queued.args.as_args());
                if created.len() > MAX_ENTERED {
                    break;
                }
                registrations.extend(created);
            }
            count += 1;
        }
        Leading {
            count,
            registrations,
        }
    }

    /// True if a command can run at once without its related keys, see [`Relation::spares_related`].
    #[inline]
    pub(super) fn spares_related_keys(
        &self,
        request: Request,
        row: &Command,
        args: &Args<'_>,
    ) -> bool {
        let Some(spares) = row.relation().and_then(|relation| relation.spares_related) else {
            return false;
        };
        !self.shard_ref().related_keys.is_empty()
            && self.runs_at_once(self.placement.of_key(args.at(1)), request, row, args)
            && spares(args, self.shard_ref(), request.db, request.now)
    }

    pub(super) fn submit_widened(
        &mut self,
        request: Request,
        widened: Widened,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(widened.command);
        let args = widened.args.as_args();
        match plan_on(self.shard_ref(), row, &args) {
            Err(error) => answer_error(&error, out),
            Ok(Plan::One(shard)) if self.runs_at_once(shard, request, row, &args) => {
                self.run_now(request, row, &args, out)
            }
            Ok(plan) => {
                let unit = Unit {
                    registrations: widened.registrations,
                    ..Unit::new(
                        widened.command,
                        request.db,
                        widened.args,
                        plan,
                        self.placement.shards(),
                    )
                };
                self.begin(request, vec![unit], false, None, None)
            }
        }
    }

    /// Turns the finished units of a transaction back into the client's commands, under which statistics and logs list them.
    pub(super) fn narrow(&mut self, transaction: &mut Transaction) {
        for unit in transaction.units.iter_mut().filter(|unit| unit.is_wide()) {
            let wide = std::mem::take(&mut unit.args);
            let call = WideCall::of(&wide.as_args());
            self.shard().meter.record(call.command, unit.took);
            unit.command = Some(call.command);
            unit.args = OwnedArgs::copy(&call.args);
        }
    }
}

impl Unit {
    pub(super) fn is_wide(&self) -> bool {
        self.command
            .is_some_and(|command| command.index() >= table().len())
    }
}
