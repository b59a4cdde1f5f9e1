//! The commands that read a vector set without searching it.

use engine::value::Type;
use std::collections::HashMap;
use std::ops::{Bound, RangeBounds};

use super::*;
use engine::command::head::{Needs, Route};
use engine::random::Random;
use engine::resp::args::Args;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::vector_set::{Node, Quantization, VectorSet};

const COUNT: Argument = Argument::new("count", ArgumentKind::Integer).optional();

pub(super) const VCARD: Command = row(
    Head::read("vcard", Needs::Outline, Route::ByKey),
    Arity::Exactly(2),
    Flags::READONLY.union(Flags::FAST),
    |context, args, reply| {
        context
            .read_len(args.at(1), Type::VectorSet)
            .map(|it| reply.count(it))
    },
    docs(
        "O(1)",
        "Counts the elements of a vector set",
        &[Argument::key()],
    ),
);

pub(super) const VDIM: Command = row(
    Head::read("vdim", Needs::Value, Route::ByKey),
    Arity::Exactly(2),
    Flags::READONLY.union(Flags::FAST),
    dimensions,
    docs(
        "O(1)",
        "Returns the number of dimensions of a vector set",
        &[Argument::key()],
    ),
);

pub(super) const VEMB: Command = row(
    Head::read("vemb", Needs::Value, Route::ByKey),
    Arity::AtLeast(3),
    Flags::READONLY.union(Flags::FAST),
    embedding,
    docs(
        "O(log N)",
        "Returns the vector of an element",
        &[
            Argument::key(),
            ELEMENT,
            Argument::word("raw", "RAW").optional(),
        ],
    ),
);

pub(super) const VGETATTR: Command = row(
    Head::read("vgetattr", Needs::Value, Route::ByKey),
    Arity::Exactly(3),
    Flags::READONLY.union(Flags::FAST),
    |context, args, reply| {
        with_node(context, args, reply, |_, node, reply| {
            write_attributes(&node.element.attributes, reply)
        })
    },
    docs(
        "O(log N)",
        "Returns the JSON attributes of an element",
        &[Argument::key(), ELEMENT],
    ),
);

pub(super) const VINFO: Command = row(
    Head::read("vinfo", Needs::Value, Route::ByKey),
    Arity::Exactly(2),
    Flags::READONLY.union(Flags::FAST),
    info,
    docs(
        "O(1)",
        "Reports the parameters and the size of a vector set",
        &[Argument::key()],
    ),
);

pub(super) const VISMEMBER: Command = row(
    Head::read("vismember", Needs::Value, Route::ByKey),
    Arity::Exactly(3),
    Flags::READONLY,
    |context, args, reply| {
        context
            .read_as::<VectorSet>(args.at(1))
            .map(|set| reply.boolean(set.and_then(|it| it.find(args.at(2))).is_some()))
    },
    docs(
        "O(log N)",
        "Tells whether a vector set has an element",
        &[Argument::key(), ELEMENT],
    ),
);

pub(super) const VLINKS: Command = row(
    Head::read("vlinks", Needs::Value, Route::ByKey),
    Arity::AtLeast(3),
    Flags::READONLY.union(Flags::FAST),
    links,
    docs(
        "O(log N)",
        "Returns the neighbours of an element in each layer of the graph",
        &[
            Argument::key(),
            ELEMENT,
            Argument::word("withscores", "WITHSCORES").optional(),
        ],
    ),
);

pub(super) const VRANDMEMBER: Command = row(
    Head::read("vrandmember", Needs::Value, Route::ByKey),
    Arity::AtLeast(2),
    Flags::READONLY,
    random,
    docs(
        "O(count)",
        "Returns random elements of a vector set",
        &[Argument::key(), COUNT],
    ),
);

pub(super) const VRANGE: Command = row(
    Head::read("vrange", Needs::Value, Route::ByKey),
    Arity::AtLeast(4),
    Flags::READONLY,
    range,
    docs(
        "O(log N + count)",
        "Returns elements of a vector set in the order of their names",
        &[
            Argument::key(),
            Argument::new("start", ArgumentKind::String),
            Argument::new("end", ArgumentKind::String),
            COUNT,
        ],
    ),
);

fn name_of(quantization: Quantization) -> &'static str {
    match quantization {
        Quantization::None => "f32",
        Quantization::Bytes => "int8",
        Quantization::Bits => "bin",
    }
}

/// True if the element is followed by this option.
fn has_option(args: &Args<'_>, option: &str) -> CommandResult<bool> {
    match args.len() {
        3 => Ok(false),
        4 if args.is(3, option) => Ok(true),
        _ => Err(CommandError::new("ERR invalid option")),
    }
}

/// Replies null if the element does not exist.
fn with_node(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    write: impl FnOnce(&VectorSet, Node<'_>, &mut ReplyWriter<'_>),
) -> CommandResult {
    match context
        .read_as::<VectorSet>(args.at(1))?
        .and_then(|set| Some((set, set.find(args.at(2))?)))
    {
        Some((set, node)) => write(set, node, reply),
        None => reply.null(),
    }
    Ok(())
}

