//! Runs a request on its shard. The reply is a bulk string with memcached's bytes.

use engine::command::error::CommandError;
use engine::packed::text::Text;
use engine::resp::reply::ReplyWriter;
use engine::shard::access::idle_millis;
use engine::shard::cas::Token;
use engine::shard::context::ShardContext;
use engine::shard::eviction::Room;
use engine::time::UnixMillis;
use engine::value::Type;

use super::item::{self, Item, Mark};
use super::request::{Mode, Operation, Request, number};
use engine::shard::stats::ShardStats;

pub(super) const NO_NUMBER: &str = "CLIENT_ERROR cannot increment or decrement non-numeric value";

/// Reason why nothing was changed: the classic reply, and that of a meta command.
type Unchanged = [&'static str; 2];
const NOT_STORED: Unchanged = ["NOT_STORED", "NS"];
const EXISTS: Unchanged = ["EXISTS", "EX"];
const NOT_FOUND: Unchanged = ["NOT_FOUND", "NF"];

/// The properties of an item that meta flags return.
#[derive(Clone, Copy, Default)]
struct Facts {
    size: usize,
    flags: u32,
    expiry: Option<UnixMillis>,
    idle: u64,
    mark: Option<Mark>,
    token: Token,
}

/// A request that is being run.
pub(super) struct Execution<'a, 'c, 'r> {
    pub(super) context: &'a mut ShardContext<'c>,
    pub(super) request: &'a Request<'a>,
    pub(super) key: &'a [u8],
    pub(super) reply: &'a mut ReplyWriter<'r>,
}

type Done = Result<(), CommandError>;

