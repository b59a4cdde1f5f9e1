//! WATCH and UNWATCH.

use crate::core::context::CoreContext;
use crate::forwarding::client_state::end_remote_watch;
use crate::sessions::Connection;
use crate::sessions::dispatch::next_request;
use engine::command::args::Args;
use engine::order::core::Watching;
use engine::shard::watch::WatcherId;

/// Approximate memory of a watched key besides its name, in bytes.
const WATCH_BYTES: usize = 96;

/// Watches keys for `connection`, so that its next EXEC fails if they change.
pub(crate) fn watch_keys(context: &mut CoreContext, connection: &mut Connection, keys: &Args<'_>) {
    let request = next_request(context, connection);
    let watcher = WatcherId {
        core: context.me().0,
        connection: connection.conn.bits(),
    };

    let state = connection.transaction.state();
    if state.watching.is_none() {
        (state.watch_bytes, state.watched_keys) = (0, 0);
    }
    state.watched_keys += keys.len();
    let bytes = keys.iter().map(|key| key.len() + WATCH_BYTES);
    state.watch_bytes += bytes.sum::<usize>();
    let watching = state.watching.get_or_insert(Watching::new(watcher));
    context.engine.submit_watch(request, watching, keys);
}

/// Stops watching all keys of `connection`.
pub(crate) fn end_watch(context: &mut CoreContext, connection: &mut Connection) {
    if connection.forwarding.is_plain() {
        end_remote_watch(context, connection);
    }
    let state = connection.transaction.0.as_mut();
    if let Some(watching) = state.and_then(|state| state.watching.take()) {
        context.engine.submit_unwatch(&watching);
    }
}
