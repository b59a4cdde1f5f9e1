//! Simulation of the whole server, as users run it, on a [simulated machine](runtime::simulation).
//!
//! A seed chooses the plan: 1 to 64 shards, which cores are busy, and which features are on
//! together. A run then checks that
//! - the replies of clients that contend for a few keys, and the messages and keyspace events that subscribers get from them,
//!   fit one sequential order,
//! - a snapshot, and the AOF after a kill, hold a state of that order with all acknowledged writes,
//! - no reply waits for periodic work, as it would after a lost wake-up,
//! - other clients get their messages, jobs, documents and invalidations, and a cache
//!   loses the right keys,
//! - all cores fall asleep, also those that were parked with work,
//! - every count and budget is back at its start in the end.
//!
//! The runs of [`protocol`] and [`shutdown`] have other clients on the same server.

mod bystanders;
mod cache;
mod contender;
pub mod copies;
mod coverage;
mod extras;
mod forgery;
mod link;
mod plan;
pub mod protocol;
mod recovery;
mod replies;
mod scene;
mod search;
pub mod shutdown;
mod subscriber;

use std::collections::BTreeMap;

use engine::shard::DbIndex;
pub use forgery::Forgery;
pub use runtime::simulation::Defect;

use super::{Failure, catch_panic, install_commands, linear};

/// The contenders' database. They count and flush its keys, so no other client may write there.
const CONTENDED: DbIndex = DbIndex(2);
const SELECT_CONTENDED: &str = "SELECT 2";

/// Counts of events in runs without a failure, mostly by their names in INFO.
pub type Figures = BTreeMap<&'static str, u64>;

/// Runs a seed.
///
/// # Errors
/// A check has failed.
pub fn run(seed: u64, defect: Option<Defect>) -> Result<Figures, Failure> {
    install_commands();
    catch_panic(|| scene::Scene::new(plan::Plan::draw(seed, defect)).play())
}

/// Runs the clients of a seed, and returns those of the `forgeries` of their history that the search refuses.
///
/// # Errors
/// A check has failed without a forgery.
pub fn refused(seed: u64, forgeries: &[Forgery]) -> Result<Vec<Forgery>, Failure> {
    install_commands();
    let history = catch_panic(|| scene::Scene::new(plan::Plan::draw(seed, None)).record())?;
    linear::search(&history)?;
    let is_refused = |forgery: &Forgery| {
        let mut forged = history.clone();
        forgery.apply(&mut forged);
        linear::search(&forged).is_err()
    };
    Ok(forgeries.iter().copied().filter(is_refused).collect())
}

/// Describes what a seed chooses.
pub fn describe(seed: u64) -> String {
    format!("{:?}", plan::Plan::draw(seed, None))
}
