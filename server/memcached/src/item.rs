//! Items as keys: a string if the client's flags are 0, else a hash with the fields `v` (data) and `f` (flags).
//! An item with a [`Mark`] is such a hash with the further field `m`.
//!
//! Changes are logged as commands of Redis, so files and replicas need not know of memcached.

use engine::command::error::CommandError;
use engine::effect::event::Event;
use engine::keyspace::entry::Entry;
use engine::packed::listpack::Listpack;
use engine::packed::text::Text;
use engine::shard::cas::Token;
use engine::shard::clock::LifetimeStart;
use engine::shard::context::{ShardContext, Ttl};
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::hash::Hash;
use engine::value::string::StringRef;
use engine::value::{NewValue, Value, ValueRef};
use persistence::rdb::format::Version;
use persistence::rdb::payload;

/// Longest lifetime in seconds. A larger number is a Unix time.
const LONGEST_LIFETIME: i64 = 30 * 86_400;
/// Latest expiry in seconds, millions of years ahead. Its milliseconds don't overflow.
const LATEST_EXPIRY: i64 = 1 << 48;

/// Fewest bytes that the two names, the flags and the data's lengths take in a listpack.
const LEAST_PACKED_FIELDS: usize = 10;

/// The reason why an item's data is not valid. It is part of the item, so it lasts as long, also in files and on replicas.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    /// A client has invalidated the data.
    Stale,
    /// A miss has created the item, and its client computes the data.
    Placeholder,
}

impl Mark {
    /// The value of the field `m`: the flag that `mg` returns.
    fn letter(self) -> &'static [u8] {
        match self {
            Mark::Stale => b"X",
            Mark::Placeholder => b"Z",
        }
    }

    fn of(field: Text<'_>) -> Option<Mark> {
        [Mark::Stale, Mark::Placeholder]
            .into_iter()
            .find(|mark| field.with_bytes(|letter| letter == mark.letter()))
    }
}

#[derive(Clone, Copy)]
pub(super) struct Item<'a> {
    pub(super) data: Text<'a>,
    pub(super) flags: u32,
    pub(super) mark: Option<Mark>,
    pub(super) expiry: Option<UnixMillis>,
}

/// The time at which an item with this lifetime expires.
pub(super) fn expiry(lifetime: i64, start: LifetimeStart) -> Option<UnixMillis> {
    match lifetime {
        0 => None,
        ..=LONGEST_LIFETIME => Some(UnixMillis(start.of(lifetime).0 + lifetime.max(-1) * 1000)),
        _ => Some(UnixMillis(lifetime.min(LATEST_EXPIRY) * 1000)),
    }
}

impl<'a> Item<'a> {
    /// Errors: WRONGTYPE, if the key has another value.
    pub(super) fn of(entry: Entry<'a>, now: UnixMillis) -> Result<Self, CommandError> {
        let mark = match entry.value() {
            ValueRef::Hash(hash) if hash.len() == 3 => hash.get(b"m", now).and_then(Mark::of),
            _ => None,
        };
        let found = match entry.value() {
            ValueRef::String(StringRef::Int(number)) => Some((Text::Int(number), 0)),
            ValueRef::String(StringRef::Embedded(bytes) | StringRef::Raw(bytes)) => {
                Some((Text::Bytes(bytes), 0))
            }
            ValueRef::Hash(hash) if hash.len() == 2 || mark.is_some() => {
                let flags = hash
                    .get(b"f", now)
                    .and_then(|flags| flags.as_int()?.try_into().ok());
                hash.get(b"v", now).zip(flags)
            }
            _ => None,
        };
        let (data, flags) = found.ok_or(CommandError::WRONG_TYPE)?;
        Ok(Item {
            data,
            flags,
            mark,
            expiry: entry.expiry(),
        })
    }
}

/// Stores an item, whatever the key held before.
pub(super) fn put(
    context: &mut ShardContext<'_>,
    key: &[u8],
    data: &[u8],
    flags: u32,
    expiry: Option<UnixMillis>,
    mark: Option<Mark>,
) {
    if expiry.is_some_and(|at| at <= context.now()) {
        return delete(context, key);
    }
    let (ttl, mut digits) = (expiry.map_or(Ttl::Clear, Ttl::At), itoa::Buffer::new());
    let at = digits.format(expiry.map_or(0, |at| at.0)).as_bytes();
    if flags == 0 && mark.is_none() {
        context.put(key, NewValue::from_bytes(data), ttl, Event::SET);
        let words: [&[u8]; 5] = [b"SET", key, data, b"PXAT", at];
        return context
            .log()
            .instead(&words[..if expiry.is_some() { 5 } else { 3 }]);
    }
    // Packed at any length of the data, as a table would take more memory than most items. Unlike HSET, RESTORE keeps that.
    let mut pack = Listpack::with_capacity(LEAST_PACKED_FIELDS + data.len());
    [
        &b"f"[..],
        itoa::Buffer::new().format(flags).as_bytes(),
        b"v",
        data,
    ]
    .into_iter()
    .for_each(|word| pack.push_back(word));
    if let Some(mark) = mark {
        pack.push_back(&b"m"[..]);
        pack.push_back(mark.letter());
    }
    let hash = Hash::from_listpack(pack, &mut context.hash_rules());
    let value = Value::Hash(Box::new(hash.expect("the fields differ")));
    if context.log().is_read {
        let payload = payload::dump(value.as_ref(), Version::V10, false);
        context
            .log()
            .instead(&[b"RESTORE", key, at, &payload, b"REPLACE", b"ABSTTL"]);
    }
    context.put(key, NewValue::Owned(value), ttl, Event::hash("hset"));
}

/// Replaces a string by `data`, which is that string followed by `tail`. Only the tail is logged.
pub(super) fn put_appended(context: &mut ShardContext<'_>, key: &[u8], data: &[u8], tail: &[u8]) {
    context.put(key, NewValue::from_bytes(data), Ttl::Keep, Event::SET);
    context.log().instead(&[b"APPEND", key, tail]);
}

pub(super) fn delete(context: &mut ShardContext<'_>, key: &[u8]) {
    if context.delete(key, Event::DEL) {
        context.log().instead(&[b"DEL", key]);
    }
}

/// Changes the expiry of an item. It keeps its token.
pub(super) fn touch(context: &mut ShardContext<'_>, key: &[u8], expiry: Option<UnixMillis>) {
    if context
        .peek_outline(key)
        .is_none_or(|entry| entry.expiry() == expiry)
    {
        return;
    }
    let token = context.shard().watch.token(key);
    match expiry {
        Some(at) if at <= context.now() => return delete(context, key),
        Some(at) => context.log().instead(&[
            b"PEXPIREAT",
            key,
            itoa::Buffer::new().format(at.0).as_bytes(),
        ]),
        None => context.log().instead(&[b"PERSIST", key]),
    }
    context.set_expiry(
        key,
        expiry,
        expiry.map_or(Event::PERSIST, |_| Event::EXPIRE),
    );
    if let Some(token) = token {
        set_token(context, key, token);
    }
}

pub(super) fn set_token(context: &mut ShardContext<'_>, key: &[u8], token: Token) {
    let max_memory = context.limits().max_memory;
    context.shard().watch.set_token(key, token, max_memory);
}
