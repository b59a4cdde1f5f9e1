//! JSON.DEL, JSON.FORGET and JSON.CLEAR.

use std::cmp::Reverse;

use super::access::{self, Done};
use super::edit::{Edit, Growth};
use super::row::{KEY_AND_ANY_PATH, docs, row};
use crate::command::args::Args;
use crate::command::flags::Flags;
use crate::command::spec::{Arity, Command};
use crate::effect::event::Event;
use crate::keyspace::key::HashSeed;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::value::json::{Json, Kind, Node, Number};

const DELETED: Event = Event::module("json.del");

pub(super) const DEL: Command = row(
    "json.del",
    Arity::AtLeast(2),
    Flags::WRITE,
    delete,
    docs(
        "Deletes a document, or the values at a path",
        KEY_AND_ANY_PATH,
    ),
);

pub(super) const FORGET: Command = Command {
    name: "json.forget",
    ..DEL
};

pub(super) const CLEAR: Command = row(
    "json.clear",
    Arity::AtLeast(2),
    Flags::WRITE,
    clear,
    docs(
        "Empties the arrays and objects at a path, and sets numbers to 0",
        KEY_AND_ANY_PATH,
    ),
);

fn delete(context: &mut ShardContext<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let path = access::last_path(args, 2)?;
    let Some(mut edit) = Edit::open(context, args.at(1))? else {
        reply.count(0);
        return Ok(());
    };
    let matches = edit.find(&path, |_| true, Growth::default())?.outermost();
    reply.count(matches.locations().count());
    if matches.is_empty() {
        return Ok(());
    }
    let mut children: Vec<(&u32, &[u32])> = matches
        .locations()
        .filter_map(<[u32]>::split_last)
        .collect();
    // A document does not outlast the deletion of all its members or elements.
    if path.is_root()
        || children
            .iter()
            .filter(|(_, parent)| parent.is_empty())
            .count()
            == edit.root().len()
    {
        drop(edit);
        context.delete(args.at(1), DELETED);
        return Ok(());
    }
    children.sort_by_key(|(_, parent)| *parent);
    let seed = edit.document.seed();
    for siblings in children.chunk_by(|one, other| one.1 == other.1).rev() {
        let positions: Vec<usize> = siblings
            .iter()
            .map(|(position, _)| **position as usize)
            .collect();
        edit.document
            .root
            .update(siblings[0].1, seed, &mut |parent| {
                remove_children(parent, &positions, seed)
            });
    }
    edit.document.commit(DELETED);
    Ok(())
}

/// Invariant: the positions ascend.
fn remove_children(parent: &mut Node, positions: &[usize], seed: HashSeed) {
    let view = parent.view();
    if positions.len() == view.len() {
        *parent = Node::empty(view.kind());
    } else if view.kind() == Kind::Array {
        for adjacent in positions.chunk_by(|one, next| one + 1 == *next).rev() {
            parent.remove(adjacent[0]..adjacent[0] + adjacent.len(), seed);
        }
    } else {
        // The order of the removals decides that of the remaining members. RedisJSON goes by name, with numbers last and descending.
        let number = |name: &[u8]| str::from_utf8(name).ok()?.parse::<u64>().ok().map(Reverse);
        let members = positions.iter().filter_map(|at| view.children().nth(*at));
        let mut names: Vec<_> = members
            .map(|(name, _)| (number(name), name.to_vec()))
            .collect();
        names.sort_unstable();
        for (_, name) in names {
            parent.remove_member(&name, seed);
        }
    }
}

fn clear(context: &mut ShardContext<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let path = access::last_path(args, 2)?;
    let edit = Edit::existing(context, args.at(1))?;
    let has_content = |value: Json<'_>| {
        value.children().next().is_some()
            || value
                .number()
                .is_some_and(|number| number.to_float() != 0.0)
    };
    let matches = edit
        .find(&path, has_content, Growth::default())?
        .outermost();
    edit.apply(&matches, "json.clear", &mut |node, _| {
        let kind = node.view().kind();
        *node = if kind.is_container() {
            Node::empty(kind)
        } else {
            Number::Signed(0).into()
        };
        Ok(())
    })?;
    reply.count(matches.locations().count());
    Ok(())
}
