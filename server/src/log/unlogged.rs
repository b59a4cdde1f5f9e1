//! Replies to writes that are neither in the journal nor in the append-only file, because the disk refuses them. A kill would
//! lose these writes, so their clients get an error. Other output goes on, as a full disk must not stop reads.

use crate::core::context::CoreContext;
use crate::core::output::Output;
use runtime::net::ConnId;
use std::collections::HashSet;

const UNLOGGED: &[u8] = b"UNCONFIRMED The write could not be appended to the AOF. It may take effect or be lost, and so may \
    later commands of this connection, which is closed.\r\n";

/// Replaces the output for `writers` by an error, and closes their connections. Replies are held as bytes, so those of a
/// pipeline can't be replaced one by one.
#[cold]
pub(super) fn refuse_writers(context: &CoreContext, writers: &[ConnId], outputs: &mut Vec<Output>) {
    let refused: HashSet<ConnId> = writers.iter().copied().collect();
    outputs.retain(|output| {
        let is_reply = matches!(
            output,
            Output::Send(..) | Output::SendSpliced(..) | Output::CloseAfterSend(_)
        );
        !is_reply || !refused.contains(&output.conn())
    });
    for conn in writers {
        outputs.extend(context.last_error(*conn, UNLOGGED));
    }
}
