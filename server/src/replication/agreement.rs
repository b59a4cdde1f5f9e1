//! Sends this server's [fingerprints](reports::records::differences) to its primary and its cluster, and compares those of the other
//! servers with them, on core 0.

use super::replica::link::connection::report_fingerprints;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use config::Settings;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use reports::records::differences::{Fingerprints, Relation};
use std::sync::Arc;

/// Time in milliseconds between two comparisons.
const PERIOD: i64 = 1000;
/// Largest length of a replica's line in bytes, several times that with all fingerprints.
const MAX_LINE: usize = 16 << 10;

/// The state of core 0.
#[derive(Default)]
pub(super) struct Agreement {
    next: Option<SteadyMillis>,
    /// The parameters and the revision of the users from which `own` was made.
    basis: Option<(Arc<Settings>, u64)>,
    own: Fingerprints,
}

impl Agreement {
    fn renew(&mut self, context: &CoreContext) {
        let (settings, users) = (&context.settings, &context.users);
        let is_current = |(known, revision): &(Arc<Settings>, u64)| {
            Arc::ptr_eq(known, settings) && *revision == users.revision
        };
        if !self.basis.as_ref().is_some_and(is_current) {
            self.own = Fingerprints::of(settings, &users.users);
            self.basis = Some((settings.clone(), users.revision));
        }
    }
}

/// Does the periodic work.
pub(super) fn run_tasks(core: &mut ServerCore) {
    let (context, agreement) = (&core.context, &mut core.replication.agreement);
    if context.me() != ShardId(0) || agreement.next > Some(context.steady) {
        return;
    }
    agreement.next = Some(SteadyMillis(context.steady.0 + PERIOD));
    let (process, differences) = (&context.process, &context.process.records.differences);
    let is_replica = process.replication.following.is_replica();
    if process.cluster.is_none() && !is_replica && differences.lock().is_idle() {
        return;
    }
    agreement.renew(context);
    let mut differences = differences.lock();
    differences.own_line = Some(agreement.own.line(Relation::Node).into());
    differences.compare(&agreement.own, context.steady);
    drop(differences);
    if is_replica {
        let line = agreement.own.line(Relation::Replica);
        report_fingerprints(core, line);
    }
}

/// Keeps the fingerprints that a replica has sent.
pub(crate) fn take_fingerprints(context: &CoreContext, replica: &mut Connection, line: &[u8]) {
    let line = String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]).into_owned();
    let address = replica.replication.introduction().name();
    let mut differences = context.process.records.differences.lock();
    differences.replicas.insert(replica.id, (address, line));
}

/// Forgets the fingerprints of a client that has left.
pub(super) fn forget(context: &CoreContext, client: &Connection) {
    if client.replication.is_link() {
        let mut differences = context.process.records.differences.lock();
        differences.replicas.remove(&client.id);
    }
}
