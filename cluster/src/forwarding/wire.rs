//! The protocol of a link: RESP, with a command and a type of reply of its own.
//!
//! | Request | Reply | Meaning |
//! |---|---|---|
//! | `FORWARD OPEN user protocol db no-touch [hash ..] [PASSWORD password]` | `+run-id/2/link history [node]` | the connection is a link for such clients |
//! | `FORWARD PRIMARY`, on any connection | `[host, port]`, or `[]` from a primary | the server that a replica follows |
//! | `FORWARD RESUME` | `?RESUMED` | commands run again after a refusal |
//! | `FORWARD MULTI`, `UNWATCH`, `ASKING` | none | as these commands, but they can't fail |
//! | `FORWARD SCRIPTS [text ..]` | none | all that the sender has of the scripts which the next command names |
//! | `FORWARD CANCEL` | none | the blocked command before it is to be refused |
//! | `FORWARD OFFSET` | `+history offset` | a position of the replication stream after all acknowledged writes |
//! | `FORWARD SCAN cursor ..` | that of SCAN | SCAN with a [cursor](crate::commands::scan) that is valid on every server |
//! | `FORWARD LISTEN command name count` | none, or `[denied, command, name]` | the sender has this number of such subscribers |
//! | `FORWARD PING` | the push `[pong]` | all earlier requests have had their effect |
//! | `FORWARD CACHING` | none | as CLIENT CACHING YES |
//! | `FORWARD SLOTS` | `[count, age, open]` | the node's slots, the milliseconds since they changed, and how many move by MIGRATE |
//! | `FORWARD RECEIPT` | `+RECENT` if the node has just published, else `+OK` | all nodes have its messages |
//! | `FORWARD CANCEL BEYOND [entry ..]` | none | the next command gets NOPERM if it may find keys beyond these patterns |
//! | `FORWARD ABANDON link` | none | no command of that link runs after the next command of this link |
//!
//! A refusal is a line that begins with `?`. An error would not do: a script can write, and then return any error.
//! The refusal of a blocked read of streams ends with `IDS id ..`, which replace `$` in the next attempt.

use std::fmt::Display;
use std::sync::Arc;

use engine::command::args::Args;
use engine::resp::command::write_words;
use engine::resp::reply::{Protocol, ReplyWriter};
use replication::ReplicationId;

use super::abandoned::OwnerEnd;
use super::{Address, Frame, Node};
use crate::nodes::NodeId;
use engine::resp::elements::{array_elements, bulk, element_len};

/// The reply to FORWARD RESUME.
pub const RESUMED: &[u8] = b"?RESUMED\r\n";

/// The reply to FORWARD PING.
pub const PONG: &[u8] = b">1\r\n$4\r\npong\r\n";

/// Reason why the owner has not run a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Another server has the data.
    Elsewhere(Redirection),
    /// The owner lacks the script.
    NoScript,
    /// The link's login is no longer valid. The command needs a new link.
    Revoked,
    /// The command can't run now, with the reason.
    Later(String),
}

/// The server to try next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirection {
    pub(super) address: Arc<Address>,
    /// True if that server only imports the slot.
    pub(super) asks: bool,
}

impl Redirection {
    pub(super) fn node(&self) -> Node {
        Node::At(self.address.clone())
    }
}

impl Refusal {
    pub(super) fn line(&self) -> String {
        match self {
            Refusal::Elsewhere(Redirection { address, asks }) => {
                let code = if *asks { "ASK" } else { "MOVED" };
                let id = address.id.as_ref().map_or("-", NodeId::as_str);
                let tls = if address.needs_tls { " TLS" } else { "" };
                format!("?{code} {} {} {id}{tls}\r\n", address.host, address.port)
            }
            Refusal::NoScript => "?NOSCRIPT\r\n".to_owned(),
            Refusal::Revoked => "?REVOKED\r\n".to_owned(),
            Refusal::Later(why) => format!("?LATER {why}\r\n"),
        }
    }

