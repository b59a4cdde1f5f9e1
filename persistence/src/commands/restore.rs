//! RESTORE: creates a key from the output of DUMP.

use crate::rdb::Fault;
use crate::rdb::format::ValueType;
use crate::rdb::format::Version;
use crate::rdb::payload::{self, Check};
use crate::rdb::reader::Reader;
use crate::rdb::skip::KEY_METADATA;
use crate::rdb::values::Maker;
use crate::rdb::values::module;
use crate::rdb::values::module::series::related_keys;
use crate::snapshot::commands::{Commands, restore_by_entries};
use crate::snapshot::reader::RawUsage;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::relation::{RULE_ACROSS_SLOTS, Relation, Widens};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::{Requires, Traits};
use engine::effect::event::Event;
use engine::effect::log_form::deletion;
use engine::effect::notice::Notified;
use engine::key::slot::Slot;
use engine::limits::Limits;
use engine::resp::reply::ReplyWriter;
use engine::series::Name;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::{Value, ValueRef};

const EFFECT: WriteEffect = WriteEffect::by_copy(Some(check));

const RELATION: &Relation = &Relation {
    creates: |directory, args| {
        let related = related_keys(args.at(3)).unwrap_or_default();
        related
            .iter()
            .map(|other| directory.register(args.at(1), other))
            .collect()
    },
    widens: Widens::IfCreating,
    wide: None,
    spares_related: None,
};

const BUSY_KEY: CommandError = CommandError::new("BUSYKEY Target key name already exists.");
const BAD_PAYLOAD: CommandError =
    CommandError::new("ERR DUMP payload version or checksum are wrong");
const BAD_VALUE: CommandError = CommandError::new("ERR Bad data format");
const BAD_TTL: CommandError = CommandError::new("ERR Invalid TTL value, must be >= 0");
const BAD_IDLE_TIME: CommandError = CommandError::new("ERR Invalid IDLETIME value, must be >= 0");
const BAD_FREQUENCY: CommandError =
    CommandError::new("ERR Invalid FREQ value, must be >= 0 and <= 255");

const KEYS: &[KeySpec] = &[KeySpec::at(1, KeyFlags::OW_UPDATE)];
const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("ttl", ArgumentKind::Integer),
    Argument::new("serialized-value", ArgumentKind::String),
    Argument::word("replace", "REPLACE")
        .optional()
        .since("3.0.0"),
    Argument::word("absttl", "ABSTTL").optional().since("5.0.0"),
    Argument::new("seconds", ArgumentKind::Integer)
        .token("IDLETIME")
        .optional()
        .since("5.0.0"),
    Argument::new("frequency", ArgumentKind::Integer)
        .token("FREQ")
        .optional()
        .since("5.0.0"),
];
const HISTORY: &[(&str, &str)] = &[
    ("3.0.0", "Takes the option `REPLACE`."),
    ("5.0.0", "Takes the option `ABSTTL`."),
    ("5.0.0", "Takes the options `IDLETIME` and `FREQ`."),
];
const COMPLEXITY: &str = "O(N) with N bytes of the value; O(N*log(N)) for a sorted set";

pub(super) const RESTORE: Command = Command {
    head: Head::write("restore", Needs::Outline, Route::ByKey)
        .effect(EFFECT)
        .with(Traits::TIMED)
        .requires(Requires::ForPayload(3))
        .relating(RELATION),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE.union(Flags::DENYOOM),
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    keys: KEYS,
    tips: &[],
    docs: Docs::new(
        "generic",
        "2.6.0",
        COMPLEXITY,
        "Creates a key from the output of DUMP",
    )
    .history(HISTORY)
    .arguments(ARGUMENTS),
    run: Run::OneShard(|context, args, reply| {
        check_slots(context, args)?;
        restore(context, args, reply)
    }),
    subcommands: &[],
};

pub(super) const RESTORE_ASKING: Command = Command {
    head: Head::write("restore-asking", Needs::Outline, Route::Refused)
        .effect(EFFECT)
        .with(Traits::TIMED)
        .requires(Requires::ForPayload(3))
        .relating(RELATION),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::ASKING),
    docs: Docs::new(
        "server",
        "3.0.0",
        COMPLEXITY,
        "Creates a key from the output of DUMP in a slot that is being imported",
    )
    .history(HISTORY)
    .arguments(ARGUMENTS)
    .internal(),
    run: Run::OneShard(|context, args, reply| {
        context.notifying(Notified::MainPort, |it| restore(it, args, reply))
    }),
    ..RESTORE
};

