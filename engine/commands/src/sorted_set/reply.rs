//! Replies with members and scores.

use crate::element::reply_text;
use engine::packed::text::Text;
use engine::resp::reply::{Protocol, ReplyWriter};

/// Writes members, optionally with scores: as pairs in RESP3, as a flat list in RESP2.
pub(super) fn write_members<'a>(
    reply: &mut ReplyWriter<'_>,
    members: impl ExactSizeIterator<Item = (Text<'a>, f64)>,
    with_scores: bool,
) {
    let nested = with_scores && reply.protocol() == Protocol::Resp3;
    let flat_pairs = with_scores && !nested;
    reply.array(members.len() * if flat_pairs { 2 } else { 1 });
    for (member, score) in members {
        // ZRANDMEMBER can ask for more members than any memory holds.
        if reply.is_full() {
            return;
        }
        if nested {
            reply.array(2);
        }
        reply_text(reply, member);
        if with_scores {
            reply.double(score);
        }
    }
}
