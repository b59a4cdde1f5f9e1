//! LCS: the longest common subsequence of two strings.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const LCS: Command = Command {
    head: Head::read("lcs", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(3),
    flags: Flags::READONLY,
    keys: &[KeySpec::range(1, 1, 1, KeyFlags::RO_ACCESS)],
    docs: Docs::new(
        "string",
        "7.0.0",
        "O(N*M) for strings of N and M bytes",
        "Finds the longest common subsequence of two strings",
    )
    .arguments(&[
        Argument::new("key1", ArgumentKind::Key(0)),
        Argument::new("key2", ArgumentKind::Key(0)),
        Argument::word("len", "LEN").optional(),
        Argument::word("idx", "IDX").optional(),
        Argument::new("min-match-len", ArgumentKind::Integer)
            .token("MINMATCHLEN")
            .optional(),
        Argument::word("withmatchlen", "WITHMATCHLEN").optional(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide,
        apply,
    }),
    ..super::get::GET
};

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    let most = context.limits().max_bulk;
    match context.read_string(args.at(key)) {
        Ok(Some(string)) => Payload::Measured {
            bytes: string.to_vec(),
            most,
        },
        Ok(None) => Payload::Nothing,
        Err(_) => Payload::WrongType,
    }
}

/// Does nothing: LCS only reads.
fn apply(_: &mut ShardContext<'_>, _: &Args<'_>, _: usize, _: Payload) {}

fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut strings = Vec::with_capacity(2);
    let mut memory = u64::MAX;
    for payload in payloads {
        strings.push(match payload.take() {
            Payload::Measured { bytes, most } => {
                memory = most;
                bytes
            }
            Payload::WrongType => {
                return Err(CommandError::new(
                    "ERR The specified keys must contain string values",
                ));
            }
            _ => Vec::new(),
        });
    }
    let wanted = Wanted::parse(args)?;
    let table = Table::fill(&strings[0], &strings[1], memory)?;
    match wanted {
        Wanted::Length => reply.integer(table.total().into()),
        Wanted::Text => reply.bulk(&table.text()),
        Wanted::Matches { least, with_length } => reply_matches(&table, least, with_length, reply),
    }
    Ok(())
}

enum Wanted {
    Text,
    Length,
    Matches { least: i64, with_length: bool },
}

impl Wanted {
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        let (mut length, mut matches, mut with_length, mut least) = (false, false, false, 0);
        let mut at = 3;
        while at < args.len() {
            if args.is(at, "idx") {
                matches = true;
            } else if args.is(at, "len") {
                length = true;
            } else if args.is(at, "withmatchlen") {
                with_length = true;
            } else if args.is(at, "minmatchlen") && at + 1 < args.len() {
                at += 1;
                least = integer(args.at(at))?.max(0);
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        match (length, matches) {
            (true, true) => Err(CommandError::new(
                "ERR If you want both the length and indexes, please just use IDX.",
            )),
            (true, false) => Ok(Wanted::Length),
            (false, true) => Ok(Wanted::Matches { least, with_length }),
            (false, false) => Ok(Wanted::Text),
        }
    }
}

fn reply_matches(table: &Table<'_>, least: i64, with_length: bool, reply: &mut ReplyWriter<'_>) {
    let mut matches = Vec::new();
    table.stretches(|stretch| {
        if i64::from(stretch.len) >= least {
            matches.push(stretch);
        }
    });
    reply.map(2);
    reply.bulk(b"matches");
    reply.array(matches.len());
    for stretch in matches {
        reply.array(if with_length { 3 } else { 2 });
        for start in [stretch.a, stretch.b] {
            reply.array(2);
            reply.count(start);
            reply.count(start + stretch.len as usize - 1);
        }
        if with_length {
            reply.integer(stretch.len.into());
        }
    }
    reply.bulk(b"len");
    reply.integer(table.total().into());
}

/// A run of consecutive bytes that match in both strings: its start in each, and its length.
#[derive(Clone, Copy)]
struct Stretch {
    a: usize,
    b: usize,
    len: u32,
}

/// The dynamic-programming table of LCS, with one bit for each cell, as in Hyyrö's "Bit-parallel LCS-length computation revisited".
///
/// Row `i` is for the first `i` bytes of `a`. Its bit `j` is 0 if their longest common subsequence with the first `j` bytes of `b` grows
/// by the next byte of `b`. The unused bits of a row's last word are 1.
struct Table<'s> {
    a: &'s [u8],
    b: &'s [u8],
    rows: Vec<u64>,
}

