//! JSON.DEL, JSON.FORGET and JSON.CLEAR.

use std::cmp::Reverse;

use super::access::{self};
use super::edit::{Edit, Growth};
use super::effects::{Effect, Effects, Removed};
use super::row::{KEY_AND_ANY_PATH, docs, row};
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Arity, Command};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::json::{Json, Kind, Node, Number, Source};

const DELETED: Event = Event::module("json.del");

const EFFECT: WriteEffect =
    WriteEffect::by_copy(Some(|args, _| access::last_path(args, 2).map(drop)));

pub(super) const DEL: Command = row(
    Head::write("json.del", Needs::Value, Route::ByKey).effect(EFFECT),
    Arity::AtLeast(2),
    Flags::WRITE,
    delete,
    docs(
        "Deletes a document, or the values at a path",
        KEY_AND_ANY_PATH,
    ),
);

pub(super) const FORGET: Command = Command {
    head: Head::write("json.forget", Needs::Value, Route::ByKey).effect(EFFECT),
    ..DEL
};

pub(super) const CLEAR: Command = row(
    Head::write("json.clear", Needs::Value, Route::ByKey).effect(EFFECT),
    Arity::AtLeast(2),
    Flags::WRITE,
    clear,
    docs(
        "Empties the arrays and objects at a path, and sets numbers to 0",
        KEY_AND_ANY_PATH,
    ),
);

fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let path = access::last_path(args, 2)?;
    let Some(mut edit) = Edit::open(context, args.at(1))? else {
        reply.count(0);
        return Ok(());
    };
    let (matches, source) = (
        edit.find(&path, |_| true, Growth::default())?,
        edit.bounds.source,
    );
    let has_root = matches.locations().any(<[u32]>::is_empty);
    if source != Source::Darter && matches.repeat() || has_root && matches.nest() {
        return Err(edit.bounds.uncertain("overlapping matches"));
    }
    let matches = matches.outermost();
    reply.count(matches.locations().count());
    // A filter of valkey-json can match the root, which then stays.
    if matches.is_empty() || has_root && !path.is_root() {
        return Ok(());
    }
    let mut children: Vec<(&u32, &[u32])> = matches
        .locations()
        .filter_map(<[u32]>::split_last)
        .collect();
    let is_emptied = children
        .iter()
        .filter(|(_, parent)| parent.is_empty())
        .count()
        == edit.root().len();
    if path.is_root() || is_emptied && !source.keeps_empty_documents() {
        drop(edit);
        context.delete(args.at(1), DELETED);
        if !path.is_root() {
            context.log().instead(&[b"JSON.DEL", args.at(1), b"$"]);
        }
        return Ok(());
    }
    children.sort_by_key(|(_, parent)| *parent);
    let mut effects =
        Effects::begin(&mut edit.document).filter(|_| is_emptied || !matches.is_portable);
    for siblings in children.chunk_by(|one, other| one.1 == other.1).rev() {
        let positions: Vec<usize> = siblings
            .iter()
            .map(|(position, _)| **position as usize)
            .collect();
        remove_children(&mut edit, siblings[0].1, &positions, &mut effects);
    }
    if let Some(effects) = effects {
        effects.finish(&mut edit.document);
    }
    edit.document.commit(DELETED);
    Ok(())
}

/// Removes children of the value at `location`. Invariant: the positions ascend.
fn remove_children(
    edit: &mut Edit<'_>,
    location: &[u32],
    positions: &[usize],
    effects: &mut Option<Effects<'_>>,
) {
    let (seed, root) = (edit.document.seed(), &mut edit.document.root);
    let parent_path = effects
        .as_ref()
        .map(|effects| effects.path(root.view(), location));
    let mut is_emptied = false;
    let mut log = |child| {
        if let Some((effects, path)) = effects.as_mut().zip(parent_path.as_ref()) {
            effects.add_removal(path, child);
        }
    };
    root.update(location, seed, &mut |parent| {
        let view = parent.view();
        is_emptied = positions.len() == view.len();
        if is_emptied {
            *parent = Node::empty(view.kind());
        } else if view.kind() == Kind::Array {
            for adjacent in positions.chunk_by(|one, next| one + 1 == *next).rev() {
                let range = adjacent[0]..adjacent[0] + adjacent.len();
                parent.remove(range.clone(), seed);
                log(Removed::Elements(range));
            }
        } else {
            // The order of the removals decides that of the remaining members. RedisJSON goes by
            // name, with numbers last and descending.
            let number = |name: &[u8]| str::from_utf8(name).ok()?.parse::<u64>().ok().map(Reverse);
            let members = positions.iter().filter_map(|at| view.children().nth(*at));
            let mut names: Vec<_> = members
                .map(|(name, _)| (number(name), name.to_vec()))
                .collect();
            names.sort_unstable();
            for (_, name) in names {
                parent.remove_member(&name, seed);
                log(Removed::Member(name));
            }
        }
    });
    if is_emptied && let Some(effects) = effects {
        effects.add("json.del", root.view(), location, Effect::Value);
    }
}

fn has_content(value: Json<'_>) -> bool {
    value.children().next().is_some()
        || value
            .number()
            .is_some_and(|number| number.to_float() != 0.0)
}

/// valkey-json also clears strings and booleans.
fn has_content_for_valkey(value: Json<'_>) -> bool {
    has_content(value) || !value.is_empty() || value.boolean() == Some(true)
}

fn clear(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let path = access::last_path(args, 2)?;
    let edit = Edit::existing(context, args.at(1))?;
    let is_valkey = edit.bounds.is_valkey();
    let fits = if is_valkey {
        has_content_for_valkey
    } else {
        has_content
    };
    let matches = edit.find(&path, fits, Growth::default())?.outermost();
    edit.apply(&matches, "json.clear", &mut |node, _| {
        *node = match node.view().kind() {
            kind @ (Kind::Array | Kind::Object | Kind::String) => Node::empty(kind),
            Kind::Boolean => false.into(),
            Kind::Float if is_valkey => Number::Float(0.0).into(),
            _ => Number::Signed(0).into(),
        };
        Ok(((), Effect::Value))
    })?;
    reply.count(matches.locations().count());
    Ok(())
}
