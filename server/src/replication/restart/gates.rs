//! Gate of a primary that has restarted, and may lack data that its replicas have.

use super::accept_write;
use crate::sessions::Hold;
use crate::sessions::gates::flags::{KEYSPACE, WRITES};
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::spec::Run;
use replication::restart::Standing;

/// Replicas of Darter accept this code as a reply to their PING, and so keep reporting their data.
const OUTDATED: CommandError = CommandError::new(
    "OUTDATED A replica has data that this primary lacks since its restart. Sentinel will promote it.",
);

/// Holds commands on data until the replicas have reported. If one has more data, refuses them and PING, which makes any Sentinel
/// replace this primary.
pub(crate) const RESTARTED_PRIMARY: Gate = Gate {
    when: When::Server(|process, _| {
        let state = &process.replication;
        state.guard.standing() != Standing::Trusted && !state.following.is_replica()
    }),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let row = candidate.row();
    // Messages are no data, and Sentinels publish on the connection that carries their PINGs.
    let uses_data = candidate.has_any(KEYSPACE) && !row.flags.contains(Flags::PUBSUB);
    // FLUSHALL is meant for the keys of the replicas, too, even if there are none here.
    let is_certain = row.flags.contains(Flags::WRITE) && matches!(row.run, Run::EveryShard { .. });
    let standing = match uses_data && candidate.has_any(WRITES) {
        true => accept_write(&mut candidate.core.context, is_certain),
        false => candidate.core.context.process.replication.guard.standing(),
    };
    match standing {
        Standing::Outdated if uses_data || row.is(Known::Ping) => Err(OUTDATED.into()),
        Standing::Waiting if uses_data => Err(Stop::Hold(Hold::Load)),
        _ => Ok(()),
    }
}
