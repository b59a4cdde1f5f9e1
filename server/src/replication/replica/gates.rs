//! Gates of a replica: writes, and reads while its data may be stale.

use crate::replication::refusals::{MASTERDOWN, NO_WRITES, is_read_only, is_stale};
use crate::sessions::Hold;
use crate::sessions::gates::{Gate, Stop, When};
use engine::command::error::CommandError;
use engine::command::flags::Flags;

/// Refuses writes on a replica with `replica-read-only`.
pub(crate) const READ_ONLY: Gate = Gate {
    when: When::Server(is_read_only),
    check: |candidate| match candidate.has_any(Flags::WRITE) {
        true => Err(CommandError::new(NO_WRITES).into()),
        false => Ok(()),
    },
};

/// Refuses commands that need data while the link to the primary is down and `replica-serve-stale-data` is off.
pub(crate) const STALE_DATA: Gate = Gate {
    when: When::Server(is_stale),
    check: |candidate| match candidate.have_all(Flags::STALE) {
        true => Ok(()),
        false => Err(MASTERDOWN.into()),
    },
};

/// Refers a client with CLIENT CAPA redirect to the primary, except for reads after READONLY.
pub(crate) const REDIRECT: Gate = Gate {
    when: When::Client(|client| client.options.follows_redirects()),
    check: |candidate| {
        let following = &candidate.core.context.process.replication.following;
        let needs_primary = candidate.has_any(Flags::WRITE)
            || candidate.has_any(Flags::READONLY) && !candidate.connection.cluster.reads_replicas;
        if following.is_replica()
            && needs_primary
            && candidate.core.cluster.is_none()
            && let Some(report) = following.report()
        {
            // The other server is still a replica until it has taken over, and would send the client back.
            if candidate
                .core
                .context
                .process
                .replication
                .failover()
                .is_under_way()
            {
                return Err(Stop::Hold(Hold::Pause));
            }
            let (host, port) = (report.primary.host, report.primary.port);
            return Err(Stop::Redirect(CommandError::with(format!(
                "REDIRECT {host}:{port}"
            ))));
        }
        Ok(())
    },
};
