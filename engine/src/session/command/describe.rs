//! Description of a command for COMMAND INFO: an array of ten elements, specified at
//! <https://redis.io/docs/latest/commands/command/>.

use crate::command::flags::{Acl, Flags};
use crate::command::keys::{Begin, Find, KeySpec};
use crate::command::listing::subcommands;
use crate::command::spec::Command;
use crate::command::table::{CommandId, table};
use crate::resp::reply::ReplyWriter;

/// Writes the description of a command.
pub(super) fn describe(id: CommandId, reply: &mut ReplyWriter<'_>) {
    let row = table().row(id);
    reply.array(10);
    reply.bulk(table().full_name(id).to_string().as_bytes());
    reply.integer(row.arity.signed());
    statuses(&flag_names(row), reply);
    range(row.keys)
        .into_iter()
        .for_each(|number| reply.integer(number));
    describe_categories(row.acl(), reply);
    reply.set(row.tips.len());
    row.tips.iter().for_each(|tip| reply.bulk(tip.as_bytes()));
    reply.set(row.keys.len());
    row.keys.iter().for_each(|spec| describe_keys(spec, reply));
    describe_subcommands(id, reply);
}

fn describe_categories(categories: Acl, reply: &mut ReplyWriter<'_>) {
    reply.set(categories.iter_names().count());
    let mut text = String::with_capacity(32);
    for (name, _) in categories.iter_names() {
        text.clear();
        text.extend(["@", name]);
        text.make_ascii_lowercase();
        reply.simple(&text);
    }
}

/// Like Redis, writes an empty set if there are no subcommands, otherwise an array.
fn describe_subcommands(id: CommandId, reply: &mut ReplyWriter<'_>) {
    if !table().row(id).is_container() {
        return reply.set(0);
    }
    let subcommands = subcommands(id);
    if subcommands.is_empty() {
        return reply.set(0);
    }
    reply.array(subcommands.len());
    subcommands.into_iter().for_each(|sub| describe(sub, reply));
}

/// Names of a command's flags. `movablekeys` is derived from the key specifications.
pub(super) fn flag_names(row: &Command) -> Vec<&'static str> {
    let mut flags = row.flags;
    if !row.keys.iter().all(is_range_from_index) {
        flags |= Flags::MOVABLE_KEYS;
    }
    flags.names().collect()
}

fn is_range_from_index(spec: &KeySpec) -> bool {
    matches!(
        (spec.begin, spec.find),
        (Begin::Index(_), Find::Range { .. })
    )
}

/// First key, last key and step of a command. Several key specifications are combined if their keys are adjacent. All three are
/// 0 if the keys can't be described in this way.
pub(super) fn range(specs: &[KeySpec]) -> [i64; 3] {
    let ranges = specs
        .iter()
        .filter_map(|spec| match (spec.begin, spec.find) {
            (Begin::Index(first), Find::Range { last, step, .. }) => {
                let last = if last >= 0 {
                    first as i64 + last as i64
                } else {
                    last as i64
                };
                Some((first as i64, last, step as i64))
            }
            _ => None,
        });
    let ranges: Vec<_> = ranges.collect();
    match ranges.as_slice() {
        [] => [0; 3],
        [(first, last, step)] if specs.len() == 1 => [*first, *last, *step],
        _ => joined(&ranges).unwrap_or_default(),
    }
}

fn joined(ranges: &[(i64, i64, i64)]) -> Option<[i64; 3]> {
    let mut whole: Option<(i64, i64)> = None;
    for (first, last, step) in ranges {
        let follows = whole.is_none_or(|(_, before)| before == first - 1);
        if *step != 1 || !follows {
            return None;
        }
        let begin = whole.map_or(*first, |(begin, _)| begin.min(*first));
        // A negative last key is counted from the end, so it comes after all others.
        let end = whole.map_or(
            *last,
            |(_, end)| if *last < 0 { *last } else { end.max(*last) },
        );
        whole = Some((begin, end));
    }
    whole.map(|(first, last)| [first, last, 1])
}

fn describe_keys(spec: &KeySpec, reply: &mut ReplyWriter<'_>) {
    reply.map(if spec.notes.is_empty() { 3 } else { 4 });
    if !spec.notes.is_empty() {
        text("notes", spec.notes, reply);
    }
    reply.bulk(b"flags");
    statuses(&spec.flags.names().collect::<Vec<_>>(), reply);
    reply.bulk(b"begin_search");
    describe_begin(spec.begin, reply);
    reply.bulk(b"find_keys");
    describe_find(spec.find, reply);
}

fn describe_begin(begin: Begin, reply: &mut ReplyWriter<'_>) {
    match begin {
        Begin::Index(index) => {
            kind("index", 1, reply);
            number("index", index as i64, reply);
        }
        Begin::Keyword(word, from) => {
            kind("keyword", 2, reply);
            text("keyword", word, reply);
            number("startfrom", from as i64, reply);
        }
        Begin::KeywordOption(option) => {
            describe_begin(Begin::Keyword(option.word, option.first as isize), reply);
        }
        Begin::Unknown | Begin::Option(_) => kind("unknown", 0, reply),
    }
}

fn describe_find(find: Find, reply: &mut ReplyWriter<'_>) {
    match find {
        Find::Range { last, step, limit } => {
            kind("range", 3, reply);
            number("lastkey", last as i64, reply);
            number("keystep", step as i64, reply);
            number("limit", limit as i64, reply);
        }
        Find::Count { count, first, step } => {
            kind("keynum", 3, reply);
            number("keynumidx", count as i64, reply);
            number("firstkey", first as i64, reply);
            number("keystep", step as i64, reply);
        }
        Find::Unknown => kind("unknown", 0, reply),
    }
}

/// Writes the pair `type` and the header of `spec` with `pairs` pairs.
fn kind(name: &str, pairs: usize, reply: &mut ReplyWriter<'_>) {
    reply.map(2);
    text("type", name, reply);
    reply.bulk(b"spec");
    reply.map(pairs);
}

pub(super) fn text(name: &str, value: &str, reply: &mut ReplyWriter<'_>) {
    reply.bulk(name.as_bytes());
    reply.bulk(value.as_bytes());
}

fn number(name: &str, value: i64, reply: &mut ReplyWriter<'_>) {
    reply.bulk(name.as_bytes());
    reply.integer(value);
}

/// Writes a set of status replies.
pub(super) fn statuses<T: AsRef<str>>(names: &[T], reply: &mut ReplyWriter<'_>) {
    reply.set(names.len());
    names.iter().for_each(|name| reply.simple(name.as_ref()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::keys::KeyFlags;

    #[test]
    fn adjacent_keys_are_combined_to_one_range() {
        let at = |index| KeySpec::at(index, KeyFlags::RO);
        let rest = |index| KeySpec::range(index, -1, 1, KeyFlags::RO);
        let counted = KeySpec::counted(2, KeyFlags::RO);
        assert_eq!(range(&[]), [0, 0, 0]);
        assert_eq!(range(&[KeySpec::range(1, -1, 2, KeyFlags::OW)]), [1, -1, 2]);
        assert_eq!(range(&[at(1), at(2)]), [1, 2, 1]);
        assert_eq!(range(&[at(2), rest(3)]), [2, -1, 1]);
        assert_eq!(range(&[at(1), counted]), [1, 1, 1]);
        assert_eq!(range(&[at(1), at(3)]), [0, 0, 0], "there is a gap");
        assert_eq!(range(&[counted]), [0, 0, 0]);
    }
}