fn append(line: &mut Vec<u8>, prefix: &str, number: impl itoa::Integer) {
    line.extend_from_slice(prefix.as_bytes());
    line.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

fn write(reply: &mut ReplyWriter<'_>, line: &[u8], data: Option<Text<'_>>) {
    reply.bulk_header(line.len() + 2 + data.map_or(0, |data| data.len() + 2));
    reply.raw(line);
    if let Some(data) = data {
        reply.raw(b"\r\n");
        data.with_bytes(|data| reply.raw(data));
    }
    reply.raw(b"\r\n\r\n");
}

impl Execution<'_, '_, '_> {
    /// `data` is that of a storage command, and `largest` the size to which it may make an item grow.
    pub(super) fn run(&mut self, data: &[u8], largest: usize) -> Done {
        self.count_request();
        match self.request.operation {
            Operation::Get if self.request.is_meta => self.meta_get(),
            Operation::Get => self.get(),
            Operation::Touch => self.touch(),
            Operation::Store(mode) => self.store(mode, data, largest),
            Operation::Delete => self.delete(),
            Operation::Increment | Operation::Decrement => self.count(),
            Operation::Inspect => self.inspect(),
        }
    }

    /// Counts the request for `stats`. Plain reads count like those of Redis's clients.
    fn count_request(&mut self) {
        let Request {
            operation,
            lifetime,
            compare,
            ..
        } = *self.request;
        let counters: fn(&mut ShardStats) -> [&mut u64; 2] = match operation {
            Operation::Delete => |it| [&mut it.delete_misses, &mut it.delete_hits],
            Operation::Increment => |it| [&mut it.incr_misses, &mut it.incr_hits],
            Operation::Decrement => |it| [&mut it.decr_misses, &mut it.decr_hits],
            Operation::Get | Operation::Touch if lifetime.is_some() => {
                |it| [&mut it.touch_misses, &mut it.touch_hits]
            }
            Operation::Store(mode) => {
                self.context.shard().stats.cmd_set += 1;
                let (Mode::Set | Mode::Replace, Some(number)) = (mode, compare) else {
                    return;
                };
                match self
                    .context
                    .shard()
                    .watch
                    .token(self.key)
                    .is_some_and(|it| it.number == number)
                {
                    true => |it| [&mut it.cas_misses, &mut it.cas_hits],
                    false => |it| [&mut it.cas_misses, &mut it.cas_badval],
                }
            }
            Operation::Get | Operation::Touch | Operation::Inspect => return,
        };
        let is_hit = self.context.exists(self.key);
        *counters(&mut self.context.shard().stats)[usize::from(is_hit)] += 1;
    }

    fn get(&mut self) -> Done {
        let (key, now) = (self.key, self.context.now());
        let token =
            (self.request.has(b'c') && self.context.exists(key)).then(|| self.issue_token());
        let Some(entry) = self.context.read(key) else {
            return self.stay_quiet();
        };
        let (item, mut line) = (Item::of(entry, now)?, Vec::with_capacity(key.len() + 48));
        line.extend_from_slice(b"VALUE ");
        line.extend_from_slice(key);
        append(&mut line, " ", item.flags);
        append(&mut line, " ", item.data.len());
        if let Some(token) = token {
            append(&mut line, " ", token.number);
        }
        write(self.reply, &line, Some(item.data));
        self.renew();
        Ok(())
    }

    fn meta_get(&mut self) -> Done {
        let (request, key, now) = (self.request, self.key, self.context.now());
        let start = self.context.lifetime_start();
        let found = self.facts()?;
        let mut facts = match (found, request.vivify) {
            (Some(facts), _) => facts,
            (None, Some(lifetime)) => self.put_marked(
                b"",
                0,
                item::expiry(lifetime, start),
                Some(Mark::Placeholder),
            ),
            (None, None) => {
                self.context.look(key);
                return if request.has(b'q') {
                    self.stay_quiet()
                } else {
                    self.refuse(["", "EN"])
                };
            }
        };
        // With C the client has the value already, unless the token has changed.
        let is_known = found.is_some() && request.compare.is_some() && !self.is_outdated(facts);
        let has_value = request.has(b'v') && !is_known;
        let limit = request
            .recache
            .and_then(|lifetime| item::expiry(lifetime, start));
        let ends_soon = limit.is_some()
            && self
                .expiry_at(b'R', facts)
                .is_some_and(|at| Some(at) < limit);
        let is_stale = facts.mark == Some(Mark::Stale);
        let is_won = facts.token.is_won;
        let wins = !is_won && (found.is_none() || is_stale || ends_soon);
        if wins || is_won || request.has(b'c') {
            facts.token = Token {
                is_won: is_won || wins,
                ..self.issue_token()
            };
            item::set_token(self.context, key, facts.token);
        }
        let mut line = self.meta_line(b"cflst", facts, has_value);
        for (is_so, flag) in [(is_won, b" Z"), (is_stale, b" X"), (wins, b" W")] {
            if is_so {
                line.extend_from_slice(flag);
            }
        }
        let entry = if request.has(b'u') {
            self.context.look(key);
            self.context.peek(key)
        } else {
            self.context.read(key)
        };
        let data = entry.map_or(Ok(Text::Bytes(b"")), |entry| {
            Item::of(entry, now).map(|item| item.data)
        })?;
        write(self.reply, &line, has_value.then_some(data));
        self.renew();
        Ok(())
    }

    fn touch(&mut self) -> Done {
        let Some(facts) = self.facts()? else {
            return self.refuse(NOT_FOUND);
        };
        self.context.touch_quietly(self.key);
        self.renew();
        self.confirm("TOUCHED", b"", facts)
    }

    fn store(&mut self, mode: Mode, data: &[u8], largest: usize) -> Done {
        let (request, start) = (self.request, self.context.lifetime_start());
        let is_joined = matches!(mode, Mode::Append | Mode::Prepend);
        // A plain `set` replaces a value of any type.
        let old = if mode == Mode::Set && request.compare.is_none() {
            self.check_room(data)?;
            None
        } else {
            self.facts()?
        };
        let lifetime = if is_joined {
            request.vivify
        } else {
            request.lifetime
        };
        let facts = match (old, mode) {
            (Some(_), Mode::Add) => return self.refuse(NOT_STORED),
            (None, Mode::Set | Mode::Replace) if request.compare.is_some() => {
                return self.refuse(NOT_FOUND);
            }
            (None, Mode::Replace) => return self.refuse(NOT_STORED),
            (None, _) if is_joined && lifetime.is_none() => return self.refuse(NOT_STORED),
            (Some(old), _) if self.is_outdated(old) => {
                if is_joined
                    || !request.has(b'I')
                    || request.compare > Some(self.issue_token().number)
                {
                    return self.refuse(EXISTS);
                }
                let facts =
                    self.put_marked(data, request.client_flags, old.expiry, Some(Mark::Stale));
                Facts {
                    token: self.change_token(old.token.is_won),
                    ..facts
                }
            }
            (Some(old), _) if is_joined => {
                if old.size + data.len() > largest {
                    return self.refuse(NOT_STORED);
                }
                self.join(mode, data, old)?
            }
            _ => self.put(
                data,
                request.client_flags,
                item::expiry(lifetime.unwrap_or(0), start),
            ),
        };
        self.context.shard().stats.total_items += 1;
        self.confirm("STORED", b"cs", facts)
    }

    /// Refuses a plain `set` if memory is full. The old value must not be served in place of the new one.
    fn check_room(&mut self, data: &[u8]) -> Done {
        let shard = self.context.shard();
        if shard.room() != Room::Exhausted && !shard.can_never_fit(data.len().max(self.key.len())) {
            return Ok(());
        }
        let error = shard.out_of_memory().clone();
        let may_be_item = self
            .context
            .peek_outline(self.key)
            .is_some_and(|entry| matches!(entry.value_type(), Type::String | Type::Hash));
        if may_be_item {
            item::delete(self.context, self.key);
        }
        Err(error)
    }

    /// Adds data at one end of the item.
    fn join(&mut self, mode: Mode, data: &[u8], old: Facts) -> Result<Facts, CommandError> {
        let former = self.data()?;
        let parts = if mode == Mode::Append {
            [&former, data]
        } else {
            [data, &former]
        };
        let joined = parts.concat();
        let is_string = self
            .context
            .peek_outline(self.key)
            .is_some_and(|entry| entry.value_type() == Type::String);
        if mode != Mode::Append || !is_string {
            return Ok(self.put(&joined, old.flags, old.expiry));
        }
        item::put_appended(self.context, self.key, &joined, data);
        Ok(Facts {
            size: joined.len(),
            token: self.token_after_write(),
            ..old
        })
    }

    fn delete(&mut self) -> Done {
        let Some(old) = self.facts()? else {
            return self.refuse(NOT_FOUND);
        };
        if self.is_outdated(old) {
            return self.refuse(EXISTS);
        }
        let (empties, invalidates) = (self.request.has(b'x'), self.request.has(b'I'));
        let mark = invalidates.then_some(Mark::Stale);
        if empties {
            self.put_marked(b"", self.request.client_flags, old.expiry, mark);
        } else if invalidates && old.mark != mark {
            let data = self.data()?;
            self.put_marked(&data, old.flags, old.expiry, mark);
        }
        if invalidates {
            self.change_token(false);
            self.renew();
        } else if !empties {
            item::delete(self.context, self.key);
        }
        self.confirm("DELETED", b"", old)
    }

    fn count(&mut self) -> Done {
        let (request, old) = (self.request, self.facts()?);
        let (result, flags, expiry) = match (old, request.vivify) {
            (None, None) => return self.refuse(NOT_FOUND),
            (None, Some(lifetime)) => (
                request.initial,
                0,
                item::expiry(lifetime, self.context.lifetime_start()),
            ),
            (Some(old), _) if old.size > 0 && self.is_outdated(old) => return self.refuse(EXISTS),
            (Some(old), _) => {
                let data = self.data()?;
                let digits = data
                    .trim_ascii_start()
                    .split(u8::is_ascii_whitespace)
                    .next();
                let former: u64 =
                    number(digits.unwrap_or_default(), NO_NUMBER).map_err(CommandError::new)?;
                let step = if request.operation == Operation::Increment {
                    u64::wrapping_add
                } else {
                    u64::saturating_sub
                };
                (
                    step(former, request.delta.unwrap_or(1)),
                    old.flags,
                    old.expiry,
                )
            }
        };
        let mut digits = itoa::Buffer::new();
        let digits = digits.format(result);
        // A number that is computed from a stale one is stale, too.
        let stale = old.filter(|old| old.mark == Some(Mark::Stale));
        let mut facts =
            self.put_marked(digits.as_bytes(), flags, expiry, stale.map(|_| Mark::Stale));
        if stale.is_some_and(|old| old.token.is_won) {
            facts.token = self.change_token(true);
        }
        self.renew();
        // The creation of a counter is reported even to a quiet request.
        if !request.is_meta || request.has(b'q') && old.is_some() {
            return self.confirm(digits, b"", facts);
        }
        let line = self.meta_line(b"ct", facts, request.has(b'v'));
        write(
            self.reply,
            &line,
            request.has(b'v').then_some(Text::Bytes(digits.as_bytes())),
        );
        Ok(())
    }

    fn inspect(&mut self) -> Done {
        let Some(facts) = self.facts()? else {
            return self.refuse(["", "EN"]);
        };
        let mut line = [b"ME ", self.request.key].concat();
        append(&mut line, " exp=", self.seconds_until(facts.expiry));
        append(&mut line, " la=", facts.idle);
        append(&mut line, " cas=", self.issue_token().number);
        append(&mut line, " size=", facts.size);
        write(self.reply, &line, None);
        Ok(())
    }

    /// The item's properties. The number of its token is 0 if it has none.
    fn facts(&mut self) -> Result<Option<Facts>, CommandError> {
        let (now, token) = (
            self.context.now(),
            self.context
                .shard()
                .watch
                .token(self.key)
                .unwrap_or_default(),
        );
        let has_times = !self.context.limits().access.counts_uses();
        let Some(entry) = self.context.peek(self.key) else {
            return Ok(None);
        };
        let Item {
            data,
            flags,
            expiry,
            mark,
        } = Item::of(entry, now)?;
        let idle = if has_times {
            idle_millis(entry.access(), now) / 1000
        } else {
            0
        };
        Ok(Some(Facts {
            size: data.len(),
            flags,
            expiry,
            idle,
            mark,
            token: Token {
                is_won: token.is_won || mark == Some(Mark::Placeholder),
                ..token
            },
        }))
    }

    fn data(&mut self) -> Result<Vec<u8>, CommandError> {
        let now = self.context.now();
        let item = self
            .context
            .peek(self.key)
            .map(|entry| Item::of(entry, now))
            .transpose()?;
        Ok(item.map(|item| item.data.to_vec()).unwrap_or_default())
    }

    fn is_outdated(&self, old: Facts) -> bool {
        self.request
            .compare
            .is_some_and(|number| number == 0 || number != old.token.number)
    }

    fn put(&mut self, data: &[u8], flags: u32, expiry: Option<UnixMillis>) -> Facts {
        self.put_marked(data, flags, expiry, None)
    }

    fn put_marked(
        &mut self,
        data: &[u8],
        flags: u32,
        expiry: Option<UnixMillis>,
        mark: Option<Mark>,
    ) -> Facts {
        item::put(self.context, self.key, data, flags, expiry, mark);
        Facts {
            size: data.len(),
            flags,
            expiry,
            idle: 0,
            mark,
            token: self.token_after_write(),
        }
    }

    /// A new token, if the request needs one.
    fn token_after_write(&mut self) -> Token {
        let needs_token = self.request.has(b'c') || self.request.new_token.is_some();
        if needs_token {
            self.change_token(false)
        } else {
            Token::default()
        }
    }

    /// Applies the new lifetime, if the request has one.
    fn renew(&mut self) {
        if let Some(lifetime) = self.request.lifetime {
            let expiry = item::expiry(lifetime, self.context.lifetime_start());
            item::touch(self.context, self.key, expiry);
        }
    }

    /// The item's token; a new one if it has none.
    fn issue_token(&mut self) -> Token {
        let (now, tokens) = (
            self.context.now(),
            self.context.shard().watch.tokens(self.key),
        );
        let token = tokens.get(self.key).unwrap_or_else(|| tokens.fresh(now));
        item::set_token(self.context, self.key, token);
        token
    }

    fn change_token(&mut self, is_won: bool) -> Token {
        let (now, tokens) = (
            self.context.now(),
            self.context.shard().watch.tokens(self.key),
        );
        let number = self
            .request
            .new_token
            .unwrap_or_else(|| tokens.fresh(now).number);
        let token = Token { number, is_won };
        item::set_token(self.context, self.key, token);
        token
    }

    /// The expiry as a flag sees it. Flags act in their order, so it is the new one only after T.
    fn expiry_at(&self, letter: u8, facts: Facts) -> Option<UnixMillis> {
        let mut earlier = self.request.flags().take_while(|flag| flag[0] != letter);
        match self.request.lifetime {
            Some(lifetime) if earlier.any(|flag| flag[0] == b'T') => {
                item::expiry(lifetime, self.context.lifetime_start())
            }
            _ => facts.expiry,
        }
    }

    fn seconds_until(&self, expiry: Option<UnixMillis>) -> i64 {
        expiry.map_or(-1, |at| {
            (self.context.lifetime_start().left_until(at) + 999) / 1000
        })
    }

    /// The first line of the reply to `mg` or `ma`.
    fn meta_line(&self, letters: &[u8], facts: Facts, has_value: bool) -> Vec<u8> {
        let mut line = Vec::with_capacity(64);
        match has_value {
            true => append(&mut line, "VA ", facts.size),
            false => line.extend_from_slice(b"HD"),
        }
        self.with_flags(line, letters, facts)
    }

    /// Appends the key, the opaque token, and those of `letters` that the request asks for.
    fn with_flags(&self, mut line: Vec<u8>, letters: &[u8], facts: Facts) -> Vec<u8> {
        for flag in self.request.flags() {
            match flag[0] {
                b'O' => line.extend([b" ", flag].into_iter().flatten()),
                b'k' => {
                    let encoding: &[u8] = if self.request.has(b'b') { b" b" } else { b"" };
                    line.extend([&b" k"[..], self.request.key, encoding].concat());
                }
                letter if !letters.contains(&letter) => {}
                b'c' => append(&mut line, " c", facts.token.number),
                b'f' => append(&mut line, " f", facts.flags),
                b'l' => append(&mut line, " l", facts.idle),
                b's' => append(&mut line, " s", facts.size),
                _ => append(
                    &mut line,
                    " t",
                    self.seconds_until(self.expiry_at(b't', facts)),
                ),
            }
        }
        line
    }

    fn confirm(&mut self, classic: &str, letters: &[u8], facts: Facts) -> Done {
        if self.request.has(b'q') {
            self.stay_quiet()
        } else {
            self.answer([classic, "HD"], letters, facts)
        }
    }

    fn refuse(&mut self, why: Unchanged) -> Done {
        let is_store = matches!(self.request.operation, Operation::Store(_));
        self.answer(why, if is_store { b"cs" } else { b"" }, Facts::default())
    }

    fn answer(&mut self, [classic, meta]: [&str; 2], letters: &[u8], facts: Facts) -> Done {
        match self.request.is_meta {
            true => {
                let line = self.with_flags(meta.into(), letters, facts);
                write(self.reply, &line, None);
            }
            false => write(self.reply, classic.as_bytes(), None),
        }
        Ok(())
    }

    fn stay_quiet(&mut self) -> Done {
        self.reply.bulk(b"");
        Ok(())
    }
}
