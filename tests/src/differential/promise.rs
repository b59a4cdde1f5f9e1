//! Comparison of replies: what Redis guarantees for a command, and whether two replies comply.
//!
//! Invariant: errors are always compared completely.

use regex::Regex;

use super::call::Call;
use super::known;
use super::known_newer::STRICTER;
use super::reference::Reference;
use crate::real::Reply;

/// Redis's guarantee for a reply.
#[derive(Clone, Debug)]
pub(super) enum Promise {
    /// The replies are equal.
    Exact,
    /// The same elements in any order.
    Unordered,
    /// The same pairs in any order: fields and values, or members and scores.
    Pairs,
    /// The same end of the scan, and the same elements or pairs in any order.
    Scan,
    /// Integers that depend on the time of the command; they differ by at most this much.
    Near(i64),
    /// The same number of random members, which were removed. Afterwards the data of both servers is made equal again.
    Popped,
    /// The same number of random elements of those in the next command's reply.
    Drawn {
        /// True if an element may occur repeatedly.
        repeats: bool,
    },
    /// Equal except for values that depend on the time.
    Timeless,
    /// The same strings up to their first zero byte, because Redis compares them as C strings.
    Collated,
    /// Both commands succeed, or both fail.
    Success,
    /// Each element complies with the guarantee of its queued command (EXEC).
    Each,
    /// The same for the reply of a script that has called these commands.
    Called(Vec<Call>),
    /// The texts of the replies have the same matches of this pattern.
    Matches(Regex),
}

/// Replies of both servers to a command.
#[derive(Clone, Copy)]
pub(super) struct Both<'r> {
    pub(super) ours: &'r Reply,
    pub(super) theirs: &'r Reply,
}

/// Result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The replies comply.
    Same,
    /// The replies differ for a reason listed in `known`.
    Known(&'static str),
    /// The replies differ.
    Different,
}

/// Compares the replies to `call`. `next` contains those to the next command, and `queued` the commands of the current
/// transaction.
pub(super) fn judge(
    reference: Reference,
    call: &Call,
    both: Both<'_>,
    next: Option<Both<'_>>,
    queued: &[Call],
) -> Verdict {
    if let (Reply::Array(Some(ours)), Reply::Array(Some(theirs))) = (both.ours, both.theirs) {
        match &call.promise {
            Promise::Each => return judge_each(reference, queued, ours, theirs),
            Promise::Called(calls) => return judge_each(reference, calls, ours, theirs),
            _ => {}
        }
    }
    if is_queued(both.ours) && is_queued(both.theirs) || keeps(call, both, next) {
        return Verdict::Same;
    }
    if let Some((reason, theirs)) = known::expected(reference, call, both, next)
        && keeps(
            call,
            Both {
                theirs: &theirs,
                ..both
            },
            next,
        )
    {
        return Verdict::Known(reason);
    }
    Verdict::Different
}

/// True if the command was queued in a transaction.
pub(super) fn is_queued(reply: &Reply) -> bool {
    matches!(reply, Reply::Simple(text) if text == "QUEUED")
}

fn judge_each(reference: Reference, calls: &[Call], ours: &[Reply], theirs: &[Reply]) -> Verdict {
    if ours.len() != calls.len() || theirs.len() != calls.len() {
        return Verdict::Different;
    }
    let mut verdict = Verdict::Same;
    for (index, call) in calls.iter().enumerate() {
        let at = |index: usize| {
            Some(Both {
                ours: ours.get(index)?,
                theirs: theirs.get(index)?,
            })
        };
        let Some(both) = at(index) else { break };
        match judge(reference, call, both, at(index + 1), &[]) {
            Verdict::Same => {}
            Verdict::Different => return Verdict::Different,
            Verdict::Known(STRICTER) => return Verdict::Known(STRICTER),
            known => verdict = known,
        }
    }
    verdict
}

fn keeps(call: &Call, both: Both<'_>, next: Option<Both<'_>>) -> bool {
    let Both { ours, theirs } = both;
    if matches!(ours, Reply::Error(_)) || matches!(theirs, Reply::Error(_)) {
        return ours == theirs;
    }
    match call.promise {
        Promise::Exact | Promise::Each | Promise::Called(_) => ours == theirs,
        Promise::Matches(ref pattern) => matches_in(ours, pattern) == matches_in(theirs, pattern),
        Promise::Unordered if ours.elements().is_empty() => ours == theirs,
        Promise::Unordered => alike(ours, theirs) && sorted(ours) == sorted(theirs),
        Promise::Pairs if ours.elements().is_empty() => ours == theirs,
        Promise::Pairs => alike(ours, theirs) && sorted_pairs(ours) == sorted_pairs(theirs),
        Promise::Scan => is_whole_scan(call, ours, theirs),
        Promise::Near(distance) => is_near(ours, theirs, distance),
        Promise::Popped => alike(ours, theirs) && ours.elements().len() == theirs.elements().len(),
        Promise::Drawn { repeats } => {
            alike(ours, theirs)
                && (ours.is_null()
                    || next.is_some_and(|next| {
                        drawn_from(ours, next.ours, repeats)
                            && drawn_from(theirs, next.theirs, repeats)
                    }))
        }
        Promise::Collated => alike(ours, theirs) && to_zero_bytes(ours).eq(to_zero_bytes(theirs)),
        Promise::Success => true,
        Promise::Timeless => timeless(call, ours) == timeless(call, theirs),
    }
}

fn matches_in(reply: &Reply, pattern: &Regex) -> Vec<String> {
    pattern
        .find_iter(&reply.to_string())
        .map(|found| found.as_str().to_owned())
        .collect()
}

