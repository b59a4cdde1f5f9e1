//! Passes what the server at the primary's address says about itself to the bus thread, which decides whether it is copied.

use super::core_state::tell_bus;
use super::slot_keys::find_used_slots;
use crate::core::context::CoreContext;
use crate::replication::replica::primary_address;
use bus::exchange::ToBus;
use replication::replica::Answers;

/// Requests a verdict for the replica's connection with the number `attempt`.
///
/// # Errors
/// The server can't answer at present, so the replica has to try again.
pub(crate) fn check_source(
    context: &mut CoreContext,
    attempt: u64,
    answers: Answers,
) -> Result<(), String> {
    let own_history = context.process.replication.history().id();
    let mut source = Box::new(bus::read_source(
        attempt,
        answers,
        own_history,
        primary_address(context),
    )?);
    find_used_slots(context, move |core, own_slots| {
        source.own_slots = own_slots;
        tell_bus(&core.context, ToBus::Reached(source));
    });
    Ok(())
}