/// Options after the payload.
#[derive(Clone, Copy, Debug, Default)]
struct RestoreOptions {
    replaces: bool,
    is_absolute: bool,
    usage: Option<RawUsage>,
}

impl RestoreOptions {
    /// Parses the options. Errors: an unknown option, a number out of range, or IDLETIME together with FREQ.
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        let mut options = RestoreOptions::default();
        let mut at = 4;
        while at < args.len() {
            match (args.get(at + 1), options.usage) {
                _ if args.is(at, "replace") => options.replaces = true,
                _ if args.is(at, "absttl") => options.is_absolute = true,
                (Some(word), None | Some(RawUsage::Idle(_))) if args.is(at, "idletime") => {
                    let idle = u64::try_from(integer(word)?).map_err(|_| BAD_IDLE_TIME)?;
                    options.usage = Some(RawUsage::Idle(idle));
                    at += 1;
                }
                (Some(word), None | Some(RawUsage::Frequency(_))) if args.is(at, "freq") => {
                    let counter = u8::try_from(integer(word)?).map_err(|_| BAD_FREQUENCY)?;
                    options.usage = Some(RawUsage::Frequency(counter));
                    at += 1;
                }
                _ => return Err(CommandError::SYNTAX),
            }
            at += 1;
        }
        Ok(options)
    }

    /// Expiry of the new key, `None` for none. Errors: not an integer, or negative.
    fn expiry(&self, word: &[u8], now: UnixMillis) -> Result<Option<UnixMillis>, CommandError> {
        match integer(word)? {
            ..0 => Err(BAD_TTL),
            0 => Ok(None),
            at if self.is_absolute => Ok(Some(UnixMillis(at))),
            // The sum can wrap around to a time in the past, as in Redis.
            ttl => Ok(Some(UnixMillis(now.0.wrapping_add(ttl)))),
        }
    }
}

/// A rule of a time series from a single server would end in a cluster unless its keys share a slot.
fn check_slots(context: &ShardContext<'_>, args: &Args<'_>) -> Result<(), CommandError> {
    let is_apart = |other: &Name| Slot::of(other) != Slot::of(args.at(1));
    if context.minds_slots()
        && related_keys(args.at(3)).is_some_and(|keys| keys.iter().any(is_apart))
    {
        return Err(RULE_ACROSS_SLOTS);
    }
    Ok(())
}

fn restore(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let options = RestoreOptions::parse(args)?;
    let (key, now) = (args.at(1), context.lifetime_start().present());
    if !options.replaces && context.exists(key) {
        return Err(BUSY_KEY);
    }
    let expiry = options.expiry(args.at(2), now)?;
    let restored = read(context, args.at(3))?;
    // A payload may be far smaller than its value.
    let bytes = match restored.value.as_ref() {
        ValueRef::String(string) => string.len(),
        collection => collection.collection_bytes(),
    };
    context.check_fit(bytes, |_| args.at(3).len())?;
    if let (Value::Json(_), [_, stored @ ..]) = (&restored.value, args.at(3))
        && let Some(warning) = crate::rdb::values::stored_rounding(key, ValueType::Module, stored)
    {
        context.shard().warn(|| warning);
    }
    if expiry.is_some_and(|at| at <= context.due_by()) {
        // The key would be expired, so it is not created. An old value is deleted nevertheless.
        context.count_expired_write();
        let deletion = deletion(context.limits().lazy_server_del);
        if context.delete(key, Event::DEL) {
            context.log().instead(&[deletion, key]);
        }
    } else {
        if context.log().is_read {
            log_portably(context, args, &options, expiry, &restored);
        }
        let parcel = Parcel::new(restored.value, expiry).with_access(
            options
                .usage
                .and_then(|usage| usage.access(context.limits(), now)),
        );
        context.install(key, parcel, Event::generic("restore"));
    }
    reply.ok();
    Ok(())
}

/// The value of a payload.
struct Restored {
    value: Value,
    /// True if the payload has an ambiguous listpack, on which some replicas would crash.
    was_ambiguous: bool,
}

