//! Splits the replication stream into units of execution: single commands, and transactions from MULTI to EXEC.
//!
//! Invariants:
//! - Each byte is returned once, in order, with the unit it belongs to.
//! - A SELECT in an incomplete transaction has no effect: if the link breaks there, the primary sends the whole transaction
//!   again.

use engine::command::args::{Args, OwnedArgs};
use engine::resp::request::Span;
use engine::shard::DbIndex;
use engine::table::size_class::buffer_bytes;
use persistence::aof::units::{Damage, Item, Kind, Role, UnitReader};

use crate::members::Notice;
use crate::version::Counter;

/// Capacity in bytes that a buffer keeps after a backlog or a large unit.
const KEPT_BYTES: usize = 1 << 20;

/// A command of a transaction.
#[derive(Clone, Debug)]
pub struct Queued {
    /// Database it runs in.
    pub db: DbIndex,
    /// Arguments, with the command's name first.
    pub words: OwnedArgs,
}

/// Unit of execution.
pub enum Unit<'u> {
    /// A command and its database.
    Command(DbIndex, Args<'u>),
    /// Commands between MULTI and EXEC.
    Exec(Vec<Queued>),
    /// REPLCONF GETACK: the primary requests an acknowledgement.
    Asked,
    /// The same, with a notice for members.
    Notice(Notice),
    /// The version of the data at this point of the stream.
    Version(Counter),
    /// PING, SELECT or another command without an effect on data.
    Nothing,
}

/// Splits the replication stream into commands and transactions.
#[derive(Debug, Default)]
pub struct Units {
    reader: UnitReader,
    input: Vec<u8>,
    spans: Vec<Span>,
    /// Start of the current unit in `input`.
    start: usize,
    /// End of the parsed part of `input`.
    at: usize,
    /// The commands of a transaction whose EXEC has not arrived.
    queue: Vec<Queued>,
}

impl Units {
    /// A parser for a stream that continues in database `db`.
    pub fn new(db: DbIndex) -> Self {
        let mut units = Units::default();
        units.select(db);
        units
    }

    /// Database selected after the last complete unit.
    pub fn db(&self) -> DbIndex {
        self.reader.db()
    }

    /// Sets the selected database.
    pub fn select(&mut self, db: DbIndex) {
        self.reader.select(db);
    }

    /// Bytes that belong to no complete unit yet.
    pub fn waiting(&self) -> usize {
        self.input.len() - self.start
    }

    /// Approximate memory in bytes. The commands of an unfinished transaction are there twice: as input, and in the queue.
    pub fn allocated(&self) -> usize {
        let queued = self.at - self.start + buffer_bytes(&self.queue);
        buffer_bytes(&self.input) + buffer_bytes(&self.spans) + queued
    }

    /// Appends received bytes.
    pub fn put(&mut self, bytes: &[u8]) {
        self.drop_taken();
        self.input.extend_from_slice(bytes);
    }

    fn drop_taken(&mut self) {
        // Moving a long backlog for each reception would take quadratic time.
        if self.start >= self.waiting() {
            self.input.drain(..self.start);
            self.at -= self.start;
            self.start = 0;
        }
    }

    /// Frees the room of a backlog that has been applied.
    fn shrink(&mut self) {
        if self.waiting() == 0 {
            self.drop_taken();
            self.input.shrink_to(KEPT_BYTES);
            self.spans.clear();
            self.spans.shrink_to(KEPT_BYTES / size_of::<Span>());
        }
    }

    /// Drops an incomplete unit when the link is lost: the primary sends it again.
    pub fn forget_rest(&mut self) {
        *self = Units::new(self.db());
    }

