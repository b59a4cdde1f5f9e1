//! Partial resync from log files, for a replica that was disconnected for longer than the backlog reaches back. A thread copies
//! the missing part from the files to the replica; then the stream continues from the backlog.

use super::link::{Reader, Supply};
use super::pipe::{Ending, Pipe, PipeWriter};
use crate::core::context::CoreContext;
use crate::core::process::Process;
use persistence::disk::Disk;
use replication::primary::ReplicaId;
use replication::trail::Older;
use std::io::{self, Read};
use std::sync::Arc;

/// Empty line. It counts as a byte of the stream, but is no command.
const SILENCE: u8 = b'\n';

/// Sends the replica `id` of this core older parts of the stream. The backlog follows.
pub(super) fn supply_older(context: &mut CoreContext, id: ReplicaId, older: Vec<Older>) -> Supply {
    let pipe = Arc::new(Pipe::new(context.process.clone(), Ending::Stream));
    pipe.open(std::iter::once((id, context.me())));
    let reader = Reader {
        pipe: pipe.clone(),
        id,
    };
    let read = move |process: &Process| {
        let mut pipe = PipeWriter::new(pipe);
        let result = copy(&*process.disk, &older, &mut pipe).and_then(|()| pipe.finish());
        if let Err(error) = result {
            // The connection is closed as the pipe is broken. The replica reconnects and gets what is available then.
            tracing::warn!("Can't read old parts of the stream for a replica: {error}");
        }
    };
    if let Err(error) = context.on_thread(read, |_, ()| ()) {
        tracing::warn!("Can't start a thread: {error}");
    }
    Supply::Before(reader)
}

fn copy(disk: &dyn Disk, older: &[Older], pipe: &mut PipeWriter) -> io::Result<()> {
    for part in older {
        let (copied, len) = match part {
            Older::Written { file, at, len } => {
                let bytes = disk.open_at(file, *at)?.take(*len);
                (io::copy(&mut { bytes }, pipe)?, *len)
            }
            Older::Silence(len) => (io::copy(&mut io::repeat(SILENCE).take(*len), pipe)?, *len),
        };
        if copied < len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}
