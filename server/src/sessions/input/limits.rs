//! Limits on the input that waits for a client: the core stops reading from a client that is far ahead, and closes one that exceeds
//! `client-query-buffer-limit`.

use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::sessions::budgets::{Buffer, is_input_exhausted};
use crate::sessions::{Connection, Hold};
use cluster::forwarding::MAX_LINK_BYTES;

/// Maximum input in bytes that is buffered for a held client before the core stops reading from its socket. A single incomplete
/// request may be longer.
const READ_AHEAD: usize = 1 << 20;

/// The same for a client of `plain-port` that waits for other servers.
const FORWARDING_READ_AHEAD: usize = 16 << 10;

/// Disconnects a client if its buffered input exceeds `client-query-buffer-limit`. Stops reading from a held client that
/// sends too fast.
pub(super) fn check_query_buffer(context: &mut CoreContext, connection: &mut Connection) {
    let queue = connection.transaction.queue();
    let is_ahead = is_too_far_ahead(context, connection);
    // Redis would have left this input in the socket. It is bounded, as reading stops now.
    let is_server_behind =
        is_ahead && !connection.hold.is_for_others() && !connection.has_to_read();
    let input = if is_server_behind {
        0
    } else {
        // As in Redis, the complete arguments of the next request don't count.
        connection.input.unparsed()
    };
    let waiting = input + queue.map_or(0, |queue| queue.input_bytes);
    // A link carries the requests of many clients.
    let of_others = usize::from(connection.forwarding.is_link()) * MAX_LINK_BYTES;
    if waiting.saturating_sub(of_others) as u64 > context.settings.memory.client_query_buffer_limit
    {
        tracing::warn!(
            client = connection.id, peer = %connection.socket.peer, "Closing client that reached max query buffer length: {} qbuf={waiting}",
            connection.identity().logged()
        );
        context.statistics.counts.query_buffer_limit_disconnections += 1;
        connection.hold = Hold::Closing;
        connection.input.discard();
        context.act(Output::Close(connection.conn));
        return;
    }
    if is_ahead && !connection.input.is_paused {
        connection.input.is_paused = true;
        context.act(Output::PauseReceive(connection.conn));
    }
}

/// Bytes of input that are buffered for a held client. Many bulk loads together have to fit into `maxmemory-clients`.
fn read_ahead(context: &CoreContext, connection: &Connection) -> usize {
    let room = Buffer::Input.room(context, connection, READ_AHEAD);
    let memory = &context.settings.memory;
    match memory.maxmemory_clients.of(memory.maxmemory.bytes()) {
        0 => room,
        limit => room.min(limit as usize / 128),
    }
}

/// True if much input of a client waits, unless the client has to send more before it reads.
#[inline]
pub(super) fn is_too_far_ahead(context: &CoreContext, connection: &Connection) -> bool {
    let (waiting, hold) = (connection.input.waiting(), connection.hold);
    let is_much = waiting > FORWARDING_READ_AHEAD
        && (hold == Hold::Forwarding || waiting > read_ahead(context, connection));
    is_much
        && match hold {
            Hold::None => connection.input.is_ready,
            Hold::Closing => false,
            // A close arrives only after all input before it. Until then a worker that has left would take a job.
            _ if connection.awaits_element(context) => is_input_exhausted(context),
            // The writes of a client that has given up would run. But a pause must not get a bulk load closed for its input.
            Hold::Pause => {
                waiting as u64 > context.settings.memory.client_query_buffer_limit / 2
                    || is_input_exhausted(context)
            }
            _ => !(connection.input.reads_last && connection.has_to_read()),
        }
}
