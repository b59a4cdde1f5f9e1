//! Fills a pipe to replicas from files: with a snapshot, or with parts of the stream that the backlog no longer has.

use crate::replication::primary::pipe::PipeWriter;
use persistence::disk::Disk;
use replication::trail::Older;
use std::io;
use std::io::{Read, Write};
use std::path::Path;

/// Bytes read from the file at once.
const BLOCK: usize = 256 << 10;

/// Sends older parts of the stream to the replica `peer`. After an error the pipe is broken.
pub fn copy_older(disk: &dyn Disk, older: &[Older], peer: &str, mut pipe: PipeWriter) {
    if let Err(error) = copy(disk, older, &mut pipe).and_then(|()| pipe.finish()) {
        // The connection is closed as the pipe is broken. The replica reconnects and gets what is available then.
        tracing::warn!(
            peer,
            "Can't read old parts of the stream for a replica: {error}"
        );
    }
}

fn copy(disk: &dyn Disk, older: &[Older], pipe: &mut PipeWriter) -> io::Result<()> {
    for part in older {
        match part {
            Older::Written { file, at, len } => {
                if io::copy(&mut disk.open_at(file, *at)?.take(*len), pipe)? < *len {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            Older::Copied(bytes) => pipe.write_all(bytes)?,
        }
    }
    Ok(())
}

/// Sends a file, which was opened as `path`, to replicas. After an error the pipe is broken.
pub fn copy_file(path: &Path, size: u64, file: Box<dyn Read + Send>, mut pipe: PipeWriter) {
    let copy = || {
        let mut block = vec![0; BLOCK];
        let mut file = file.take(size);
        let mut copied = 0;
        loop {
            let count = file.read(&mut block)?;
            if count == 0 {
                break;
            }
            copied += count as u64;
            pipe.write_all(&block[..count])?;
        }
        match copied == size {
            true => Ok(()),
            false => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
        }
    };
    let result = copy();
    if let Err(error) = result.and_then(|()| pipe.finish()) {
        tracing::warn!(file = %path.display(), "Read error sending DB to replica: {error}");
    }
}
