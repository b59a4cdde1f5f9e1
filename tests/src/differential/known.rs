//! Known differences between Darter and the redis-server under comparison, with their reasons. All others are mismatches.
//!
//! Invariant: an entry converts the reply of redis-server to the one expected of Darter, if possible only from the command and
//! that reply. Darter's reply must then match it, as the command's `Promise` demands.

use super::call::Call;
use super::promise::Both;
use super::reference::Reference;
use super::score;
use crate::real::Reply;

/// Expected reply of Darter with the reason, if it differs from `both.theirs`. `next` contains the replies to the next command.
pub(super) fn expected(
    reference: Reference,
    call: &Call,
    both: Both<'_>,
    next: Option<Both<'_>>,
) -> Option<(&'static str, Reply)> {
    if let Some(reply) = without_emptied_nodes(call, both) {
        let both = Both {
            theirs: &reply,
            ..both
        };
        let further = expected(reference, call, both, next).map(|(_, reply)| reply);
        let reason = "Redis keeps a node of a stream that a trim has emptied";
        return Some((reason, further.unwrap_or(reply)));
    }
    if reference.is_newer() {
        return super::known_newer::reason(reference, call, both)
            .map(|reason| (reason, both.ours.clone()))
            .or_else(|| of_scores(call, both, next));
    }
    if is_later_syntax(call, both) {
        return Some((
            "Redis 8 or Valkey 9 takes these arguments",
            both.ours.clone(),
        ));
    }
    match reference.is_before_72() {
        true => as_72(call, both),
        false => of_scores(call, both, next),
    }
}

/// The reply to XINFO STREAM with Darter's figures of the tree, if Redis has more nodes after an XDEL.
fn without_emptied_nodes(call: &Call, both: Both<'_>) -> Option<Reply> {
    /// Positions of the values of `radix-tree-keys`, `radix-tree-nodes` and `max-deleted-entry-id`.
    const KEYS: usize = 3;
    const NODES: usize = 5;
    const DELETED: usize = 9;
    let (ours, theirs) = (both.ours.elements(), both.theirs.elements());
    let is_tree = call.name() == "XINFO" && text_of(theirs.get(KEYS - 1)?)? == b"radix-tree-keys";
    let has_deleted = text_of(theirs.get(DELETED)?)? != b"0-0";
    if !is_tree || !has_deleted || theirs.get(KEYS)?.number()? <= ours.get(KEYS)?.number()? {
        return None;
    }
    let mut reply = both.theirs.clone();
    for at in [KEYS, NODES] {
        *reply.elements_mut().get_mut(at)? = ours.get(at)?.clone();
    }
    Some(reply)
}

fn of_scores(call: &Call, both: Both<'_>, next: Option<Both<'_>>) -> Option<(&'static str, Reply)> {
    match call.name().as_str() {
        "ZSCAN" => scanned_scores(both),
        name if has_scores(name) => other_digits(both),
        _ => signed_scores(call, both, next?.theirs),
    }
}

fn has_scores(name: &str) -> bool {
    ["Z", "BZ", "GEO"]
        .iter()
        .any(|start| name.starts_with(start))
}

/// True for a read that 7.2 refuses because it lacks the form.
fn is_later_syntax(call: &Call, both: Both<'_>) -> bool {
    let is_refused = matches!(both.theirs, Reply::Error(text) if text == "ERR syntax error");
    is_refused && call.name() == "BITCOUNT" && call.words.len() == 3
}

/// After SORT a small sorted set of Redis is a skip list, whose scores ZSCAN shows with 17 digits.
fn scanned_scores(both: Both<'_>) -> Option<(&'static str, Reply)> {
    let mut reply = both.theirs.clone();
    replace_texts(&mut reply, &score::as_72)
        .then_some(("SORT has made a table of a small sorted set", reply))
        .or_else(|| other_digits(both))
}

