//! Encoding of entries and ids in replies.

use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;
use engine::value::stream::id::StreamId;
use engine::value::stream::node::Entry;

/// Writes an id as `ms-seq`.
#[inline]
pub(super) fn write_id(id: StreamId, reply: &mut ReplyWriter<'_>) {
    reply.bulk(id.text().bytes());
}

/// Writes an entry: its id, then an array of alternating fields and values.
#[inline]
pub(super) fn write_entry(entry: &Entry<'_>, reply: &mut ReplyWriter<'_>) {
    reply.array(2);
    write_id_and_pairs(entry, reply);
}

/// Writes an entry for XREADGROUP CLAIM, with its idle time and its number of earlier deliveries.
pub(super) fn write_claimed(
    entry: &Entry<'_>,
    idle: i64,
    deliveries: u64,
    reply: &mut ReplyWriter<'_>,
) {
    reply.array(4);
    write_id_and_pairs(entry, reply);
    reply.integer(idle);
    reply.integer(deliveries as i64);
}

#[inline(always)]
fn write_id_and_pairs(entry: &Entry<'_>, reply: &mut ReplyWriter<'_>) {
    write_id(entry.id, reply);
    reply.array(entry.len() * 2);
    entry.each(|element| match element {
        Element::Int(number) => reply.bulk_integer(number),
        Element::Bytes(bytes) => reply.bulk(bytes),
    });
}

/// Writes an array of at most `most` entries.
#[inline]
pub(super) fn write_entries<'a>(
    entries: impl Iterator<Item = Entry<'a>>,
    most: usize,
    reply: &mut ReplyWriter<'_>,
) {
    write_array(reply, |reply| {
        let each = |entry| write_entry(&entry, reply);
        entries.take(most).map(each).count()
    });
}

/// Writes an array with a length that is only known afterwards: `elements` writes the elements and returns their number.
pub(super) fn write_array(
    reply: &mut ReplyWriter<'_>,
    elements: impl FnOnce(&mut ReplyWriter<'_>) -> usize,
) {
    let start = reply.position();
    let len = elements(reply);
    reply.array_at(start, len);
}