/// True if both have the same type and length.
fn alike(ours: &Reply, theirs: &Reply) -> bool {
    std::mem::discriminant(ours) == std::mem::discriminant(theirs)
        && ours.is_null() == theirs.is_null()
        && ours.elements().len() == theirs.elements().len()
}

fn to_zero_bytes(reply: &Reply) -> impl Iterator<Item = Option<&[u8]>> {
    reply.elements().iter().map(|element| match element {
        Reply::Bulk(Some(bytes)) => bytes.split(|byte| *byte == 0).next(),
        _ => None,
    })
}

fn sorted(reply: &Reply) -> Vec<&Reply> {
    let mut elements: Vec<&Reply> = reply.elements().iter().collect();
    elements.sort();
    elements
}

fn sorted_pairs(reply: &Reply) -> Vec<&[Reply]> {
    let mut pairs: Vec<&[Reply]> = reply.elements().chunks(2).collect();
    pairs.sort();
    pairs
}

fn is_whole_scan(call: &Call, ours: &Reply, theirs: &Reply) -> bool {
    let ([our_end, ours], [their_end, theirs]) = (ours.elements(), theirs.elements()) else {
        return false;
    };
    our_end == their_end
        && alike(ours, theirs)
        && match call.name().as_str() {
            "SCAN" | "SSCAN" => sorted(ours) == sorted(theirs),
            _ if call.words.iter().any(|word| word == b"NOSCORES") => {
                sorted(ours) == sorted(theirs)
            }
            _ => sorted_pairs(ours) == sorted_pairs(theirs),
        }
}

fn is_near(ours: &Reply, theirs: &Reply, distance: i64) -> bool {
    match (ours, theirs) {
        (Reply::Integer(ours), Reply::Integer(theirs)) if *ours > 0 && *theirs > 0 => {
            ours.abs_diff(*theirs) <= distance.unsigned_abs()
        }
        _ => ours == theirs,
    }
}

/// True if all drawn elements are in `whole`, each at most as often as there unless `repeats` is set. Pairs may be nested.
fn drawn_from(drawn: &Reply, whole: &Reply, repeats: bool) -> bool {
    let mut drawn = drawn.leaves();
    let mut there = whole.leaves();
    drawn.sort();
    there.sort();
    if repeats {
        drawn.dedup();
        there.dedup();
    }
    let mut there = there.into_iter();
    drawn
        .into_iter()
        .all(|leaf| there.any(|other| other == leaf))
}

/// The reply without idle times and timestamps.
fn timeless(call: &Call, reply: &Reply) -> Reply {
    let mut reply = reply.clone();
    if call.name() == "XPENDING" {
        if let Reply::Array(Some(entries)) = &mut reply {
            for entry in entries {
                if let Reply::Array(Some(parts)) = entry
                    && let [_, _, idle @ Reply::Integer(_), _] = &mut parts[..]
                {
                    *idle = Reply::Null;
                }
            }
        }
    } else if call.name() == "XREADGROUP" {
        without_idle_times(&mut reply);
    } else {
        known::without_moments(&mut reply);
    }
    reply
}

/// Replaces the idle times of claimed entries.
fn without_idle_times(reply: &mut Reply) {
    match reply.elements_mut() {
        [_, _, idle @ Reply::Integer(_), _] => *idle = Reply::Null,
        elements => elements.iter_mut().for_each(without_idle_times),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(numbers: &[i64]) -> Reply {
        Reply::Array(Some(
            numbers
                .iter()
                .map(|number| Reply::Integer(*number))
                .collect(),
        ))
    }

    fn verdict(promise: Promise, ours: &Reply, theirs: &Reply) -> Verdict {
        let call = Call {
            promise,
            ..Call::plain("SMEMBERS a")
        };
        let both = Both { ours, theirs };
        judge(Reference::REDIS_72, &call, both, None, &[])
    }

    #[test]
    fn order_matters_only_where_it_is_guaranteed() {
        let (up, down, other) = (
            numbers(&[1, 2, 3, 4]),
            numbers(&[3, 4, 1, 2]),
            numbers(&[1, 2, 4, 5]),
        );
        assert_eq!(verdict(Promise::Exact, &up, &up), Verdict::Same);
        assert_eq!(verdict(Promise::Exact, &up, &down), Verdict::Different);
        assert_eq!(verdict(Promise::Unordered, &up, &down), Verdict::Same);
        assert_eq!(verdict(Promise::Unordered, &up, &other), Verdict::Different);
        assert_eq!(verdict(Promise::Pairs, &up, &down), Verdict::Same);
        assert_eq!(
            verdict(Promise::Pairs, &up, &numbers(&[2, 1, 3, 4])),
            Verdict::Different
        );
    }

    #[test]
    fn errors_are_compared_completely() {
        let (one, other) = (
            Reply::Error("ERR one".into()),
            Reply::Error("ERR other".into()),
        );
        assert_eq!(
            verdict(Promise::Unordered, &one, &other),
            Verdict::Different
        );
        assert_eq!(
            verdict(Promise::Popped, &one, &numbers(&[])),
            Verdict::Different
        );
    }

    #[test]
    fn random_elements_must_exist() {
        let whole = numbers(&[1, 2, 3]);
        assert!(drawn_from(&numbers(&[3, 1]), &whole, false));
        assert!(!drawn_from(&numbers(&[3, 3]), &whole, false));
        assert!(drawn_from(&numbers(&[3, 3]), &whole, true));
        assert!(!drawn_from(&numbers(&[4]), &whole, true));
    }
}
