//! `/analysis.json`: what fills the memory, and which keys and clients cause the load.
//!
//! ```text
//!   request ─┬─> walk: through all keys, from core to core ──> samples ──> prefixes ─┬─> response
//!            └─> traffic: counts at the start and at the end of a second ────────────┘
//! ```
//!
//! One analysis runs at a time. It shows only what its viewer could find out with commands.

mod prefixes;
pub(super) mod traffic;
pub(super) mod walk;

use super::access::first_denied;
use super::exchange::{Exchange, Figures};
use super::response::Response;
use crate::instance::Instance;
use acl::check::may_run;
use acl::user::User;
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::shard::DbIndex;
use runtime::clock::Instant;
use runtime::net::ConnId;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use traffic::{Clients, CoreTraffic};
use walk::Walk;

/// Number of rows in each ranking.
const TOP: usize = 10;
/// Time for which commands are counted.
const WINDOW: Duration = Duration::from_secs(1);

/// The user who has requested an analysis.
#[derive(Clone)]
pub(super) struct Viewer(pub(super) Arc<User>);

impl Viewer {
    /// True if a command is allowed in one of the `databases`. `rename-command` can remove it for all users.
    fn may_run(&self, line: &str, databases: &[DbIndex]) -> bool {
        let name = line.split(' ').next().unwrap_or_default();
        let mut offered = table().top_level();
        offered.any(|id| table().by_original_name(name.as_bytes()) == Some(id))
            && databases
                .iter()
                .any(|db| first_denied(&self.0, *db, &[line]).is_none())
    }

    fn may_scan(&self, db: DbIndex) -> bool {
        self.0.is_unrestricted() || first_denied(&self.0, db, &["SCAN"]).is_none()
    }

    fn may_see(&self, db: DbIndex, key: &[u8]) -> bool {
        self.0.is_unrestricted()
            || table()
                .by_original_name(b"memory|usage")
                .is_some_and(|command| {
                    let words: OwnedArgs = [&b"MEMORY"[..], b"USAGE", key].into_iter().collect();
                    may_run(&self.0, db, command, &words.as_args()).is_ok()
                })
    }
}

/// Progress of the counting of commands.
enum Traffic {
    Beginning,
    Counting(Instant, CoreTraffic),
    Ending(Instant, CoreTraffic),
    Counted(Value),
}

/// A running analysis, on the HTTP thread.
pub(super) struct Analysis {
    /// The connection that waits for it.
    pub(super) requester: ConnId,
    viewer: Viewer,
    /// The databases in which the viewer's permissions may differ.
    databases: Vec<DbIndex>,
    began: Instant,
    /// None during the walk.
    memory: Option<Value>,
    traffic: Traffic,
}

impl Analysis {
    /// Begins the analysis of about this number of `bytes`.
    pub(super) fn begin(
        requester: ConnId,
        viewer: Viewer,
        bytes: u64,
        exchange: &Exchange,
    ) -> Self {
        let databases = viewer
            .0
            .distinct_databases(exchange.settings().general.databases);
        let walks =
            viewer.may_run("SCAN", &databases) && viewer.may_run("MEMORY USAGE", &databases);
        if walks {
            exchange.walk.begin(Walk::new(viewer.clone(), bytes));
        }
        exchange.request(Figures::Traffic);
        Analysis {
            requester,
            viewer,
            databases,
            began: Instant::now(),
            memory: (!walks).then_some(Value::Null),
            traffic: Traffic::Beginning,
        }
    }

    /// Time at which [`Analysis::advance`] has to be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.traffic {
            Traffic::Counting(since, _) => Some(since + WINDOW),
            _ => None,
        }
    }

    pub(super) fn take_walk(&mut self, walk: &Walk) {
        self.memory = Some(walk.result());
    }

    pub(super) fn take_traffic(&mut self, cores: Vec<CoreTraffic>, instance: &Instance) {
        let mut all = CoreTraffic::default();
        cores.into_iter().for_each(|core| all.add(core));
        let clients = if self.viewer.may_run("CLIENT LIST", &self.databases) {
            Clients::Shown
        } else {
            Clients::Hidden
        };
        self.traffic = match &self.traffic {
            Traffic::Ending(since, before) => {
                // The counts don't know the database of a key.
                let may_see = |key: &[u8]| {
                    self.databases
                        .iter()
                        .all(|db| self.viewer.may_see(*db, key))
                };
                Traffic::Counted(json!({
                    "keys": self.viewer.may_run("HOTKEYS GET", &self.databases).then(|| traffic::hottest_keys(&all.keys, may_see, clients)),
                    "clients": (clients == Clients::Shown).then(|| traffic::busiest_clients(before, &all, since.elapsed(), instance)),
                }))
            }
            _ => Traffic::Counting(Instant::now(), all),
        };
    }

    /// Returns the response once all parts are there.
    pub(super) fn advance(&mut self, exchange: &Exchange) -> Option<Response> {
        match &mut self.traffic {
            Traffic::Counting(since, before) if since.elapsed() >= WINDOW => {
                self.traffic = Traffic::Ending(*since, std::mem::take(before));
                exchange.request(Figures::TrafficEnd);
                None
            }
            Traffic::Counted(traffic) => {
                let (memory, micros) = (
                    self.memory.as_ref()?,
                    self.began.elapsed().as_micros() as u64,
                );
                let document = json!({ "memory": memory, "traffic": traffic, "micros": micros });
                Some(Response::document("application/json", document.to_string()))
            }
            _ => None,
        }
    }
}
