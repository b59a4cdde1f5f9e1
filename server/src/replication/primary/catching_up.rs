//! Partial resync from log files, for a replica that was disconnected for longer than the backlog reaches back. A thread copies
//! the missing part from the files to the replica; then the stream continues from the backlog.

use crate::core::background::thread_result;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use replication::primary::ReplicaId;
use replication::trail::Older;
use std::sync::Arc;
use storage::replication::primary::from_files::copy_older;
use storage::replication::primary::link::{Reader, Supply};
use storage::replication::primary::pipe::{Ending, Pipe, PipeWriter};

/// Sends the replica `id` of this core older parts of the stream. The backlog follows.
pub(super) fn supply_older(
    context: &mut CoreContext,
    id: ReplicaId,
    name: String,
    older: Vec<Older>,
) -> Supply {
    let pipe = Arc::new(Pipe::new(context.process.storage.clone(), Ending::Stream));
    pipe.open(std::iter::once((id, context.me())));
    let reader = Reader {
        pipe: pipe.clone(),
        id,
    };
    let read = move |process: &Process| {
        copy_older(&*process.storage.disk, &older, &name, PipeWriter::new(pipe))
    };
    context.on_thread(read, |_, result| _ = thread_result(result));
    Supply::Before(reader)
}
