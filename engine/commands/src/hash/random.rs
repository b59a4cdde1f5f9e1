//! HRANDFIELD: returns random fields.

use crate::counts::RandomCount;
use crate::element::reply_text;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::packed::text::Text;
use engine::random::Random;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::hash::Hash;
use std::collections::HashSet;

pub(super) const HRANDFIELD: Command = Command {
    head: Head::read("hrandfield", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY,
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "hash",
        "6.2.0",
        "O(N) for N fields returned",
        "Returns random fields of a hash",
    )
    .arguments(&[
        Argument::key(),
        Argument::new(
            "options",
            ArgumentKind::Block(&[
                Argument::new("count", ArgumentKind::Integer),
                Argument::word("withvalues", "WITHVALUES").optional(),
            ]),
        )
        .optional(),
    ]),
    run: Run::OneShard(hrandfield),
    ..super::get::HGET
};

/// Single draws are used for hash tables with at least this many fields for each requested one. Below that, duplicates
/// would be drawn too often, and a pass over all fields is faster.
const FIELDS_PER_DRAW: usize = 3;

fn hrandfield(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let choice = RandomCount::parse(args, "withvalues")?;
    let now = context.due_by();
    let mut random = Random::new(context.random().next_u64());
    let hash = context.read_as::<Hash>(args.at(1))?;
    let hash = hash.map(|hash| (hash, hash.live_len(now)));
    match (hash, choice) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.array(0),
        (Some((hash, _)), None) => match hash.random(now, &mut random) {
            Some((name, _)) => reply_text(reply, name),
            None => reply.null(),
        },
        (Some((hash, len)), Some(RandomCount { count, with_values })) => {
            let mut writer = FieldWriter {
                reply,
                with_values,
                now,
                random,
            };
            match usize::try_from(count) {
                Ok(count) => writer.distinct(hash, len, count),
                Err(_) => writer.repeated(hash, len, count.unsigned_abs()),
            }
        }
    }
    Ok(())
}

/// True if single draws are fast, as at least half of a table's fields have not expired.
fn suits_draws(hash: &Hash, live_len: usize) -> bool {
    hash.is_table() && live_len >= hash.len() / 2
}

/// The reply under construction.
struct FieldWriter<'r, 'w> {
    reply: &'r mut ReplyWriter<'w>,
    with_values: bool,
    now: UnixMillis,
    random: Random,
}

impl FieldWriter<'_, '_> {
    fn open(&mut self, fields: u64) {
        let pairs_are_flat = self.reply.protocol() == Protocol::Resp2;
        let parts = if self.with_values && pairs_are_flat {
            2
        } else {
            1
        };
        self.reply.array(fields as usize * parts);
    }

    fn show(&mut self, (name, value): (Text<'_>, Text<'_>)) {
        if self.with_values && self.reply.protocol() == Protocol::Resp3 {
            self.reply.array(2);
        }
        reply_text(self.reply, name);
        if self.with_values {
            reply_text(self.reply, value);
        }
    }

    fn distinct(&mut self, hash: &Hash, len: usize, count: usize) {
        let count = count.min(len);
        self.open(count as u64);
        if suits_draws(hash, len) && count.saturating_mul(FIELDS_PER_DRAW) <= len {
            return self.pick(hash, count);
        }
        // Selection sampling: each field is chosen with probability `wanted / left`.
        let (mut wanted, mut left) = (count, len);
        for field in hash.iter(self.now) {
            if self.random.below(left as u64) < wanted as u64 {
                self.show(field);
                wanted -= 1;
            }
            left -= 1;
            if wanted == 0 {
                break;
            }
        }
    }

    /// Draws random fields until `count` distinct ones are written.
    fn pick(&mut self, hash: &Hash, count: usize) {
        let mut seen: HashSet<Vec<u8>> = HashSet::with_capacity(count);
        while seen.len() < count {
            let Some(field) = hash.random(self.now, &mut self.random) else {
                break;
            };
            if seen.insert(field.0.to_vec()) {
                self.show(field);
            }
        }
    }

    fn repeated(&mut self, hash: &Hash, len: usize, count: u64) {
        let count = if len == 0 { 0 } else { count };
        self.open(count);
        if suits_draws(hash, len) {
            for _ in 0..count {
                if let Some(field) = hash.random(self.now, &mut self.random) {
                    self.show(field);
                }
                if self.reply.is_full() {
                    break;
                }
            }
            return;
        }
        let fields: Vec<_> = hash.iter(self.now).collect();
        for _ in 0..count {
            if self.reply.is_full() {
                break;
            }
            let at = self.random.below(fields.len() as u64) as usize;
            self.show(fields[at]);
        }
    }
}