impl<'s> Table<'s> {
    /// Computes the table. Errors: a string is too long, or the table of Redis would take more than `memory` bytes.
    fn fill(a: &'s [u8], b: &'s [u8], memory: u64) -> Result<Self, CommandError> {
        const TOO_MUCH: CommandError = CommandError::new(
            "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
        );
        const TOO_LONG: CommandError = CommandError::new("ERR String too long for LCS");
        const NO_MEMORY: CommandError = CommandError::new(
            "ERR Insufficient memory, failed allocating transient memory for LCS",
        );
        if a.len().max(b.len()) >= u32::MAX as usize - 1 {
            return Err(TOO_LONG);
        }
        // The limit is that of Redis, whose cells have four bytes. It also bounds the time.
        let cells = (a.len() + 1).checked_mul(b.len() + 1).ok_or(NO_MEMORY)?;
        if cells as u64 > memory / size_of::<u32>() as u64 {
            return Err(TOO_MUCH);
        }
        let width = b.len().div_ceil(64);
        let places = places_in(b, a);
        let mut rows = Vec::new();
        rows.try_reserve_exact((a.len() + 1) * width)
            .map_err(|_| NO_MEMORY)?;
        rows.resize(width, u64::MAX);
        for byte in a {
            let mut carry = false;
            for equal in &places[usize::from(*byte)] {
                let above = rows[rows.len() - width];
                let sum;
                (sum, carry) = above.carrying_add(above & equal, carry);
                rows.push(sum | above & !equal);
            }
        }
        Ok(Table { a, b, rows })
    }

    fn row(&self, i: usize) -> &[u64] {
        let width = self.b.len().div_ceil(64);
        &self.rows[i * width..][..width]
    }

    /// True if the first `i` bytes of `a` have more in common with `b` up to and including its byte `j` than without that byte.
    fn grows_at(&self, i: usize, j: usize) -> bool {
        self.row(i)[j / 64] >> (j % 64) & 1 == 0
    }

    fn total(&self) -> u32 {
        self.row(self.a.len())
            .iter()
            .map(|word| word.count_zeros())
            .sum()
    }

    /// Calls `found` with the positions of each matching byte of one longest common subsequence, from its end to its
    /// start. Among several of the same length it picks the one that Redis picks, by shortening `b` first.
    fn walk(&self, mut found: impl FnMut(usize, usize)) {
        let (mut i, mut j) = (self.a.len(), self.b.len());
        while i > 0 && j > 0 {
            if self.a[i - 1] == self.b[j - 1] {
                (i, j) = (i - 1, j - 1);
                found(i, j);
            } else if self.grows_at(i, j - 1) {
                i -= 1;
            } else {
                j -= 1;
            }
        }
    }

    fn text(&self) -> Vec<u8> {
        let mut text = Vec::with_capacity(self.total() as usize);
        self.walk(|i, _| text.push(self.a[i]));
        text.reverse();
        text
    }

    /// Calls `ended` with each run of matches, the last run first.
    fn stretches(&self, mut ended: impl FnMut(Stretch)) {
        let mut current: Option<Stretch> = None;
        self.walk(|a, b| match &mut current {
            Some(stretch) if stretch.a == a + 1 && stretch.b == b + 1 => {
                *stretch = Stretch {
                    a,
                    b,
                    len: stretch.len + 1,
                }
            }
            other => {
                if let Some(stretch) = other.replace(Stretch { a, b, len: 1 }) {
                    ended(stretch);
                }
            }
        });
        if let Some(stretch) = current {
            ended(stretch);
        }
    }
}

/// For each byte that occurs in `wanted`, one bit for each byte of `text`, which is 1 if the two are equal.
fn places_in(text: &[u8], wanted: &[u8]) -> [Vec<u64>; 256] {
    let mut places = [const { Vec::new() }; 256];
    for byte in wanted {
        places[usize::from(*byte)].resize(text.len().div_ceil(64), 0);
    }
    for (at, byte) in text.iter().enumerate() {
        if let Some(word) = places[usize::from(*byte)].get_mut(at / 64) {
            *word |= 1 << (at % 64);
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_bits_are_the_differences_of_the_plain_table(a in vec(0..4_u8, 0..150), b in vec(1..6_u8, 0..200)) {
            let table = Table::fill(&a, &b, u64::MAX).expect("the strings are short");
            let mut lengths = vec![0_u32; b.len() + 1];
            for (i, byte) in a.iter().enumerate() {
                let above = lengths.clone();
                for (j, other) in b.iter().enumerate() {
                    lengths[j + 1] = if byte == other { above[j] + 1 } else { above[j + 1].max(lengths[j]) };
                    prop_assert_eq!(table.grows_at(i + 1, j), lengths[j + 1] > lengths[j]);
                }
            }
            prop_assert_eq!(table.total(), lengths[b.len()]);
            prop_assert_eq!(table.text().len(), table.total() as usize);
        }
    }
}
