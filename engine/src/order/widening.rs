//! Adds keys to a command that it does not name: the targets and sources of the rules of its time series.
//!
//! ```text
//!   TS.ADD raw 5 1.5  ──the directory has (raw, hourly)──>  a hidden command on the keys hourly and raw, which carries these words
//! ```
//!
//! Locks, the tier, snapshots and the undoing of scripts then see an ordinary command on several keys. The log gets the original.
//!
//! Invariants:
//! - A relation enters the directory when its command is planned. So each command that is planned later has the keys, even if the first
//!   has not run yet. That covers pipelines, an AOF and the stream of a primary.
//! - A command that was planned earlier, and yet runs later, changes nothing if it lacks a key. The server prevents that order
//!   where it can, see [`Core::relate_early`].

use std::sync::Arc;

use super::core::{Core, Request, Submitted, answer_error};
use super::plan::{Plan, plan_on};
use super::transaction::{Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::key_positions;
use crate::command::flags::Flags;
use crate::command::relation::Relation;
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::commands::series::add::spares_targets;
use crate::commands::series::related::{Wide, WideCall};
use crate::series::directory::Registration;
use crate::shard::Shard;

/// The command that runs instead of a client's.
pub(super) struct Widened {
    pub command: CommandId,
    pub args: OwnedArgs,
    /// The relations that it may create. The shards have their own registrations once it has run.
    pub registrations: Vec<Registration>,
}

fn register(shard: &Shard, relation: Relation, args: &Args<'_>) -> Vec<Registration> {
    let directory = &shard.related_keys;
    match relation {
        Relation::Uses(_) | Relation::UsesForLatest(_) => Vec::new(),
        Relation::Creates(_) => vec![directory.register(args.at(1), args.at(2))],
        Relation::Restores(find) => find(args)
            .iter()
            .map(|other| directory.register(args.at(1), other))
            .collect(),
        Relation::Renames if directory.is_empty() || args.at(1) == args.at(2) => Vec::new(),
        Relation::Renames => {
            let mut related = Vec::new();
            directory.related(args.at(1), &mut related);
            related
                .iter()
                .map(|other| directory.register(args.at(2), other))
                .collect()
        }
    }
}

/// None if the command can run as it is.
#[inline]
pub(super) fn widen(shard: &Shard, command: CommandId, args: &Args<'_>) -> Option<Widened> {
    widen_by(table().row(command).relation()?, shard, command, args)
}

fn widen_by(
    relation: Relation,
    shard: &Shard,
    command: CommandId,
    args: &Args<'_>,
) -> Option<Widened> {
    let row = table().row(command);
    let registrations = register(shard, relation, args);
    // The steps of such a row understand only the words of a wide command.
    let is_joint = matches!(row.run, Run::Joint(..));
    let wide = match relation {
        Relation::Renames | Relation::Restores(_) if registrations.is_empty() => return None,
        Relation::Restores(_) => {
            return Some(Widened {
                command,
                args: OwnedArgs::copy(args),
                registrations,
            });
        }
        Relation::Renames => Wide::Rename,
        _ if shard.related_keys.is_empty() && !is_joint => return None,
        Relation::UsesForLatest(_) if !(2..args.len()).any(|at| args.is(at, "latest")) => {
            return None;
        }
        _ if row.flags.contains(Flags::WRITE) => Wide::Write,
        _ => Wide::Read,
    };
    let named = key_positions(row.keys, args);
    let mut related: Vec<Arc<[u8]>> = Vec::new();
    for at in &named {
        shard.related_keys.related(args.at(*at), &mut related);
    }
    if related.is_empty() && !is_joint {
        return None;
    }
    let keys = named
        .iter()
        .map(|at| args.at(*at))
        .chain(related.iter().map(|key| &**key))
        .collect();
    Some(Widened {
        command: table().wide(wide),
        args: WideCall::words(command, keys, args),
        registrations,
    })
}

impl Core {
    /// Enters the relations that a command may create. If all cores answer a question before it is submitted, no write can miss them.
    pub fn relate_early(&self, row: &Command, args: &Args<'_>) -> Vec<Registration> {
        row.relation().map_or_else(Vec::new, |relation| {
            register(self.shard_ref(), relation, args)
        })
    }

    /// True if TS.ADD can run at once without the targets of its rules. Most samples close no bucket.
    pub(super) fn can_add_alone(&self, request: Request, row: &Command, args: &Args<'_>) -> bool {
        !self.shard_ref().related_keys.is_empty()
            && self.runs_at_once(self.placement.of_key(args.at(1)), request, row, args)
            && spares_targets(args, self.shard_ref(), request.db, request.now)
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