    /// Returns the next complete unit with its bytes.
    ///
    /// # Errors
    /// The stream is damaged.
    pub fn take_next(&mut self) -> Result<Option<(Unit<'_>, &[u8])>, Damage> {
        loop {
            let begin = self.at;
            let Some(Item { kind, len }) =
                self.reader.read(&self.input[begin..], &mut self.spans)?
            else {
                self.shrink();
                return Ok(None);
            };
            self.at += len;
            if let Kind::Command(Role::Queued(db)) = kind {
                let words = OwnedArgs::copy(&Args::new(&self.input[begin..], &self.spans));
                self.queue.push(Queued { db, words });
            }
            // Empty lines belong to the unit that follows, because the stream can only be split between units.
            if self.reader.is_in_transaction() || kind == Kind::EmptyLine {
                continue;
            }
            let start = std::mem::replace(&mut self.start, self.at);
            let unit = match kind {
                Kind::Command(Role::Exec) => Unit::Exec(std::mem::take(&mut self.queue)),
                Kind::Command(Role::Alone(db)) => {
                    alone(db, Args::new(&self.input[begin..], &self.spans))
                }
                _ => Unit::Nothing,
            };
            return Ok(Some((unit, &self.input[start..self.at])));
        }
    }

    /// Undoes the last [`Units::take_next`], which has returned a [`Unit::Command`] of `size` bytes.
    pub fn put_back(&mut self, size: usize) {
        self.start -= size;
        self.at = self.start;
    }

