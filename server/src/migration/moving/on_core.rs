//! Methods of [`ServerCore`] for `moving.rs`, which has the state and its invariants.

use super::Moving;
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::core::process::Process;
use crate::core::waiting::Waiting;
use crate::core::working_memory;
use crate::migration::options::MigrateOptions;
use crate::migration::target::{Delivery, deliver};
use crate::migration::write_blocks::WriteBlock;
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::key::slot::Slot;
use engine::order::core::Watching;
use engine::shard::DbIndex;
use std::sync::Arc;

/// Maximum number of times that the keys are sent because they change in spite of the write blocks.
const MOST_ROUNDS: u32 = 16;

const CHANGING: CommandError = CommandError::new(
    "IOERR the keys change all the time, by scripts that do not declare them. They stay, and the target instance has old \
     copies of them",
);

const NOT_PRIMARY: CommandError = CommandError::new(
    "READONLY This server has become a replica meanwhile. The keys stay, and the target instance has copies of them",
);

impl ServerCore {
    /// Runs MIGRATE for keys of `db`, and replies to its client, `waiting`.
    pub(crate) fn migrate(&mut self, options: MigrateOptions, db: DbIndex, waiting: Waiting) {
        self.migration.moves.next += 1;
        let moving = Moving {
            mover: (self.me(), self.migration.moves.next),
            is_there: vec![false; options.keys.len()],
            options: Arc::new(options),
            db,
            waiting,
            rounds: 0,
        };
        if moving.options.copies {
            return self.pack(moving);
        }
        let block = WriteBlock {
            mover: moving.mover,
            keys: moving.options.keys.as_slice().into(),
        };
        let close = move |core: &mut ServerCore| core.add_write_block(block.clone());
        let cores = self.process.all_cores();
        self.ask(
            cores,
            Waiting::NoReply,
            close,
            |core, _, _: Vec<()>| match core.migration.blocks.is_first(moving.mover) {
                true => core.pack(moving),
                false => core.migration.moves.at_blocks.push(moving),
            },
        );
    }

    /// Starts the MIGRATEs that waited for a write block which was removed.
    pub(in crate::migration) fn resume_moves(&mut self) {
        let blocks = &self.migration.blocks;
        let mut at_blocks = std::mem::take(&mut self.migration.moves.at_blocks);
        let first = at_blocks.extract_if(.., |moving| blocks.is_first(moving.mover));
        let first: Vec<Moving> = first.collect();
        self.migration.moves.at_blocks = at_blocks;
        first.into_iter().for_each(|moving| self.pack(moving));
    }

    /// Watches the keys and dumps their current values.
    fn pack(&mut self, moving: Moving) {
        let keys: OwnedArgs = moving.options.keys.iter().map(|key| &**key).collect();
        let is_watched = !moving.options.copies;
        let watching =
            is_watched.then(|| self.watch_as(moving.mover.1, moving.db, &keys.as_args()));
        let asked =
            |key: &[u8]| ["dump", "pexpiretime"].map(|name| own_command(name, moving.db, &[key]));
        let units = moving
            .options
            .keys
            .iter()
            .flat_map(|key| asked(key))
            .collect();
        self.process.budget.begin_packing();
        self.run_as_one(units, None, |core, replies| {
            core.send_off(moving, watching, replies.unwrap_or_default());
            working_memory::publish(core);
            core.process.budget.end_packing();
        });
    }

    fn send_off(&mut self, moving: Moving, watching: Option<Watching>, replies: Vec<Vec<u8>>) {
        let parcels = moving.parcels(replies);
        if parcels.is_empty() {
            let was_there = moving.is_there.contains(&true);
            return self.end_moving(
                &moving,
                watching,
                Ok(if was_there { "OK" } else { "NOKEY" }),
            );
        }
        let (options, sender) = (moving.options.clone(), (moving.clone(), watching.clone()));
        let bytes: usize = parcels.iter().map(|parcel| parcel.dumped.capacity()).sum();
        self.tasks.working.migrating += bytes;
        let work = move |process: &Process| {
            let delivery = deliver(&process.links, &options, &parcels);
            drop(parcels);
            process.budget.note_thread();
            delivery
        };
        let then = move |core: &mut ServerCore, delivery| {
            core.tasks.working.migrating -= bytes;
            core.handed_over(moving, watching, delivery);
        };
        if let Err(error) = self.on_thread(work, then) {
            self.tasks.working.migrating -= bytes;
            let error = CommandError::with(format!("IOERR there is no thread for it: {error}"));
            self.end_moving(&sender.0, sender.1, Err(error));
        }
    }

    fn handed_over(&mut self, moving: Moving, watching: Option<Watching>, delivery: Delivery) {
        // In a cluster no key may vanish between another client's check of its presence and that client's command.
        let slot = moving.options.keys.first().map(|key| Slot::of(key));
        self.between_commands_on(slot, |core| {
            core.settle_delivery(moving, watching, delivery);
        });
    }

    fn settle_delivery(&mut self, moving: Moving, watching: Option<Watching>, delivery: Delivery) {
        match watching {
            Some(watching) if !delivery.taken.is_empty() => {
                match self.sessions.pause.what(self.steady) {
                    None => self.delete_moved(moving, watching, delivery),
                    Some(_) => self
                        .migration
                        .moves
                        .paused
                        .push((moving, watching, delivery)),
                }
            }
            watching => self.end_moving(&moving, watching, result(&delivery)),
        }
    }

    /// Deletes keys that were sent during a pause of writes. Called when the pause has ended.
    pub(crate) fn delete_what_was_moved(&mut self) {
        for (moving, watching, delivery) in std::mem::take(&mut self.migration.moves.paused) {
            self.handed_over(moving, Some(watching), delivery);
        }
    }

    /// Deletes the keys that the target has stored. If one of them has changed, nothing is deleted and all keys are sent again.
    fn delete_moved(&mut self, mut moving: Moving, watching: Watching, delivery: Delivery) {
        if self.process.replication.following.is_replica() {
            return self.end_moving(&moving, Some(watching), Err(NOT_PRIMARY));
        }
        let taken = delivery.taken.iter();
        let keys: Vec<&[u8]> = taken.map(|number| &*moving.options.keys[*number]).collect();
        let unit = own_command("del", moving.db, &keys);
        self.run_as_one(vec![unit], Some(watching), move |core, replies| {
            if replies.is_some() {
                return core.end_moving(&moving, None, result(&delivery));
            }
            moving.rounds += 1;
            delivery
                .taken
                .iter()
                .for_each(|number| moving.is_there[*number] = true);
            match moving.rounds < MOST_ROUNDS {
                true => core.pack(moving),
                false => core.end_moving(&moving, None, Err(CHANGING)),
            }
        });
    }

    fn end_moving(
        &mut self,
        moving: &Moving,
        watching: Option<Watching>,
        result: Result<&'static str, CommandError>,
    ) {
        if let Some(watching) = watching {
            self.engine.submit_unwatch(&watching);
        }
        if !moving.options.copies {
            let mover = moving.mover;
            let open = move |core: &mut ServerCore| core.remove_write_block(mover);
            let cores = self.process.all_cores();
            self.tell(cores, open);
        }
        self.reply_to(moving.waiting, |_, reply| {
            reply.simple(result?);
            Ok(())
        });
    }
}

fn result(delivery: &Delivery) -> Result<&'static str, CommandError> {
    match &delivery.failure {
        None => Ok("OK"),
        Some(failure) => Err(failure.error()),
    }
}
