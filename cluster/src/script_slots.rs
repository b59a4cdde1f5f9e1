//! The slots that a script may access on a node of a cluster. Its declared keys have passed the gate; its commands may name others.

use std::cell::Cell;

use crate::redirect::{Access, Presence, Refusal, Route, Service};
use crate::slots::Slot;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::route::{Merge, Route as Class};
use engine::command::table::{CommandId, table};
use engine::keyspace::key::Key;
use engine::order::script::ScriptShard;
use engine::shard::DbIndex;
use engine::shard::context::Caller;

use crate::routing::{Kind, LocalView, Spread, each_key, slot_of_glob};

const NOT_LOCAL: CommandError =
    CommandError::new("ERR Script attempted to access a non local key in a cluster node");
const UNSERVED: CommandError =
    CommandError::new("ERR Script attempted to access a slot not served");
const OTHER_SLOT: CommandError =
    CommandError::new("ERR Script attempted to access keys that do not hash to the same slot");
const DOWN: CommandError =
    CommandError::new("ERR Script attempted to execute a command while the cluster is down");
const ONLY_READS: CommandError = CommandError::new(
    "ERR Script attempted to execute a write command while the cluster is down and readonly",
);

/// The configuration of a node, as far as it concerns scripts.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// The service while the cluster is down.
    pub when_down: Service,
    /// `cluster-cross-slot`.
    pub cross_slot: bool,
    /// Returns true if errors are those of Redis 8.
    pub is_redis_8: fn() -> bool,
}

/// State of the cluster when a script began.
#[derive(Clone, Debug)]
pub struct ScriptSlots {
    view: LocalView,
    service: Service,
    is_redis_8: fn() -> bool,
    /// Slot of the declared keys.
    declared: Option<Slot>,
    /// The declared keys, if their slot is open. The gate has found them here.
    present: Vec<Box<[u8]>>,
    /// Slot of the script's first key, declared or not.
    first: Cell<Option<Slot>>,
    /// True if its commands may be in different slots.
    is_free: bool,
    /// True if even a single command may have keys of several slots (`cluster-cross-slot`, `plain-port`).
    mixes: bool,
    /// True if its caller takes the cluster for one server.
    is_of_plain_port: bool,
}

impl ScriptSlots {
    /// Describes the script that `command` runs. With `is_free` it is not bound to one slot.
    #[inline]
    pub fn new(
        view: LocalView,
        rules: Rules,
        caller: Caller,
        command: CommandId,
        args: &Args<'_>,
        is_free: bool,
    ) -> Self {
        let (declared, mut present) = (Spread::of(command, args).first, Vec::new());
        if declared.is_some_and(|slot| view.is_open(slot)) {
            each_key(command, args, |key| present.push(key.into()));
        }
        // The gate has admitted the script by the same rule. A stricter one would stop it halfway.
        let mixes = rules.cross_slot || caller.is_of_plain_port();
        ScriptSlots {
            service: if view.is_ok {
                Service::Up
            } else {
                rules.when_down
            },
            is_redis_8: rules.is_redis_8,
            view,
            declared,
            present,
            first: Cell::new(declared),
            is_free: is_free || mixes,
            mixes,
            is_of_plain_port: caller.is_of_plain_port(),
        }
    }

    /// Takes a newer view if this node has lost slots in it. A write of the script to such a slot would be lost.
    pub fn note_lost_slots(&mut self, view: &LocalView) {
        if !self.view.mine.is_subset(&view.mine) {
            self.view.clone_from(view);
        }
    }

    /// Checks a command of the script, which runs on `shard`.
    ///
    /// # Errors
    /// The reply to the command.
    #[inline]
    pub fn admit(
        &self,
        command: CommandId,
        args: &Args<'_>,
        shard: Option<&ScriptShard<'_>>,
    ) -> Result<(), CommandError> {
        if self.is_of_plain_port && self.needs_other_nodes(command, args) {
            let name = table().full_name(command);
            return Err(CommandError::with(format!(
                "ERR '{name}' is not available on plain-port within a script, as it would cover only one node"
            )));
        }
        let kind = Kind::of(command);
        let spread = Spread::of(command, args);
        if spread.is_mixed && !self.mixes {
            let name = table().full_name(command);
            return Err(match (self.is_redis_8)() {
                true => CommandError::with(format!(
                    "ERR Command '{name}' in script attempted to access keys that don't hash to the same slot"
                )),
                false => NOT_LOCAL,
            });
        }
        let access = Access {
            writes: table().row(command).flags.contains(Flags::WRITE),
            is_channel: kind.is_channel(),
            // A script that declares keys runs on a replica only after READONLY.
            reads_replicas: true,
            ..Access::default()
        };
        let mut result = Ok(());
        each_key(command, args, |key| {
            if result.is_ok() {
                let slot = spread.first.filter(|_| !spread.is_mixed);
                result = self.admit_key(key, slot.unwrap_or_else(|| Slot::of(key)), access, shard);
            }
        });
        result.and_then(|()| kind.check(args, self.is_redis_8))
    }

    /// True if a command concerns all keys, or all that match a pattern, and other nodes may have some.
    fn needs_other_nodes(&self, command: CommandId, args: &Args<'_>) -> bool {
        let pattern = match Class::of(command) {
            Class::Everywhere(Merge::Concat) => args.get(1),
            Class::Everywhere(_) => None,
            Class::Scan => (2..args.len())
                .step_by(2)
                .rfind(|at| args.is(*at, "match"))
                .and_then(|at| args.get(at + 1)),
            _ => return false,
        };
        let view = &self.view;
        match pattern.and_then(slot_of_glob) {
            Some(slot) => !view.mine.contains(slot) || view.is_open(slot),
            None => view.mine.len() < view.owned() || !view.migrating.is_empty(),
        }
    }

    #[inline]
    fn admit_key(
        &self,
        key: &[u8],
        slot: Slot,
        mut access: Access,
        shard: Option<&ScriptShard<'_>>,
    ) -> Result<(), CommandError> {
        // A script that declares keys of a slot which is being imported runs only after ASKING.
        access.is_asking = self.declared == Some(slot);
        let mut route = self.view.route(slot, access, self.service);
        if route == Route::NeedsPresence && self.is_present(key, shard) {
            access.presence = Some(Presence::All);
            route = self.view.route(slot, access, self.service);
        }
        match route {
            Route::Here => {}
            Route::Refused(Refusal::Down) => return Err(DOWN),
            Route::Refused(Refusal::OnlyReads) => return Err(ONLY_READS),
            Route::Refused(Refusal::Unserved) if (self.is_redis_8)() => return Err(UNSERVED),
            _ => return Err(NOT_LOCAL),
        }
        let first = self.first.get().unwrap_or(slot);
        self.first.set(Some(first));
        match self.is_free || first == slot {
            true => Ok(()),
            false => Err(OTHER_SLOT),
        }
    }

    /// True if a key is known to be on this node. Undeclared keys of other shards can't be looked up from here.
    fn is_present(&self, key: &[u8], shard: Option<&ScriptShard<'_>>) -> bool {
        let exists = |script_shard: &ScriptShard<'_>| {
            let shard = script_shard.shard();
            let entry = shard.database(DbIndex(0)).get(Key::new(key, shard.seed()));
            entry.is_some_and(|entry| entry.expiry().is_none_or(|at| at > script_shard.now()))
        };
        self.present.iter().any(|declared| **declared == *key) || shard.is_some_and(exists)
    }
}