    /// Parses a line that begins with `?`. An unknown reason is one to try later.
    pub(super) fn parse(line: &[u8]) -> Refusal {
        let text = text_of(line);
        let text = text.split(IDS).next().unwrap_or_default();
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["NOSCRIPT"] => Refusal::NoScript,
            ["REVOKED"] => Refusal::Revoked,
            [code @ ("MOVED" | "ASK"), host, port, id, ref options @ ..] => {
                Refusal::Elsewhere(Redirection {
                    address: Arc::new(Address {
                        port: port.parse().unwrap_or(0),
                        host: host.to_owned(),
                        id: NodeId::parse(id.as_bytes()),
                        needs_tls: options.contains(&"TLS"),
                    }),
                    asks: code == "ASK",
                })
            }
            _ => Refusal::Later(text.trim_start_matches("LATER ").to_owned()),
        }
    }
}

/// Separates a refusal from the IDs of streams.
const IDS: &str = " IDS ";

/// Appends to a refusal the last arguments of its command: the IDs after which it has waited.
pub fn add_last_ids(refusal: &mut Vec<u8>, ids: &Args<'_>) {
    // Only a word of the client can have other bytes, and the sender has that word.
    let words = ids.iter().map(|id| {
        if id.iter().all(u8::is_ascii_graphic) {
            id
        } else {
            &b"$"[..]
        }
    });
    refusal.truncate(refusal.trim_ascii_end().len());
    refusal.extend_from_slice(IDS.as_bytes());
    refusal.extend(Vec::from_iter(words).join(&b' '));
    refusal.extend_from_slice(b"\r\n");
}

/// The requests of a job, with the IDs of a refusal in place of `$`. None if it names none.
pub(super) fn with_last_ids(requests: &[u8], refusal: &[u8]) -> Option<Vec<u8>> {
    let text = text_of(refusal);
    let (_, ids) = text.split_once(IDS)?;
    let (earlier, mut words) = last_request(requests);
    for (word, id) in words.iter_mut().rev().zip(ids.rsplit(' ')) {
        if *word == b"$" {
            *word = id.as_bytes();
        }
    }
    let mut changed = earlier.to_vec();
    write_words(&mut changed, &words);
    Some(changed)
}

/// Splits the requests of a job into the bytes before the last request, and the words of that request.
pub(super) fn last_request(requests: &[u8]) -> (&[u8], Vec<&[u8]>) {
    let mut last = requests;
    while let Some(len) = element_len(last).filter(|len| *len < last.len()) {
        last = &last[len..];
    }
    let words = array_elements(last).into_iter().filter_map(bulk).collect();
    (&requests[..requests.len() - last.len()], words)
}

/// The text of a reply of one line.
pub(super) fn text_of(line: &[u8]) -> String {
    String::from_utf8_lossy(line.get(1..).unwrap_or_default().trim_ascii_end()).into_owned()
}

/// Appends a client's request.
pub fn write_args(out: &mut Vec<u8>, args: &Args<'_>) {
    const HEADER: usize = 16;
    out.reserve(HEADER + args.iter().map(|arg| arg.len() + HEADER).sum::<usize>());
    let mut writer = ReplyWriter::new(out, Protocol::Resp2);
    writer.array(args.len());
    args.iter().for_each(|arg| writer.bulk(arg));
}

/// Appends FORWARD with one argument.
pub fn write_control(out: &mut Vec<u8>, word: &str) {
    write_words(out, &[b"FORWARD", word.as_bytes()]);
}

/// The text of the reply to FORWARD OPEN.
pub fn welcome(
    run_id: impl Display,
    link: u64,
    history: ReplicationId,
    node: Option<NodeId>,
) -> String {
    match node {
        Some(node) => format!("{run_id}/2/{link} {history} {}", node.as_str()),
        None => format!("{run_id}/2/{link} {history}"),
    }
}

/// The number that tells a process from all others, from the start of its run ID.
pub fn process_number(run_id: &str) -> Option<u64> {
    u64::from_str_radix(run_id.get(..16)?, 16).ok()
}

/// The link that a reply to FORWARD OPEN names.
pub(super) fn owner_end(welcome: &[u8]) -> Option<OwnerEnd> {
    let text = text_of(welcome);
    let first_word = text.split(' ').next()?;
    Some(OwnerEnd {
        process: process_number(first_word)?,
        connection: first_word.split('/').nth(2)?.parse().ok()?,
    })
}

