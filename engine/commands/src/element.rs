//! Replies with elements of collections.

use engine::packed::element::Element;
use engine::resp::reply::ReplyWriter;

/// Writes an element as a bulk string, straight into the reply buffer.
#[inline]
pub(super) fn reply_element(reply: &mut ReplyWriter<'_>, element: Element<'_>) {
    match element {
        Element::Int(number) => reply.bulk_integer(number),
        Element::Bytes(bytes) => reply.bulk(bytes),
    }
}

/// As [`reply_element`], with null for `None`.
#[inline]
pub(super) fn reply_value(reply: &mut ReplyWriter<'_>, value: Option<Element<'_>>) {
    match value {
        Some(value) => reply_element(reply, value),
        None => reply.null(),
    }
}
