//! The times at which the consumers of a stream last got an entry, in a form that Redis 7.0 ignores.
//!
//! ```text
//! appendix   AUX | "darter-active" | string of times
//! times      group name | consumer name | active, i64, LE; -1 for never | ..
//! ```
//!
//! The appendix directly follows a value of the type StreamListpacks2. In a file it is an auxiliary field of an unknown name to
//! other servers, and in a payload they ignore bytes after the value. It lists only the consumers whose active time differs from
//! their seen time, and is left out if there are none.

use super::{Fault, FaultKind, Reader, Version, Writer};
use engine::time::UnixMillis;
use engine::value::stream::Stream;
use engine::value::stream::group::Group;

/// The opcode AUX and the name of the field.
const HEAD: &[u8] = b"\xfa\x0ddarter-active";

/// The appendix of a stream that is being written.
#[derive(Debug, Default)]
pub(super) struct ActiveTimes(Vec<u8>);

impl ActiveTimes {
    /// Adds the consumers of a group.
    pub(super) fn add(&mut self, group: &Group) {
        let mut writer = Writer::new(&mut self.0, Version::V10, false);
        let consumers = group.consumers().iter();
        for consumer in consumers.filter(|it| it.active != Some(it.seen)) {
            writer.string(group.name());
            writer.string(consumer.name());
            writer.millis(consumer.active.map_or(-1, |at| at.0));
        }
    }

    /// Writes the appendix, unless it is empty.
    pub(super) fn write(&self, writer: &mut Writer<'_>) {
        if !self.0.is_empty() {
            writer.raw(HEAD);
            writer.string(&self.0);
        }
    }
}

/// Skips the appendix in a file, if there is one. At least the end of the file follows a value.
pub(super) fn skip(reader: &mut Reader<'_>) -> Result<(), Fault> {
    match reader.skip_prefix(HEAD)? {
        true => reader.skip_string(),
        false => Ok(()),
    }
}

/// Applies the appendix to the stream before it, if there is one.
pub(super) fn read(reader: &mut Reader<'_>, stream: &mut Stream) -> Result<(), Fault> {
    if reader.left() < HEAD.len() || !reader.skip_prefix(HEAD)? {
        return Ok(());
    }
    let (fault, times) = (reader.fault(FaultKind::Group), reader.string()?);
    let mut times = Reader::new(&times);
    while times.left() > 0 {
        read_one(&mut times, stream).ok_or(fault)?;
    }
    Ok(())
}

fn read_one(times: &mut Reader<'_>, stream: &mut Stream) -> Option<()> {
    let group = stream.group_mut(&times.string().ok()?)?;
    let consumer = group.consumers().find(&times.string().ok()?)?;
    let at = times.millis().ok()?;
    group.consumer_mut(consumer).active = (at != -1).then_some(UnixMillis(at));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reader of a file parses again with more bytes after such an error, and fails if it needs more than the file has.
    #[test]
    fn bytes_that_may_begin_an_appendix_ask_for_one_more() {
        for length in 0..HEAD.len() {
            let mut reader = Reader::new(&HEAD[..length]);
            let fault = skip(&mut reader).expect_err("the bytes end too early");
            assert_eq!(
                (fault.kind, reader.wanted()),
                (FaultKind::Truncated, length + 1)
            );
        }
        for (bytes, skipped) in [
            (&b"\xff"[..], 0),
            (b"\xfa\x01a", 0),
            (&[HEAD, b"\x01x\xff"].concat(), HEAD.len() + 2),
        ] {
            let mut reader = Reader::new(bytes);
            assert_eq!((skip(&mut reader), reader.offset()), (Ok(()), skipped));
        }
    }
}