/// Redis's algorithm misses the shortest or the closest text of a few numbers.
fn other_digits(both: Both<'_>) -> Option<(&'static str, Reply)> {
    let ours = both.ours.leaves();
    let our_text = |theirs: &[u8]| {
        let mut texts = ours.iter().filter_map(|leaf| text_of(leaf));
        let found = texts.find(|ours| score::has_other_digits(theirs, ours));
        found.map(<[u8]>::to_vec)
    };
    let mut reply = both.theirs.clone();
    replace_texts(&mut reply, &our_text)
        .then_some(("Redis writes the same number with other digits", reply))
}

fn text_of(leaf: &Reply) -> Option<&[u8]> {
    match leaf {
        Reply::Bulk(Some(text)) => Some(text),
        Reply::Double(text) => Some(text.as_bytes()),
        _ => None,
    }
}

/// Darter computes DEBUG DIGEST with scores as formatted by 7.0, so that it equals that of replicas of both versions.
fn signed_scores(call: &Call, both: Both<'_>, sorted_set: &Reply) -> Option<(&'static str, Reply)> {
    let is_digest = call.name() == "DEBUG" && !matches!(sorted_set, Reply::Error(_));
    let is_longer = |leaf: &&Reply| text_of(leaf).is_some_and(score::is_longer_in_70);
    (is_digest && sorted_set.leaves().iter().any(is_longer))
        .then(|| ("DEBUG DIGEST signs scores as 7.0", both.ours.clone()))
}

/// Reply of 7.2 to this command, if it differs from the reply of 7.0 in `both.theirs`.
fn as_72(call: &Call, both: Both<'_>) -> Option<(&'static str, Reply)> {
    let name = call.name();
    let found = match name.as_str() {
        "OBJECT" => encoding(both),
        "XINFO" => stream_information(both),
        "LPOS" => rank_of_lpos(call),
        "XREAD" | "XREADGROUP" => unbalanced(&name, both.theirs),
        _ => None,
    };
    found
        .or_else(|| huge_timeout(call, both.theirs))
        .or_else(|| scores(&name, both.theirs))
}

/// 7.0 accepts the smallest integer as a rank and finds nothing.
fn rank_of_lpos(call: &Call) -> Option<(&'static str, Reply)> {
    const REFUSAL: &str = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
    let is_least = call
        .words
        .iter()
        .any(|word| word == b"-9223372036854775808");
    is_least.then(|| {
        (
            "7.2: LPOS refuses the least integer as a rank",
            Reply::Error(REFUSAL.to_owned()),
        )
    })
}

/// 7.0 multiplies the largest integer by 1000, which overflows to a negative number.
fn huge_timeout(call: &Call, theirs: &Reply) -> Option<(&'static str, Reply)> {
    let is_huge = call.words.iter().any(|word| word == b"9223372036854775807");
    let is_negative = matches!(theirs, Reply::Error(text) if text == "ERR timeout is negative");
    let refusal = || Reply::Error("ERR timeout is out of range".to_owned());
    (is_huge && is_negative).then(|| ("7.2: a huge timeout is out of range", refusal()))
}

/// 7.2 names the command in the message.
fn unbalanced(name: &str, theirs: &Reply) -> Option<(&'static str, Reply)> {
    let symbol = if name == "XREAD" { '$' } else { '>' };
    let text = format!(
        "ERR Unbalanced '{}' list of streams: for each stream key an ID or '{symbol}' must be specified.",
        name.to_ascii_lowercase()
    );
    matches!(theirs, Reply::Error(text) if text.starts_with("ERR Unbalanced XREAD list")).then(
        || {
            (
                "7.2: an unbalanced XREAD is told in other words",
                Reply::Error(text),
            )
        },
    )
}

