//! Steps of MIGRATE on the core of its client.

mod on_core;

use super::target::{Delivery, Parcel};
use crate::core::waiting::Waiting;
use crate::migration::options::MigrateOptions;
use crate::migration::write_blocks::Mover;
use engine::order::core::Watching;
use engine::resp::elements::{bulk, integer};
use engine::shard::DbIndex;
use engine::time::UnixMillis;
use std::sync::Arc;

/// A running MIGRATE.
#[derive(Clone)]
struct Moving {
    mover: Mover,
    options: Arc<MigrateOptions>,
    db: DbIndex,
    waiting: Waiting,
    /// By key: true if the target has stored it in an earlier round, so that the next RESTORE has to replace it.
    is_there: Vec<bool>,
    rounds: u32,
}

/// Running MIGRATEs of one core that wait for an event.
#[derive(Default)]
pub(crate) struct Moves {
    next: u64,
    /// MIGRATEs that wait for an earlier one of the same key.
    at_blocks: Vec<Moving>,
    /// MIGRATEs that sent their keys during a pause of writes (CLIENT PAUSE, failover). They delete the keys when it ends.
    paused: Vec<(Moving, Watching, Delivery)>,
}

impl Moving {
    /// Returns the existing keys with their values and expiry times. `replies` has two replies for each key: of DUMP and of
    /// PEXPIRETIME.
    fn parcels(&self, replies: Vec<Vec<u8>>) -> Vec<Parcel> {
        let mut replies = replies.into_iter();
        let mut parcels = Vec::new();
        for (number, key) in self.options.keys.iter().enumerate() {
            let (Some(dumped), Some(expiry)) = (replies.next(), replies.next()) else {
                break;
            };
            if bulk(&dumped).is_some() {
                parcels.push(Parcel {
                    number,
                    key: key.clone(),
                    dumped,
                    expiry: integer(&expiry).filter(|at| *at >= 0).map(UnixMillis),
                    replaces: self.options.replaces || self.is_there[number],
                });
            }
        }
        parcels
    }
}
