//! Replies with elements of collections.

use engine::packed::element::Element;
use engine::packed::text::Text;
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

/// Writes a text as a bulk string.
#[inline(always)]
pub(super) fn reply_text(reply: &mut ReplyWriter<'_>, text: Text<'_>) {
    text.with_element(|element| reply_element(reply, element));
}

/// As [`reply_text`], with null for the value of a missing field.
#[inline]
pub(super) fn reply_field(reply: &mut ReplyWriter<'_>, value: Option<Text<'_>>) {
    match value {
        Some(value) => reply_text(reply, value),
        None => reply.null(),
    }
}