    /// Offers the next commands outside a transaction to `take`, each with its bytes, until it declines
    /// one. It must decline SELECT, MULTI and EXEC. Returns the bytes of all that it has taken.
    #[inline]
    pub fn take_while(&mut self, mut take: impl FnMut(&Args<'_>, &[u8]) -> bool) -> &[u8] {
        let first = self.start;
        while self.at == self.start
            && let rest = &self.input[self.at..]
            && let Some(len) = self.reader.peek(rest, &mut self.spans)
            && take(&Args::new(rest, &self.spans), &rest[..len])
        {
            self.at += len;
            self.start = self.at;
        }
        &self.input[first..self.start]
    }
}

/// True if a command of the stream counts for the version of the data, which a published message does not.
#[inline]
pub fn is_write(words: &Args<'_>) -> bool {
    !words.is(0, "publish") && !words.is(0, "spublish")
}

/// The unit of a command outside MULTI.
fn alone(db: DbIndex, words: Args<'_>) -> Unit<'_> {
    // The argument of a PING may record the version of the search indexes.
    if words.is(0, "ping") && words.len() == 1 {
        return Unit::Nothing;
    }
    if words.is(0, "replconf") {
        let text = words.get(2).and_then(|word| std::str::from_utf8(word).ok());
        if !words.is(1, "getack") {
            return Unit::Nothing;
        }
        let notice = || text?.parse().ok().map(Unit::Notice);
        let version = text.and_then(Counter::from_notice).map(Unit::Version);
        return version.or_else(notice).unwrap_or(Unit::Asked);
    }
    Unit::Command(db, words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn request(line: &str) -> Vec<u8> {
        let words: Vec<&str> = line.split(' ').collect();
        let mut bytes = format!("*{}\r\n", words.len());
        for word in words {
            bytes += &format!("${}\r\n{word}\r\n", word.len());
        }
        bytes.into_bytes()
    }

    fn stream(lines: &[&str]) -> Vec<u8> {
        lines.iter().flat_map(|line| request(line)).collect()
    }

    fn text(words: &Args<'_>) -> String {
        let words = words.iter().map(String::from_utf8_lossy);
        words.collect::<Vec<_>>().join(" ")
    }

    fn drain(units: &mut Units, seen: &mut Vec<String>, bytes: &mut Vec<u8>) {
        while let Some((unit, raw)) = units.take_next().expect("the stream is made of commands") {
            seen.push(match unit {
                Unit::Command(db, words) => format!("{}: {}", db.0, text(&words)),
                Unit::Exec(queue) => {
                    let queue = queue
                        .iter()
                        .map(|q| format!("{}: {}", q.db.0, text(&q.words.as_args())));
                    format!("[{}]", queue.collect::<Vec<_>>().join(", "))
                }
                Unit::Asked => "asked".into(),
                Unit::Notice(notice) => notice.to_string(),
                Unit::Version(counter) => counter.to_string(),
                Unit::Nothing => "-".into(),
            });
            bytes.extend_from_slice(raw);
        }
    }

    const LINES: &[&str] = &[
        "SELECT 3",
        "SET a 1",
        "PING",
        "MULTI",
        "SET b 2",
        "SELECT 4",
        "INCR c",
        "EXEC",
        "DEL c",
        "REPLCONF GETACK *",
        "SET d 5",
    ];

    #[test]
    fn an_unfinished_transaction_counts_twice() {
        let write = format!("SET key {}", "v".repeat(100_000));
        let bytes = stream(&["MULTI", &write, &write]);
        let mut units = Units::default();
        units.put(&bytes);
        assert!(matches!(units.take_next(), Ok(None)));
        assert_eq!(units.allocated() / bytes.len(), 2);
    }

    #[test]
    fn a_transaction_is_one_unit() {
        let (mut units, mut seen, mut bytes) = (Units::default(), Vec::new(), Vec::new());
        units.put(&stream(LINES));
        drain(&mut units, &mut seen, &mut bytes);
        assert_eq!(
            seen,
            [
                "-",
                "3: SET a 1",
                "-",
                "[3: SET b 2, 4: INCR c]",
                "4: DEL c",
                "asked",
                "4: SET d 5"
            ]
        );
        assert_eq!(bytes, stream(LINES));
        assert_eq!(units.waiting(), 0);
    }

    #[test]
    fn an_incomplete_transaction_selects_no_database() {
        let mut units = Units::default();
        units.put(&stream(&[
            "SELECT 3", "SET a 1", "MULTI", "SELECT 4", "SET b 1",
        ]));
        drain(&mut units, &mut Vec::new(), &mut Vec::new());
        units.forget_rest();
        assert_eq!(units.db(), DbIndex(3));
        let mut seen = Vec::new();
        units.put(&stream(&["SET c 1"]));
        drain(&mut units, &mut seen, &mut Vec::new());
        assert_eq!(seen, ["3: SET c 1"]);
    }

    #[test]
    fn empty_lines_are_no_commands_but_count_as_bytes() {
        let (mut units, mut seen, mut bytes) = (Units::default(), Vec::new(), Vec::new());
        let all = [&b"\n\n\n"[..], &request("SET a 1"), b"\n", &request("PING")].concat();
        for byte in &all {
            units.put(&[*byte]);
            drain(&mut units, &mut seen, &mut bytes);
        }
        assert_eq!(seen, ["0: SET a 1", "-"]);
        assert_eq!(bytes, all);
    }

    #[test]
    fn an_applied_backlog_keeps_no_memory() {
        let (mut units, mut seen) = (Units::default(), Vec::new());
        units.put(&request(&format!("SET a {}", "x".repeat(KEPT_BYTES))).repeat(4));
        drain(&mut units, &mut Vec::new(), &mut Vec::new());
        assert!(units.input.capacity() <= KEPT_BYTES);
        units.put(&request("DEL a"));
        drain(&mut units, &mut seen, &mut Vec::new());
        assert_eq!(seen, ["0: DEL a"]);
    }

    #[test]
    fn malformed_streams_are_reported() {
        for bytes in [
            &b"nonsense\r\n"[..],
            b"*1\r\n:1\r\n",
            b"*2\r\n$6\r\nSELECT\r\n$1\r\nx\r\n",
        ] {
            let mut units = Units::default();
            units.put(bytes);
            assert!(units.take_next().is_err(), "{bytes:?}");
        }
    }

    proptest! {
        #[test]
        fn bytes_may_be_split_anywhere(cuts in proptest::collection::vec(any::<prop::sample::Index>(), 0..8)) {
            let all = stream(LINES);
            let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut.index(all.len() + 1)).collect();
            cuts.sort_unstable();
            let (mut whole, mut expected) = (Units::default(), Vec::new());
            whole.put(&all);
            drain(&mut whole, &mut expected, &mut Vec::new());
            let (mut units, mut seen, mut bytes, mut at) = (Units::default(), Vec::new(), Vec::new(), 0);
            for cut in cuts.into_iter().chain([all.len()]) {
                units.put(&all[at..cut]);
                at = cut;
                drain(&mut units, &mut seen, &mut bytes);
            }
            prop_assert_eq!(seen, expected);
            prop_assert_eq!(bytes, all);
        }
    }
}
