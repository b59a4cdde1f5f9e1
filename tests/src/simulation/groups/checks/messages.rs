//! Checks the messages that the subscriber has got.

use crate::simulation::groups::history::{History, Observation};
use crate::simulation::groups::plan::{Layout, Plan};
use crate::simulation::groups::violation::{Rule, Violation};

pub(crate) fn check(plan: &Plan, history: &History) -> Result<(), Violation> {
    let allows_gaps =
        !plan.has_plain_port || plan.layout == Layout::Cluster || !has_kept_primary(history);
    for subscription in &history.subscriptions {
        for pair in subscription.messages.windows(2) {
            let ((_, earlier), (time, later)) = (pair[0], pair[1]);
            if earlier.connection != later.connection {
                continue;
            }
            let (name, earlier, later) =
                (plan.name(subscription.server), earlier.number, later.number);
            let evidence = || {
                format!(
                    "at {time:.3?}, {name} has delivered message {later} after message {earlier}"
                )
            };
            if later <= earlier {
                return Err(Rule::MessagesInOrder.broken(evidence()));
            }
            if later > earlier + 1 && !allows_gaps {
                return Err(Rule::NoSilentGap.broken(evidence()));
            }
        }
    }
    Ok(())
}

/// True if one process of the first server has been the only primary.
fn has_kept_primary(history: &History) -> bool {
    let leads = |seen: &Observation| seen.primary.is_none();
    history.lives[0].len() == 1
        && !history.observations[1..]
            .iter()
            .flatten()
            .any(|seen| seen.time > history.formed && leads(seen))
}
