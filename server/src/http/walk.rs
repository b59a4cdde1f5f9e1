//! Lets the walk of `/analysis.json` run between the commands of the core that has its next keys.

use crate::core::ServerCore;
use reports::http::Exchange;
use runtime::clock::Instant;

/// The exchange, if this core has to continue a walk.
#[inline]
fn if_walking(core: &ServerCore) -> Option<&Exchange> {
    let exchange = core.context.process.http.get()?;
    exchange.walk.is_on(core.context.me()).then_some(exchange)
}

/// An idle core sleeps between slices. If it kept its processor, a client on the same machine might
/// wait for it, and the walk would count as full load.
#[inline]
pub(super) fn deadline(core: &ServerCore) -> Option<Instant> {
    if_walking(core)?.walk.deadline()
}

pub(super) fn reassigned(core: &mut ServerCore) {
    if let Some(exchange) = core.context.process.http.get() {
        exchange.walk.relocate();
    }
}

#[inline]
pub(super) fn background(core: &mut ServerCore) {
    if let Some(exchange) = if_walking(core) {
        walk_slice(core, exchange);
    }
}

#[cold]
fn walk_slice(core: &ServerCore, Exchange { walk, answers, .. }: &Exchange) {
    let delays_replies = !core.context.outgoing.dirty.is_empty();
    walk.advance(core.context.engine.shard_ref(), delays_replies, answers);
}