/// 7.2 stores short lists and small sets of strings as listpacks. It chooses the encoding of a new set, hash or sorted set by
/// the number of arguments, even if they are duplicates.
fn encoding(both: Both<'_>) -> Option<(&'static str, Reply)> {
    let text = |reply: &Reply| match reply {
        Reply::Bulk(Some(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    };
    let reason = match (text(both.theirs).as_str(), text(both.ours).as_str()) {
        ("quicklist", "listpack") => "7.2: a short list is a listpack",
        ("hashtable", "listpack") => "7.2: a small set of words is a listpack",
        ("listpack", "hashtable" | "skiplist") => {
            "7.2: many words at once make a large hash or sorted set"
        }
        ("intset", "listpack" | "hashtable") => "7.2: SADD of many words makes no set of integers",
        _ => return None,
    };
    Some((reason, both.ours.clone()))
}

/// Scores in the shortest form that represents the same number.
fn scores(name: &str, theirs: &Reply) -> Option<(&'static str, Reply)> {
    let mut reply = theirs.clone();
    (has_scores(name) && replace_texts(&mut reply, &score::as_72))
        .then_some(("7.2: the shortest text of a score", reply))
}

/// Replaces the strings and numbers for which `replacement` has a text. Returns true if one has changed.
fn replace_texts(reply: &mut Reply, replacement: &dyn Fn(&[u8]) -> Option<Vec<u8>>) -> bool {
    let Some(old) = text_of(reply) else {
        let elements = reply.elements_mut().iter_mut();
        return elements.fold(false, |any, one| replace_texts(one, replacement) | any);
    };
    let Some(new) = replacement(old).filter(|new| new != old) else {
        return false;
    };
    *reply = match reply {
        Reply::Double(_) => Reply::Double(String::from_utf8_lossy(&new).into_owned()),
        _ => Reply::Bulk(Some(new)),
    };
    true
}

/// 7.2 reports when a consumer was last active. It also corrects a group's count of read entries, which in 7.0 may exceed the
/// stream and give a negative lag. The internals of radix trees are not compared.
fn stream_information(both: Both<'_>) -> Option<(&'static str, Reply)> {
    let mut reply = both.theirs.clone();
    let mut ours = both.ours.clone();
    drop_names(&mut reply);
    drop_names(&mut ours);
    (reply == ours).then(|| {
        (
            "7.2: XINFO knows active times and corrects the lag; trees look different inside",
            both.ours.clone(),
        )
    })
}

fn drop_names(reply: &mut Reply) {
    const NAMES: [&[u8]; 6] = [
        b"lag",
        b"entries-read",
        b"radix-tree-keys",
        b"radix-tree-nodes",
        b"inactive",
        b"active-time",
    ];
    if let Reply::Array(Some(elements)) | Reply::Map(elements) = reply {
        let mut index = 0;
        while index < elements.len() {
            let is_dropped =
                matches!(&elements[index], Reply::Bulk(Some(name)) if NAMES.contains(&&name[..]));
            if is_dropped {
                elements.drain(index..(index + 2).min(elements.len()));
            } else {
                drop_names(&mut elements[index]);
                index += 1;
            }
        }
    }
    without_moments(reply);
}

/// Replaces values that depend on the time: those of known fields, and timestamps.
pub(super) fn without_moments(reply: &mut Reply) {
    const NAMES: [&[u8]; 4] = [b"idle", b"inactive", b"seen-time", b"active-time"];
    /// A timestamp of the year 2020, in milliseconds.
    const MOMENT: i64 = 1_600_000_000_000;
    let elements = reply.elements_mut();
    for index in 0..elements.len() {
        let is_told = index > 0
            && matches!(&elements[index - 1], Reply::Bulk(Some(name)) if NAMES.contains(&&name[..]));
        match &mut elements[index] {
            told @ Reply::Integer(_) if is_told => *told = Reply::Null,
            Reply::Integer(moment) if *moment > MOMENT && *moment < 2 * MOMENT => *moment = 0,
            element => without_moments(element),
        }
    }
}
