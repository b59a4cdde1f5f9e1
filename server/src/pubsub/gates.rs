//! Gates for subscribed clients, and for writers while many messages wait.

use crate::core::ServerCore;
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use crate::sessions::{Connection, Hold};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::Route;
use engine::command::listing::is_script;
use engine::command::spec::Command;
use engine::command::table::table;
use engine::command::traits::Traits;

/// Allows a subscribed RESP2 client only a few commands, as it can't tell replies from messages.
pub(crate) const SUBSCRIBER: Gate = Gate {
    when: When::Client(Connection::only_listens),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    if candidate.row().has(Traits::WHILE_SUBSCRIBED) {
        return Ok(());
    }
    Err(Stop::Error(CommandError::with(format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
        table().full_name(candidate.command)
    ))))
}

/// Lets the reply to a subscriber follow the messages that were published before its command. No later gate may hold the command,
/// which would get a new fence at each attempt.
pub(crate) const EARLIER_MESSAGES: Gate = Gate {
    when: When::Client(|client| {
        client.pubsub.is_subscribed() || client.pubsub.first_fence().is_some()
    }),
    check: |candidate| {
        let is_subscription = is_subscription(candidate.row());
        let ServerCore {
            pubsub, context, ..
        } = candidate.core;
        if candidate.connection.pubsub.is_changing() {
            // The change has a position in the future, so only another change is certain to come after it.
            return if is_subscription {
                Ok(())
            } else {
                Err(Stop::Hold(Hold::Earlier))
            };
        }
        // A script that can be undone publishes only at its end. A reply that is ready by then would pass its messages.
        if !candidate.connection.pipeline.is_idle()
            && candidate.connection.last_command.is_some_and(is_script)
            && context.process.scripting.busy.origin().is_none()
        {
            return Err(Stop::Hold(Hold::Earlier));
        }
        let has_earlier = !pubsub.is_at_rest(context);
        // Only commands such as RESET get here during a slow script, and these must not wait for it.
        if has_earlier && context.process.scripting.busy.origin().is_none() {
            pubsub.add_fence(candidate.connection, context.engine.take_message_position());
        }
        Ok(())
    },
};

/// Holds commands that may cause messages while a slow command holds back a full queue of them.
pub(crate) const FULL_QUEUE: Gate = Gate {
    when: When::Server(|process, _| process.pubsub.has_full_queue()),
    check: |candidate| {
        let may_publish = !candidate.is_queued() && candidate.has_any(WRITES);
        match may_publish && candidate.core.context.process.pubsub.has_full_queue() {
            true => Err(Stop::Hold(
                candidate.core.sessions.turns.hold(candidate.connection),
            )),
            false => Ok(()),
        }
    },
};

/// True for SUBSCRIBE, UNSUBSCRIBE and their variants.
pub(crate) fn is_subscription(row: &Command) -> bool {
    matches!(row.route(), Route::Subscription) && row.flags.contains(Flags::PUBSUB)
}
