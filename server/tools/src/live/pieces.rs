//! Reads a value with the commands of its type, a piece at a time. A value that changes meanwhile may come out wrong; the caller
//! learns of the change, and reads it again.

use super::reply::{bytes, elements, fixed, strings, unexpected};
use super::side::Side;
use super::stream_head::{StreamHead, id_text, parse_id};
use super::{Key, Result, Trouble, dump};
use data::resp::value::Value;
use engine::table::HashSeed;
use engine::value::array::MAX_INDEX;
use engine::value::json;

/// The size that pieces aim at, in bytes.
const PIECE_BYTES: usize = 512 << 10;
const MAX_ELEMENTS: usize = 4000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    String,
    List,
    Set,
    SortedSet,
    Hash,
    Stream,
    Json,
    Array,
}

/// An element, as the words with which a command adds it.
type Row = Vec<Vec<u8>>;

/// A reader of one value.
pub(crate) struct Pieces<'k> {
    key: &'k Key,
    kind: Kind,
    stream: Option<StreamHead>,
    /// Start of the next piece: an index, a cursor or an ID. None at the end.
    position: Option<String>,
    /// Number of elements to ask for.
    count: usize,
}

struct Piece {
    request: Row,
    rows: Vec<Row>,
}

impl Kind {
    /// The kind for a reply to TYPE.
    pub(crate) fn named(name: &[u8]) -> Option<Kind> {
        Some(match name {
            b"string" => Kind::String,
            b"list" => Kind::List,
            b"set" => Kind::Set,
            b"zset" => Kind::SortedSet,
            b"hash" => Kind::Hash,
            b"stream" => Kind::Stream,
            b"array" => Kind::Array,
            b"ReJSON-RL" | b"json" => Kind::Json,
            _ => return None,
        })
    }

    pub(super) fn length_command(self) -> &'static [u8] {
        match self {
            Kind::String => b"STRLEN",
            Kind::List => b"LLEN",
            Kind::Set => b"SCARD",
            Kind::SortedSet => b"ZCARD",
            Kind::Hash => b"HLEN",
            Kind::Stream => b"XLEN",
            Kind::Array => b"ARCOUNT",
            Kind::Json => b"EXISTS",
        }
    }

    fn add_command(self) -> &'static [u8] {
        match self {
            Kind::String => b"APPEND",
            Kind::List => b"RPUSH",
            Kind::Set => b"SADD",
            Kind::SortedSet => b"ZADD",
            Kind::Hash => b"HSET",
            Kind::Stream => b"XADD",
            Kind::Array => b"ARMSET",
            Kind::Json => b"JSON.SET",
        }
    }

    /// The elements in a reply, in a form that does not depend on the server.
    fn rows(self, reply: Value) -> Result<Vec<Row>> {
        match self {
            _ if reply == Value::Null => Err(Trouble::Replaced),
            Kind::String => Ok(vec![vec![bytes(reply)?]]),
            Kind::Json => {
                let text = bytes(reply)?;
                Ok(vec![vec![
                    b"$".to_vec(),
                    json::parse(&text, HashSeed(0)).map_or(text, |root| root.view().to_text()),
                ]])
            }
            Kind::List | Kind::Set => Ok(strings(reply)?
                .into_iter()
                .map(|element| vec![element])
                .collect()),
            Kind::Hash => Ok(strings(reply)?.chunks_exact(2).map(<[_]>::to_vec).collect()),
            Kind::SortedSet => strings(reply)?
                .as_chunks()
                .0
                .iter()
                .map(|[member, score]| {
                    let score: f64 = String::from_utf8_lossy(score)
                        .parse()
                        .map_err(|_| unexpected(&Value::bulk(score)))?;
                    Ok(vec![
                        format!("{:?}", score + 0.0).into_bytes(),
                        member.clone(),
                    ])
                })
                .collect(),
            Kind::Array => elements(reply)?
                .into_iter()
                .map(|pair| {
                    let [index, element] = fixed(pair)?;
                    Ok(vec![
                        array_index(index)?.to_string().into_bytes(),
                        bytes(element)?,
                    ])
                })
                .collect(),
            Kind::Stream => elements(reply)?
                .into_iter()
                .map(|entry| {
                    let [id, fields] = fixed(entry)?;
                    Ok([bytes(id)?].into_iter().chain(strings(fields)?).collect())
                })
                .collect(),
        }
    }
}

