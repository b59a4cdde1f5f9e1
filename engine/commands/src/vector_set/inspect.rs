//! The commands that read a vector set without searching it.

use engine::value::Type;

use super::*;
use engine::command::head::{Needs, Route};
use engine::resp::args::Args;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::vector_set::{Node, Quantization, VectorSet};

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
