//! The order of a client's messages in a cluster: the adapter for `cluster/src/forwarding/publishers.rs`.

use super::client_state::sender;
use super::core_state::current;
use super::gates::with_keys;
use super::{owner, transaction};
use crate::cluster::core_state::tell_bus;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::scripting::declared::mentions;
use crate::sessions::Hold;
use crate::sessions::gates::{Candidate, Stop};
use bus::exchange::{Asker, ToBus};
use cluster::forwarding::{Event, Goal, Node};
use cluster::machine::{Facts, Order};
use cluster::routing::Kind;
use engine::command::args::Args;
use engine::command::head::Known;
use engine::command::listing::is_script;
use engine::command::table::CommandId;

/// Holds a command whose messages could overtake earlier ones of its client.
pub(super) fn keep_order(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let context = &candidate.core.context;
    let pubsub = &context.process.pubsub;
    let is_needed = context.settings.plain.ordered
        && !candidate.is_queued()
        && pubsub.has_listeners()
        && (pubsub.directory.has_global_names(context.me())
            || pubsub.remote.has_global_names(context.me()))
        && candidate.any(may_publish);
    if !is_needed {
        return Ok(());
    }
    let sender = sender(candidate.connection);
    let goal =
        if candidate.command.is(Known::Exec) && transaction::is_watching(candidate.connection) {
            current(candidate.core).0.machine.watched(sender.client)
        } else if owner::is_needed(candidate) {
            with_keys(candidate, Goal::Primary)
        } else {
            Goal::Server(Node::Here)
        };
    let (state, context) = current(candidate.core);
    state.handle(context, Event::Publishing(sender, &goal));
    if state.machine.may_publish(sender.client, &goal) {
        return Ok(());
    }
    state.copy_load(candidate.connection);
    Err(Stop::Hold(Hold::Forwarding))
}

/// A script counts only if it names the command, or all scripts would pay for a round trip.
fn may_publish(core: &ServerCore, command: CommandId, args: &Args<'_>) -> bool {
    const NAME: &[u8] = b"publish";
    if !is_script(command) {
        return Kind::of(command) == Kind::Publish;
    }
    args.iter().any(|word| word.eq_ignore_ascii_case(NAME))
        || mentions(&core.context, command, args, &[NAME]).unwrap_or(true)
}

/// Lets the bus thread answer FORWARD RECEIPT.
pub(crate) fn pass_to_bus(context: &CoreContext, asker: Asker) {
    tell_bus(
        context,
        ToBus::Order(asker, Order::Receipt, Facts::default()),
    );
}