fn array_index(reply: Value) -> Result<u64> {
    let text = bytes(reply)?;
    String::from_utf8_lossy(&text)
        .parse()
        .map_err(|_| unexpected(&Value::bulk(&text)))
}

fn array_cursor(side: &mut Side, key: &Key) -> Result<u64> {
    match side.ask(key, &[b"ARNEXT", &key.name])? {
        Value::Null => Ok(MAX_INDEX + 1),
        reply => array_index(reply),
    }
}

fn command<'w>(start: &[&'w [u8]], rest: impl IntoIterator<Item = &'w Vec<u8>>) -> Vec<&'w [u8]> {
    start
        .iter()
        .copied()
        .chain(rest.into_iter().map(Vec::as_slice))
        .collect()
}

impl<'k> Pieces<'k> {
    /// None if the commands of its type don't show all of the value.
    pub(crate) fn open(side: &mut Side, key: &'k Key) -> Result<Option<Self>> {
        let name = dump::types(side, std::slice::from_ref(key))?.remove(0);
        let kind = match Kind::named(&name) {
            None if name == b"none" => return Err(Trouble::Replaced),
            // Only its DUMP has the exact expiries of members and fields.
            Some(Kind::Set | Kind::Hash) if side.is_dragonfly => return Ok(None),
            Some(kind) => kind,
            None => return Ok(None),
        };
        let stream = if kind == Kind::Stream {
            StreamHead::read(side, key)?
        } else {
            None
        };
        Ok((kind != Kind::Stream || stream.is_some()).then(|| Pieces {
            key,
            kind,
            stream,
            position: Some("0".to_owned()),
            count: if kind == Kind::String { PIECE_BYTES } else { 4 },
        }))
    }

    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    fn next(&mut self, source: &mut Side) -> Result<Option<Piece>> {
        let Some(start) = self.position.take() else {
            return Ok(None);
        };
        let count = self.count;
        let end = start.parse().unwrap_or(0usize).saturating_add(count);
        let request = match (self.kind, &self.stream) {
            (_, Some(head)) => format!("XRANGE {start} {} COUNT {count}", head.last_id()),
            (Kind::String, _) => format!("GETRANGE {start} {}", end - 1),
            (Kind::List, _) => format!("LRANGE {start} {}", end - 1),
            (Kind::SortedSet, _) => format!("ZRANGE {start} {} WITHSCORES", end - 1),
            (Kind::Set, _) => format!("SSCAN {start} COUNT {count}"),
            (Kind::Hash, _) => format!("HSCAN {start} COUNT {count}"),
            (Kind::Array, _) => format!("ARSCAN {start} {MAX_INDEX} LIMIT {count}"),
            _ => "JSON.GET".to_owned(),
        };
        let mut request: Row = request.split(' ').map(Vec::from).collect();
        request.insert(1, self.key.name.clone());
        let mut reply = source.ask(self.key, &command(&[], &request))?;
        if matches!(self.kind, Kind::Set | Kind::Hash) {
            let [cursor, found] = fixed(reply)?;
            self.position = Some(String::from_utf8_lossy(&bytes(cursor)?).into_owned())
                .filter(|cursor| cursor != "0");
            reply = found;
        }
        let rows = self.kind.rows(reply)?;
        let size: usize = rows.iter().flatten().map(Vec::len).sum();
        source.pace(1 + (size >> 10));
        match self.kind {
            Kind::String if size == count => self.position = Some(end.to_string()),
            Kind::List | Kind::SortedSet if rows.len() == count => {
                self.position = Some(end.to_string())
            }
            Kind::Array if rows.len() == count => {
                let last = array_index(Value::bulk(&rows[count - 1][0]))?;
                self.position = (last < MAX_INDEX).then(|| (last + 1).to_string());
            }
            Kind::Stream if rows.len() == count => {
                self.position = parse_id(&rows[count - 1][0])?.checked_add(1).map(id_text)
            }
            _ => {}
        }
        if self.kind != Kind::String {
            self.count = (count * PIECE_BYTES / size.max(1)).clamp(1, MAX_ELEMENTS.min(4 * count));
        }
        Ok(Some(Piece { request, rows }))
    }

