//! VSIM.

use search::AttributeFilter;

use super::*;
use crate::command::head::{Needs, Route};
use crate::commands::arguments::COUNT;
use crate::resp::args::Args;
use crate::resp::reply::Protocol;
use crate::shard::context::ShardContext;
use crate::value::vector_set::VectorSet;

pub(super) const VSIM: Command = row(
    Head::read("vsim", Needs::Value, Route::ByKey),
    Arity::AtLeast(4),
    Flags::READONLY,
    similar,
    docs(
        "O(log N), or O(N) with TRUTH",
        "Finds the most similar elements of a vector set",
        &[
            Argument::key(),
            Argument::new(
                "target",
                ArgumentKind::OneOf(&[ELEMENT.token("ELE"), BLOB, VALUES]),
            ),
            Argument::word("withscores", "WITHSCORES").optional(),
            Argument::word("withattribs", "WITHATTRIBS").optional(),
            COUNT,
            Argument::new("epsilon", ArgumentKind::Double)
                .token("EPSILON")
                .optional(),
            Argument::new("ef", ArgumentKind::Integer)
                .token("EF")
                .optional(),
            Argument::new("filter", ArgumentKind::String)
                .token("FILTER")
                .optional(),
            Argument::new("filter-ef", ArgumentKind::Integer)
                .token("FILTER-EF")
                .optional(),
            Argument::word("truth", "TRUTH").optional(),
            Argument::word("nothread", "NOTHREAD").optional(),
        ],
    ),
);

#[derive(Default)]
struct Options {
    count: usize,
    width: usize,
    epsilon: Option<f64>,
    filter: Option<AttributeFilter>,
    filter_effort: Option<usize>,
    is_exact: bool,
    has_scores: bool,
    has_attributes: bool,
}

impl Options {
    fn parse<'a>(words: &mut impl Iterator<Item = &'a [u8]>) -> Done<Options> {
        const SYNTAX: CommandError = CommandError::new("ERR syntax error in VSIM command");
        let mut this = Options {
            count: 10,
            width: 100,
            ..Options::default()
        };
        while let Some(option) = words.next() {
            let mut value = || words.next().ok_or(SYNTAX);
            match &option.to_ascii_uppercase()[..] {
                b"WITHSCORES" => this.has_scores = true,
                b"WITHATTRIBS" => this.has_attributes = true,
                b"TRUTH" => this.is_exact = true,
                b"NOTHREAD" => {}
                b"COUNT" => this.count = size(value()?, 1.., "COUNT")?,
                b"EF" => this.width = size(value()?, 1..=MAX_WIDTH, "EF")?,
                b"FILTER-EF" => this.filter_effort = Some(size(value()?, 0.., "FILTER-EF")?),
                b"EPSILON" => {
                    this.epsilon = Some(
                        parse_float(value()?)
                            .filter(|it| *it > 0.0)
                            .ok_or(CommandError::new("ERR invalid EPSILON"))?,
                    )
                }
                b"FILTER" => this.filter = Some(AttributeFilter::parse(value()?)?),
                _ => return Err(SYNTAX),
            }
        }
        Ok(this)
    }

    /// Most elements to visit. FILTER-EF counts only those whose links are followed.
    fn effort(&self, set: &VectorSet) -> usize {
        match self
            .filter
            .as_ref()
            .map(|_| self.filter_effort.unwrap_or(self.count.saturating_mul(100)))
        {
            None | Some(0) => usize::MAX,
            Some(followed) => followed.saturating_mul(set.graph().degree() / 2),
        }
    }
}

fn similar(context: &mut ShardContext<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let (seed, is_named) = (context.seed(), args.is(2, "ele"));
    let Some(set) = context.read_as::<VectorSet>(args.at(1))? else {
        reply.array(0);
        return Ok(());
    };
    let words = &mut args.skip(if is_named { 4 } else { 2 }).iter();
    let target = match is_named {
        true => set
            .find(args.at(3))
            .ok_or(CommandError::new("ERR element not found in set"))?
            .element
            .vector
            .clone(),
        false => vector(set.form(), numbers(words)?)?,
    };
    let options = Options::parse(words)?;
    let accepts = |attributes: &[u8]| {
        options
            .filter
            .as_ref()
            .is_none_or(|it| it.accepts(attributes, seed))
    };
    let mut found = match options.is_exact {
        true => set.most_similar(&target, options.count, accepts),
        false => set.similar(
            &target,
            options.width.max(options.count),
            options.effort(set),
            accepts,
        ),
    };
    found.truncate(options.count);
    found.retain(|it| {
        options
            .epsilon
            .is_none_or(|epsilon| f64::from(it.distance()) / 2.0 <= epsilon)
    });
    let extras = usize::from(options.has_scores) + usize::from(options.has_attributes);
    let is_map = extras > 0 && reply.protocol() == Protocol::Resp3;
    if is_map {
        reply.map(found.len())
    } else {
        reply.array(found.len() * (1 + extras))
    }
    for (near, node) in found.iter().filter_map(|it| Some((it, set.node(it.id())?))) {
        reply.bulk(node.name);
        if is_map && extras == 2 {
            reply.array(2);
        }
        if options.has_scores {
            reply.double(score(near.distance()));
        }
        if options.has_attributes {
            write_attributes(&node.element.attributes, reply);
        }
    }
    context.shard().heavy_work += WALK_WORK * options.width;
    Ok(())
}