fn read(context: &mut ShardContext<'_>, payload: &[u8]) -> Result<Restored, CommandError> {
    let limits = *context.limits();
    let check = match limits.skips_checksums {
        true => Check::Length,
        false => Check::Whole,
    };
    let bytes = payload::verify(payload, check).map_err(|_| BAD_PAYLOAD)?;
    if payload::has_key_metadata(payload) {
        context
            .shard()
            .warn(|| format!("RESTORE leaves out {KEY_METADATA}"));
    }
    let mut maker = Maker::from(context.hash_rules());
    let mut reader = Reader::new(bytes);
    let value = payload::read_from(&mut reader, payload::version_of(payload), &mut maker);
    let value = value.map_err(|fault| {
        context.shard().warn(|| refusal(bytes, fault));
        BAD_VALUE
    })?;
    Ok(Restored {
        value,
        was_ambiguous: reader.has_read_ambiguous,
    })
}

/// Log message for a payload that was refused. The client only gets a general error.
fn refusal(value: &[u8], fault: Fault) -> String {
    let layout = value.first().copied().and_then(ValueType::from_code);
    let name = layout.map_or("Value", ValueType::name);
    format!("RESTORE refused a payload. {name} {fault}")
}

/// Logs an absolute expiry, and a payload that all servers read. Redis and Valkey refuse each other's newer versions, even of a
/// string, and have no common layout for the expiries of fields, so these become commands. So do the entries of an
/// ambiguous stream. Only Redis 8 takes a payload without a checksum.
fn log_portably(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    options: &RestoreOptions,
    expiry: Option<UnixMillis>,
    restored: &Restored,
) {
    let value = &restored.value;
    let at = expiry
        .filter(|_| !options.is_absolute)
        .map(|at| at.0.to_string());
    let is_newer = payload::version_of(args.at(3)) > Some(Version::V11);
    let is_encoded_anew = is_newer || restored.was_ambiguous || payload::lacks_checksum(args.at(3));
    if at.is_none() && !is_encoded_anew {
        return;
    }
    let mut words: Vec<&[u8]> = args.iter().collect();
    if let Some(at) = &at {
        words[2] = at.as_bytes();
        words.push(b"ABSTTL");
    }
    let portable = is_encoded_anew.then(|| payload::dump_portably(value.as_ref()));
    if let Some(payload) = &portable {
        words[3] = payload;
    }
    if value.as_ref().is_ambiguous_stream() {
        return restore_by_entries(&words, &mut Logged(context))
            .expect("the payload was just encoded");
    }
    context.log().instead(&words);
    if let Value::Hash(hash) = value
        && is_encoded_anew
    {
        hash.for_each_timed(&mut |name, _, expiry| {
            let Some(at) = expiry else { return };
            let (at, name) = (at.0.to_string(), name.to_vec());
            context.log().instead(&[
                b"HPEXPIREAT",
                args.at(1),
                at.as_bytes(),
                b"FIELDS",
                b"1",
                &name,
            ]);
        });
    }
}

/// Logs commands instead of the running one.
struct Logged<'a, 'b>(&'a mut ShardContext<'b>);

impl Commands for Logged<'_, '_> {
    fn wants(&self, _: &[u8]) -> bool {
        true
    }

    fn put(&mut self, words: &[&[u8]]) {
        self.0.log().instead(words);
    }
}

/// Checks the options, and that the payload has a known version and type. Only the newest type of stream is decoded, as it
/// can contain parts that are not supported.
fn check(args: &Args<'_>, limits: &Limits) -> Result<(), CommandError> {
    RestoreOptions::parse(args)?;
    let bytes = payload::verify(args.at(3), Check::Length).map_err(|_| BAD_PAYLOAD)?;
    let version = payload::version_of(args.at(3));
    let layout = bytes
        .first()
        .and_then(|code| payload::layout_of(*code, version));
    if layout == Some(ValueType::Module) {
        let id = module::read_id(&mut Reader::new(&bytes[1..]));
        return id.map(drop).map_err(|_| BAD_VALUE);
    }
    if layout.ok_or(BAD_VALUE)? != ValueType::StreamListpacks5 {
        return Ok(());
    }
    let mut maker = Maker {
        limits: &limits.values,
        seed: HashSeed(0),
        now: UnixMillis::default(),
        shapes: None,
    };
    let value = payload::read_version(bytes, version, &mut maker);
    value.map(drop).map_err(|_| BAD_VALUE)
}
