//! FT.SUGADD and its kin. A dictionary of suggestions is a key, and has nothing to do with indexes.

use super::{docs, text};
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler};
use engine::effect::event::Event;
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Type;
use engine::value::collection::Collection;
use engine::value::string::float::parse_float;
use engine::value::suggestions::{Suggestion, Suggestions};

/// Longest prefix in bytes. The work of FUZZY grows with its square.
const MAX_PREFIX: usize = 400;

const fn row(head: Head, arity: Arity, flags: Flags, handler: Handler, docs: Docs) -> Command {
    Command {
        acl: Acl::SEARCH,
        ..crate::keyed::row(head, arity, flags, handler, docs)
    }
}

pub(super) const SUGADD: Command = row(
    Head::write("ft.sugadd", Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_in_place(
        Some(|args, _| addition(args).map(drop)),
    )),
    Arity::AtLeast(4),
    Flags::WRITE.union(Flags::DENYOOM),
    add,
    docs(
        "O(log N)",
        "Adds a text to a dictionary of suggestions",
        &[
            Argument::key(),
            text("text"),
            Argument::new("score", ArgumentKind::Double),
            Argument::word("incr", "INCR").optional(),
            Argument::new("payload", ArgumentKind::String)
                .token("PAYLOAD")
                .optional(),
        ],
    ),
);

pub(super) const SUGGET: Command = row(
    Head::read("ft.sugget", Needs::Value, Route::ByKey),
    Arity::AtLeast(3),
    Flags::READONLY,
    get,
    docs(
        "Usually O(M log N) for M results among N texts",
        "Suggests texts that begin with a prefix",
        &[
            Argument::key(),
            text("prefix"),
            Argument::word("fuzzy", "FUZZY").optional(),
            Argument::word("withscores", "WITHSCORES").optional(),
            Argument::word("withpayloads", "WITHPAYLOADS").optional(),
            Argument::new("max", ArgumentKind::Integer)
                .token("MAX")
                .optional(),
        ],
    ),
);

pub(super) const SUGDEL: Command = row(
    Head::write("ft.sugdel", Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::InPlace,
        removes: Removes::OnePerArgument,
        check: None,
    }),
    Arity::Exactly(3),
    Flags::WRITE,
    delete,
    docs(
        "O(log N)",
        "Deletes a text from a dictionary of suggestions",
        &[Argument::key(), text("text")],
    ),
);

pub(super) const SUGLEN: Command = row(
    Head::read("ft.suglen", Needs::Outline, Route::ByKey),
    Arity::Exactly(2),
    Flags::READONLY.union(Flags::FAST),
    |context, args, reply| {
        context
            .read_len(args.at(1), Type::Suggestions)
            .map(|it| reply.count(it))
    },
    docs(
        "O(1)",
        "Counts the texts in a dictionary of suggestions",
        &[Argument::key()],
    ),
);

/// The score, true after INCR, and the payload.
fn addition<'a>(args: &Args<'a>) -> CommandResult<(f32, bool, Option<&'a [u8]>)> {
    let (mut words, mut parsed) = (
        args.skip(4).iter(),
        (
            parse_float(args.at(3)).ok_or(CommandError::new("ERR invalid score"))? as f32,
            false,
            None,
        ),
    );
    while let Some(word) = words.next() {
        match &word.to_ascii_uppercase()[..] {
            b"INCR" => parsed.1 = true,
            b"PAYLOAD" => parsed.2 = Some(words.next().ok_or(CommandError::SYNTAX)?),
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(parsed)
}

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let ((score, increments, payload), text) = (addition(args)?, args.at(2));
    let mut all = context.edit_or_create::<Suggestions>(args.at(1))?;
    let (before, kept) = all
        .get(text)
        .map(|it| (it.score, it.payload.to_vec()))
        .unwrap_or_default();
    all.keep_suggestion(text);
    all.put(Suggestion {
        text,
        score: if increments { before + score } else { score },
        payload: payload.unwrap_or(&kept),
    });
    reply.count(all.len());
    all.commit(Event::module("ft.sugadd"));
    Ok(())
}

fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let found = context
        .edit::<Suggestions>(args.at(1))?
        .filter(|it| it.get(args.at(2)).is_some());
    reply.integer(found.is_some().into());
    if let Some(mut all) = found {
        all.keep_suggestion(args.at(2));
        all.remove(args.at(2));
        all.commit(Event::module("ft.sugdel"));
    }
    Ok(())
}

fn get(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let (mut words, mut count, mut is_fuzzy, mut has_scores, mut has_payloads) =
        (args.skip(3).iter(), 5, false, false, false);
    while let Some(word) = words.next() {
        match &word.to_ascii_uppercase()[..] {
            b"FUZZY" => is_fuzzy = true,
            b"WITHSCORES" => has_scores = true,
            b"WITHPAYLOADS" => has_payloads = true,
            b"MAX" => {
                count = integer(words.next().ok_or(CommandError::SYNTAX)?)?
                    .try_into()
                    .map_err(|_| CommandError::OUT_OF_RANGE)?
            }
            _ => return Err(CommandError::SYNTAX),
        }
    }
    if args.at(2).len() > MAX_PREFIX {
        return Err(CommandError::new("Invalid query length"));
    }
    let found = context
        .read_as::<Suggestions>(args.at(1))?
        .map_or_else(Vec::new, |it| it.complete(args.at(2), is_fuzzy, count));
    reply.array(found.len() * (1 + usize::from(has_scores) + usize::from(has_payloads)));
    for Suggestion {
        text,
        score,
        payload,
    } in found
    {
        reply.bulk(text);
        if has_scores {
            reply.double(score.into());
        }
        match payload {
            _ if !has_payloads => {}
            [] => reply.null(),
            payload => reply.bulk(payload),
        }
    }
    Ok(())
}