/// The cursor of FORWARD SCAN for that of a client. It has the owner's whole position, of which a client's cursor lacks the lowest
/// 16 bits, as it has to fit into a double.
pub fn long_cursor(cursor: u64) -> u64 {
    cursor >> 16 << 32 | cursor & 0xffff
}

/// The reply to FORWARD SCAN with the cursor for the client. None for an error.
pub(super) fn with_short_cursor(reply: &[u8]) -> Option<Vec<u8>> {
    let [cursor, keys] = array_elements(reply).try_into().ok()?;
    let cursor: u64 = str::from_utf8(bulk(cursor)?).ok()?.parse().ok()?;
    let mut changed = Vec::with_capacity(reply.len());
    let mut writer = ReplyWriter::new(&mut changed, Protocol::Resp2);
    writer.array(2);
    writer.bulk(
        (cursor >> 32 << 16 | cursor & 0xffff)
            .to_string()
            .as_bytes(),
    );
    writer.raw(keys);
    Some(changed)
}

/// An encoded error reply.
pub(super) fn error_reply(line: &str) -> Vec<u8> {
    let mut reply = Vec::new();
    ReplyWriter::new(&mut reply, Protocol::Resp2).error(line);
    reply
}

/// The reply of an aborted transaction, and of a blocked command whose time is over.
pub fn null_array(protocol: Protocol) -> &'static [u8] {
    match protocol {
        Protocol::Resp2 => b"*-1\r\n",
        Protocol::Resp3 => b"_\r\n",
    }
}

/// The bytes of a link are no replies.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Cuts the bytes of a link into replies, without decoding them. No byte is examined twice, however long a reply is.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// The beginning of a reply.
    partial: Vec<u8>,
    /// Start of its next element.
    next: usize,
    /// Number of that element's bytes that are known to hold no line end.
    searched: usize,
    /// Number of its elements that have not begun.
    missing: usize,
}

impl Frames {
    /// Passes each reply that `bytes` complete to `take`.
    pub(super) fn cut(
        &mut self,
        bytes: &[u8],
        mut take: impl FnMut(Frame),
    ) -> Result<(), Malformed> {
        let mut rest = bytes;
        if !self.partial.is_empty() {
            let mut partial = std::mem::take(&mut self.partial);
            let known = partial.len();
            partial.extend_from_slice(bytes);
            let Some(len) = self.measure(&partial)? else {
                self.partial = partial;
                return Ok(());
            };
            partial.truncate(len);
            take(Frame::Joined(partial));
            rest = &bytes[len - known..];
        }
        while !rest.is_empty() {
            (self.next, self.searched, self.missing) = (0, 0, 1);
            let Some(len) = self.measure(rest)? else {
                self.partial = rest.to_vec();
                break;
            };
            let start = bytes.len() - rest.len();
            take(Frame::Received(start..start + len));
            rest = &rest[len..];
        }
        Ok(())
    }

    /// Length of the reply with which `bytes` begin, if it is complete.
    fn measure(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        while self.missing > 0 {
            let element = bytes.get(self.next..).unwrap_or_default();
            let mut pairs = element[self.searched..].windows(2);
            let Some(end) = pairs.position(|pair| pair == b"\r\n") else {
                self.searched = element.len().saturating_sub(1);
                return Ok(None);
            };
            let line = &element[..std::mem::take(&mut self.searched) + end];
            let (payload, elements) = match line {
                [b'$' | b'*', b'-', b'1'] => (0, 0),
                [b'$' | b'=', digits @ ..] => (length(digits)? + 2, 0),
                [b'*' | b'~' | b'>', digits @ ..] => (0, length(digits)?),
                [b'%', digits @ ..] => (0, 2 * length(digits)?),
                [b'|', digits @ ..] => (0, 2 * length(digits)? + 1),
                [b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(' | b'?', ..] => (0, 0),
                _ => return Err(Malformed),
            };
            self.next += line.len() + 2 + payload;
            self.missing = (self.missing - 1).checked_add(elements).ok_or(Malformed)?;
        }
        Ok((self.next <= bytes.len()).then_some(self.next))
    }
}

fn length(digits: &[u8]) -> Result<usize, Malformed> {
    let is_number = (1..=12).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit);
    let add = |number, digit: &u8| 10 * number + usize::from(digit - b'0');
    is_number
        .then(|| digits.iter().fold(0, add))
        .ok_or(Malformed)
}

#[cfg(test)]
mod tests {
    use engine::random::Random;
    use engine::resp::elements::element_len;

