//! WATCH and UNWATCH.

use crate::core::context::CoreContext;
use crate::forwarding::client_state::end_remote_watch;
use crate::sessions::Connection;
use crate::sessions::dispatch::next_request;
use engine::command::args::Args;
use engine::order::core::Watching;
use engine::shard::watch::WatcherId;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Approximate memory of a watched key besides its name, in bytes.
const WATCH_BYTES: usize = 96;
/// Bytes of watched keys from which a repeated key counts only once. Usual transactions are spared that check.
const DISTINCT_FROM_BYTES: usize = 4 << 10;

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
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    for key in keys.iter() {
        if state.watch_bytes < DISTINCT_FROM_BYTES
            || state
                .counted_keys
                .insert(hasher.hash_one((request.db.0, key)))
        {
            state.watch_bytes += key.len() + WATCH_BYTES;
        }
    }
    let watching = state.watching.get_or_insert(Watching::new(watcher));
    context.engine.submit_watch(request, watching, keys);
}

/// Stops watching all keys of `connection`.
pub(crate) fn end_watch(context: &mut CoreContext, connection: &mut Connection) {
    if connection.forwarding.is_plain() {
        end_remote_watch(context, connection);
    }
    let state = connection.transaction.0.as_mut();
    if let Some(watching) = state.and_then(|state| state.take_watching()) {
        context.engine.submit_unwatch(&watching);
    }
}