    /// The expiry of each field of a hash, or a negative number. Empty for other values.
    fn field_expiries(&self, side: &mut Side, rows: &[Row]) -> Result<Vec<Vec<u8>>> {
        if self.kind != Kind::Hash || rows.is_empty() {
            return Ok(Vec::new());
        }
        let count = rows.len().to_string();
        let words = command(
            &[b"HPEXPIRETIME", &self.key.name, b"FIELDS", count.as_bytes()],
            rows.iter().map(|row| &row[0]),
        );
        match side.ask(self.key, &words)? {
            // The server has no such expiries.
            Value::Error(why) if why.starts_with(b"ERR") => Ok(vec![b"-1".to_vec(); rows.len()]),
            reply => strings(reply),
        }
    }

    /// Builds the value on the target, where the key must be missing. It gets no expiry.
    pub(crate) fn copy(mut self, source: &mut Side, target: &mut Side) -> Result<()> {
        let key = self.key;
        if let Some(head) = &self.stream {
            head.create(target, key)?;
        }
        while let Some(Piece { rows, .. }) = self.next(source)? {
            target.settle()?;
            for rows in rows.chunks(if self.kind == Kind::Stream {
                1
            } else {
                MAX_ELEMENTS
            }) {
                target.write(
                    key,
                    &command(&[self.kind.add_command(), &key.name], rows.iter().flatten()),
                )?;
            }
            for (at, row) in self.field_expiries(source, &rows)?.iter().zip(&rows) {
                match &at[..] {
                    b"-1" => {}
                    b"-2" => target.write(key, &[b"HDEL", &key.name, &row[0]])?,
                    _ => target.write(
                        key,
                        &[b"HPEXPIREAT", &key.name, at, b"FIELDS", b"1", &row[0]],
                    )?,
                }
            }
            target.flush()?;
        }
        if self.kind == Kind::Array {
            let cursor = array_cursor(source, key)?.to_string();
            target.write(key, &[b"ARSEEK", &key.name, cursor.as_bytes()])?;
        }
        self.stream.map_or(Ok(()), |head| head.finish(target, key))
    }

    /// True if the target has a value of this kind and length, with the same counters, groups or cursor.
    pub(crate) fn has_equal_outline(&self, source: &mut Side, target: &mut Side) -> Result<bool> {
        let length = [self.kind.length_command(), &self.key.name];
        Ok(Pieces::open(target, self.key)?
            .is_some_and(|other| other.kind == self.kind && other.stream == self.stream)
            && source.ask(self.key, &length)? == target.ask(self.key, &length)?
            && (self.kind != Kind::Array
                || array_cursor(source, self.key)? == array_cursor(target, self.key)?))
    }

    /// True if the target has the same value.
    pub(crate) fn equals(mut self, source: &mut Side, target: &mut Side) -> Result<bool> {
        let key = self.key;
        let mut is_equal = self.has_equal_outline(source, target)?;
        while is_equal && let Some(Piece { request, rows }) = self.next(source)? {
            let names = rows.iter().map(|row| &row[0]);
            // Each server has its own order of members and fields.
            is_equal = match self.kind {
                _ if rows.is_empty() => true,
                Kind::Set => {
                    elements(target.ask(key, &command(&[b"SMISMEMBER", &key.name], names))?)?
                        .iter()
                        .all(|found| *found == Value::Integer(1))
                }
                Kind::Hash => {
                    let values =
                        elements(target.ask(key, &command(&[b"HMGET", &key.name], names))?)?;
                    values
                        .iter()
                        .map(Value::text)
                        .eq(rows.iter().map(|row| Some(&row[1][..])))
                        && self.field_expiries(source, &rows)?
                            == self.field_expiries(target, &rows)?
                }
                _ => self.kind.rows(target.ask(key, &command(&[], &request))?)? == rows,
            };
        }
        Ok(is_equal)
    }
}