    use super::*;

    fn write_any(dice: &mut Random, depth: u32, reply: &mut ReplyWriter<'_>) {
        let count = dice.below(4) as usize;
        let inner = match dice.below(if depth < 3 { 9 } else { 6 }) {
            0 => return reply.bulk(&b"\r\n?MOVED\r\n".repeat(count)),
            1 => return reply.null(),
            2 => return reply.null_array(),
            3 => return reply.error("MOVED 1 a:1"),
            4 => return reply.double(1.5),
            5 => return reply.verbatim("txt", b"a\r\nb"),
            6 => {
                reply.map(count);
                2 * count
            }
            _ => {
                reply.array(count);
                count
            }
        };
        (0..inner).for_each(|_| write_any(dice, depth + 1, reply));
    }

    fn replies(dice: &mut Random) -> Vec<Vec<u8>> {
        let reply = |protocol| {
            let mut bytes = Vec::new();
            write_any(dice, 0, &mut ReplyWriter::new(&mut bytes, protocol));
            bytes
        };
        let protocols = [Protocol::Resp2, Protocol::Resp3].repeat(4);
        protocols.into_iter().map(reply).collect()
    }

    /// The replies before the first fault.
    fn cut(bytes: &[u8], dice: &mut Random) -> Vec<Vec<u8>> {
        let (mut frames, mut found) = (Frames::default(), Vec::new());
        let mut pieces = bytes.chunks(1 + dice.below(40) as usize);
        let _ = pieces
            .try_for_each(|piece| frames.cut(piece, |it| found.push(it.bytes(piece).to_vec())));
        found
    }

    #[test]
    fn replies_are_found_wherever_the_network_cuts_them() {
        for seed in 0..2000 {
            let dice = &mut Random::new(seed);
            let replies = replies(dice);
            assert_eq!(cut(&replies.concat(), dice), replies, "seed {seed}");
        }
    }

    #[test]
    fn damaged_bytes_yield_only_whole_replies() {
        for seed in 0..5000 {
            let dice = &mut Random::new(seed);
            let mut bytes = replies(dice).concat();
            let at = dice.below(bytes.len() as u64) as usize;
            let byte = b"9-\r\n$*%|x"[dice.below(9) as usize];
            bytes.splice(at..at, vec![byte; 1 << dice.below(6)]);
            for reply in cut(&bytes, dice) {
                assert_eq!(element_len(&reply), Some(reply.len()), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_greeting_names_its_link() {
        let history = ReplicationId::from_random([1; 20]);
        let current = format!("+{}\r\n", welcome("00000000000000ffab", 7, history, None));
        let end = OwnerEnd {
            process: 255,
            connection: 7,
        };
        assert_eq!(owner_end(current.as_bytes()), Some(end));
        assert_eq!(owner_end(current.replace("/7", "").as_bytes()), None);
    }

    #[test]
    fn refusals_survive_the_wire() {
        let elsewhere = |id, asks| {
            let (host, port) = ("::1".to_owned(), 7000);
            let address = Arc::new(Address {
                port,
                host,
                id,
                needs_tls: asks,
            });
            Refusal::Elsewhere(Redirection { address, asks })
        };
        for refusal in [
            elsewhere(None, false),
            elsewhere(Some(NodeId::draw(&mut Random::new(1))), true),
            Refusal::NoScript,
            Refusal::Revoked,
            Refusal::Later("MOVED a b c".to_owned()),
        ] {
            assert_eq!(Refusal::parse(refusal.line().as_bytes()), refusal);
        }
    }
}
