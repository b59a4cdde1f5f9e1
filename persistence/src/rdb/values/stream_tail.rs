//! What follows the groups of a stream: its producers, and appendices with the state for which its layout has no place.
//!
//! ```text
//! tail       producers                                       since StreamListpacks4
//!            | active times                                  see active_times.rs
//!            | AUX | "darter-nacked" | string of groups      before StreamListpacks5
//!            | AUX | "darter-idmp" | string of producers     before StreamListpacks4
//! groups     name | 1 if the stand-in is no real consumer | count | id in 16 bytes .. | name | ..
//! ```
//!
//! Empty appendices are left out, and other servers ignore the rest. They forget the tokens, and find the released entries
//! pending for the consumer [`STAND_IN`] since 1970, so that any claim gets them.

use super::active_times::{self, ActiveTimes};
use super::stream::{from_raw, write_raw_ids};
use super::{Fault, FaultKind, Reader, ValueType, Version, Writer, producers};
use engine::value::stream::Stream;
use engine::value::stream::group::Group;
use engine::value::stream::id::StreamId;
use engine::value::stream::producers::{Producers, Retention};

/// Name of the consumer that owns released entries in layouts without them.
pub(super) const STAND_IN: &[u8] = b"";

const RELEASED: &[u8] = b"\xfa\x0ddarter-nacked";
const PRODUCERS: &[u8] = b"\xfa\x0bdarter-idmp";

fn has_producers(layout: ValueType) -> bool {
    matches!(
        layout,
        ValueType::StreamListpacks4 | ValueType::StreamListpacks5
    )
}

/// The tail of a stream that is being written.
#[derive(Debug, Default)]
pub(super) struct Tail {
    pub(super) times: ActiveTimes,
    released: Vec<u8>,
    producers: Vec<u8>,
}

impl Tail {
    /// Adds the released entries of a group.
    pub(super) fn add_released(&mut self, group: &Group, ids: &[StreamId]) {
        let mut writer = Writer::new(&mut self.released, Version::V10, false);
        writer.string(group.name());
        writer.number(group.consumers().find(STAND_IN).is_none().into());
        write_raw_ids(ids, &mut writer);
    }

    pub(super) fn add_producers(&mut self, producers: &Producers) {
        let mut writer = Writer::new(&mut self.producers, Version::V10, false);
        producers::write(producers, &mut writer);
    }

    pub(super) fn write(mut self, layout: ValueType, writer: &mut Writer<'_>) {
        if has_producers(layout) {
            if self.producers.is_empty() {
                self.add_producers(&Producers::default());
            }
            writer.raw(&std::mem::take(&mut self.producers));
        }
        self.times.write(writer);
        for (head, appendix) in [(RELEASED, self.released), (PRODUCERS, self.producers)] {
            if !appendix.is_empty() {
                writer.raw(head);
                writer.string(&appendix);
            }
        }
    }
}

/// Skips the appendices of a value in a file, if it has any. At least the end of the file follows a value.
pub(crate) fn skip_appendices(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
    match layout {
        ValueType::StreamListpacks2 => active_times::skip(reader)?,
        ValueType::StreamListpacks3 | ValueType::StreamListpacks4 => {}
        ValueType::Module => return super::module::sketches::skip_appendix(reader),
        _ => return Ok(()),
    }
    for head in [RELEASED, PRODUCERS] {
        if reader.skip_prefix(head)? {
            reader.skip_string()?;
        }
    }
    Ok(())
}

/// Applies a tail to the stream before it. `usual` are the limits of a stream that has none of its own.
pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    stream: &mut Stream,
    usual: Retention,
) -> Result<(), Fault> {
    if has_producers(layout) {
        let producers = producers::read(reader)?;
        // These layouts hold the defaults for a stream without limits. Any others must come out of DUMP as they went in.
        if producers != Producers::default() || usual != Retention::default() {
            stream.set_producers(producers);
        }
    }
    if layout == ValueType::StreamListpacks2 {
        active_times::read(reader, stream)?;
    }
    if reader.left() >= RELEASED.len() && reader.skip_prefix(RELEASED)? {
        let (fault, groups) = (reader.fault(FaultKind::Group), reader.string()?);
        let mut groups = Reader::new(&groups);
        while groups.left() > 0 {
            read_released(&mut groups, stream).ok_or(fault)?;
        }
    }
    if reader.left() >= PRODUCERS.len() && reader.skip_prefix(PRODUCERS)? {
        let (fault, bytes) = (reader.fault(FaultKind::Stream), reader.string()?);
        stream.set_producers(producers::read(&mut Reader::new(&bytes)).map_err(|_| fault)?);
    }
    Ok(())
}

fn read_released(reader: &mut Reader<'_>, stream: &mut Stream) -> Option<()> {
    let group = stream.group_mut(&reader.string().ok()?)?;
    let is_invented = reader.number().ok()? == 1;
    for _ in 0..reader.number().ok()? {
        let id = from_raw(reader.array().ok()?);
        group.release(id, group.pending().get(id)?.deliveries);
    }
    (!is_invented || group.remove_consumer(STAND_IN) == Some(0)).then_some(())
}
