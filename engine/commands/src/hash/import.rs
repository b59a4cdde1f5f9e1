//! HIMPORT: writes hashes whose field names the client has sent once, as a [fieldset](engine::session::client::fieldsets).

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::help::{help, help_row};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::{container, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::session::client::OnOptions;
use engine::session::client::fieldsets::unpack;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::hash::{Hash, NewExpiry};

const SINCE: &str = "8.10.0";
const FIELDSET: Argument = Argument::new("fieldset-name", ArgumentKind::String);
/// Client libraries compare this text, and then prepare the fieldset again.
const NO_FIELDSET: CommandError = CommandError::new("ERR no such fieldset");
const OTHER_COUNT: CommandError =
    CommandError::new("ERR value count does not match fieldset field count");

pub(super) const HIMPORT: Command = container(
    Head::server("himport", Route::Local),
    Docs::new(
        "hash",
        SINCE,
        "Depends on the subcommand",
        "Writes many hashes that have the same fields",
    ),
    &[&PREPARE, &SET, &DISCARD, &DISCARDALL, &HELP],
);

/// Creates the row of a subcommand that changes the fieldsets of its client. A script has none.
const fn on_fieldsets(
    name: &'static str,
    handler: &'static OnOptions,
    arity: Arity,
    docs: Docs,
) -> Command {
    let head = Head::server(name, Route::Local)
        .with(Traits::FIELDSETS)
        .with(Traits::PRIVATE);
    Command {
        acl: Acl::HASH,
        tips: &["request_policy:all_shards"],
        ..row(head, handler, arity, Flags::NOSCRIPT, docs)
    }
}

const PREPARE: Command = Command {
    flags: Flags::NOSCRIPT.union(Flags::DENYOOM),
    ..on_fieldsets(
        "prepare",
        &OnOptions(|options, args, reply| {
            options.fieldsets.prepare(args.at(2), &args.skip(3))?;
            reply.ok();
            Ok(())
        }),
        Arity::AtLeast(4),
        Docs::new(
            "hash",
            SINCE,
            "O(N log N) for N fields",
            "Gives a list of fields a name, for this connection",
        )
        .arguments(&[
            FIELDSET,
            Argument::new("field", ArgumentKind::String).multiple(),
        ]),
    )
};

const DISCARD: Command = on_fieldsets(
    "discard",
    &OnOptions(|options, args, reply| {
        reply.integer(options.fieldsets.discard(args.at(2)).into());
        Ok(())
    }),
    Arity::Exactly(3),
    Docs::new(
        "hash",
        SINCE,
        "O(log N) for N fieldsets",
        "Removes a fieldset of this connection",
    )
    .arguments(&[FIELDSET]),
);

const DISCARDALL: Command = on_fieldsets(
    "discardall",
    &OnOptions(|options, _, reply| {
        reply.count(options.fieldsets.discard_all());
        Ok(())
    }),
    Arity::Exactly(2),
    Docs::new(
        "hash",
        SINCE,
        "O(N) for N fieldsets",
        "Removes all fieldsets of this connection",
    ),
);

const SET: Command = Command {
    head: Head::write("set", Needs::Outline, Route::ByKey)
        .effect(WriteEffect::by_copy(None))
        .with(Traits::FIELDSETS),
    arity: Arity::AtLeast(5),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::NOSCRIPT),
    keys: &[KeySpec::at(2, KeyFlags::OW_UPDATE)],
    docs: Docs::new(
        "hash",
        SINCE,
        "O(N) for N fields",
        "Creates or replaces a hash with the fields of a fieldset and these values",
    )
    .arguments(&[
        Argument::key(),
        FIELDSET,
        Argument::new("value", ArgumentKind::String).multiple(),
    ]),
    run: Run::OneShard(set),
    ..super::set::HSET
};

const HELP: Command = help_row("hash", SINCE, Acl::HASH, |_, _, reply| {
    help("HIMPORT", LINES, reply);
    Ok(())
});

const LINES: &[&str] = &[
    "PREPARE <fieldset-name> <field> [<field> ...]",
    "    Gives a list of fields a name, for this connection.",
    "SET <key> <fieldset-name> <value> [<value> ...]",
    "    Creates or replaces a hash with one value for each field of the fieldset.",
    "DISCARD <fieldset-name>",
    "    Removes the fieldset.",
    "DISCARDALL",
    "    Removes all fieldsets of this connection.",
];

/// Logs DEL and HSET, which every replica has.
fn set(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, values) = (args.at(2), args.skip(4));
    let old_type = context
        .peek_outline(key)
        .map(|entry| entry.outline().value_type);
    if old_type.is_some_and(|kind| kind != Type::Hash) {
        return Err(CommandError::WRONG_TYPE);
    }
    let fields = unpack(args.at(3)).ok_or(NO_FIELDSET)?;
    if fields.len() != values.len() || fields.iter().any(|(_, position)| *position >= values.len())
    {
        return Err(OTHER_COUNT);
    }
    let pairs = fields
        .iter()
        .map(|(name, position)| (*name, values.at(*position)));
    let mut rules = context.hash_rules();
    let mut hash = Box::new(Hash::default());
    hash.expect(fields.len(), &rules);
    hash.set_all(pairs.clone(), NewExpiry::Clear, &mut rules);
    context.install(
        key,
        Parcel::new(hash.into_value(), None),
        Event::hash("hset"),
    );
    context
        .shard()
        .name_fields(|| fields.iter().map(|(name, _)| *name));
    context.counts(fields.len());
    if context.log().is_read {
        if old_type.is_some() {
            context.log().instead(&[b"DEL", key]);
        }
        let words = [b"HSET", key]
            .into_iter()
            .chain(pairs.flat_map(<[_; 2]>::from));
        context.log().instead_owned(words.collect());
    }
    reply.ok();
    Ok(())
}