fn dimensions(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    reply.count(
        context
            .read_as::<VectorSet>(args.at(1))?
            .ok_or(CommandError::new("ERR key does not exist"))?
            .form()
            .dimensions,
    );
    Ok(())
}

fn embedding(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let is_raw = has_option(args, "raw")?;
    with_node(context, args, reply, |set, node, reply| {
        let (form, vector) = (set.form(), &node.element.vector);
        let numbers = match (is_raw, form.quantization) {
            (false, _) => form.numbers(vector),
            (true, Quantization::Bytes) => vec![vector.norm, vector.range],
            (true, _) => vec![vector.norm],
        };
        reply.array(numbers.len() + 2 * usize::from(is_raw));
        if is_raw {
            reply.simple(name_of(form.quantization));
            reply.bulk(&vector.bytes);
        }
        numbers.into_iter().for_each(|it| reply.double(it.into()));
    })
}

fn links(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let has_scores = has_option(args, "withscores")?;
    with_node(context, args, reply, |set, node, reply| {
        reply.array(node.links.level() + 1);
        for others in (0..=node.links.level())
            .rev()
            .map(|layer| node.links.layer(layer))
        {
            if has_scores {
                reply.map(others.len())
            } else {
                reply.array(others.len())
            }
            for other in others.iter().filter_map(|id| set.node(*id)) {
                reply.bulk(other.name);
                if has_scores {
                    reply.double(score(
                        set.form()
                            .distance(&node.element.vector, &other.element.vector),
                    ));
                }
            }
        }
    })
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let Some(set) = context.read_as::<VectorSet>(args.at(1))? else {
        reply.null_array();
        return Ok(());
    };
    let (form, graph) = (set.form(), set.graph());
    let counts = [
        ("hnsw-m", graph.degree()),
        ("vector-dim", form.dimensions),
        ("projection-input-dim", form.inputs()),
        ("size", set.len()),
        ("max-level", graph.level()),
        ("attributes-count", set.described()),
        ("vset-uid", 0),
        ("hnsw-max-node-uid", graph.end() as usize),
    ];
    reply.map(1 + counts.len());
    reply.simple("quant-type");
    reply.simple(name_of(form.quantization));
    for (name, count) in counts {
        reply.simple(name);
        reply.count(count);
    }
    Ok(())
}

fn random(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if args.len() > 3 {
        return Err(CommandError::arity("VRANDMEMBER"));
    }
    let count = args
        .get(2)
        .map(integer)
        .transpose()
        .map_err(|_| CommandError::new("ERR COUNT value is not an integer"))?;
    let (mut random, max_bytes) = (
        Random::new(context.random().next_u64()),
        context.limits().max_bulk as usize,
    );
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    match (context.read_as::<VectorSet>(args.at(1))?, count) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.array(0),
        (Some(set), None) => reply.bulk(set.nth(below(set.len()))),
        (Some(set), Some(count @ ..0)) => {
            let (count, end) = (
                count.unsigned_abs() as usize,
                reply.position().saturating_add(max_bytes),
            );
            if count > max_bytes / 8 {
                return Err(CommandError::OUT_OF_RANGE);
            }
            reply.array(count);
            for _ in 0..count {
                if reply.position() > end {
                    return Err(CommandError::OUT_OF_RANGE);
                }
                reply.bulk(set.nth(below(set.len())));
            }
        }
        (Some(set), Some(count)) => {
            // A shuffle that stores only the places that it has changed.
            let mut moved = HashMap::new();
            reply.array(set.len().min(count as usize));
            for last in (0..set.len()).rev().take(count as usize) {
                let chosen = below(last + 1);
                reply.bulk(
                    set.nth(
                        moved
                            .insert(chosen, moved.get(&last).copied().unwrap_or(last))
                            .unwrap_or(chosen),
                    ),
                );
            }
        }
    }
    Ok(())
}

fn bound<'a>(word: &'a [u8], side: &str) -> CommandResult<Bound<&'a [u8]>> {
    match word {
        b"-" | b"+" => Ok(Bound::Unbounded),
        [b'[', name @ ..] => Ok(Bound::Included(name)),
        [b'(', name @ ..] => Ok(Bound::Excluded(name)),
        _ => Err(CommandError::with(format!(
            "ERR invalid {side} range format"
        ))),
    }
}

fn range(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if args.len() > 5 {
        return Err(CommandError::arity("VRANGE"));
    }
    let count = args
        .get(4)
        .map_or(Ok(-1), integer)
        .map_err(|_| CommandError::new("ERR invalid COUNT value"))?;
    let range = (bound(args.at(2), "start")?, bound(args.at(3), "end")?);
    if args.at(2) == b"+" || args.at(3) == b"-" {
        return Err(CommandError::new(
            "ERR '-' can only be used as first argument, '+' only as second",
        ));
    }
    let nodes = context
        .read_as::<VectorSet>(args.at(1))?
        .into_iter()
        .flat_map(|set| set.from(range.0));
    let names = Vec::from_iter(
        nodes
            .map(|it| it.name)
            .take_while(|name| range.contains(name))
            .take(count.try_into().unwrap_or(usize::MAX)),
    );
    reply.array(names.len());
    names.iter().for_each(|name| reply.bulk(name));
    Ok(())
}
