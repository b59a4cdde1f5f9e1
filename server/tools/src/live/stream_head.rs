//! All of a stream but its entries, as XINFO and XPENDING show it. The groups travel as the payload of an empty stream, since
//! no command can make an entry pending that was trimmed.

use super::side::Side;
use super::{Key, Result};
use crate::reach::reply::{bytes, elements, fixed, integer, number, unexpected, word};
use data::ordered::OrderedMap;
use data::resp::value::Value;
use persistence::rdb::comparison::are_equal;
use persistence::rdb::format::{ValueType, Version};
use persistence::rdb::payload::seal;
use persistence::rdb::writer::Writer;
use runtime::clock::unix_now;

/// An empty stream has no nodes, and its length, three IDs and the count of added entries are 0.
const NO_ENTRIES: [u8; 9] = [0; 9];

#[derive(Clone)]
pub(crate) struct StreamHead {
    counters: Counters,
    /// As in a payload.
    groups: Vec<u8>,
    /// None if the server shows none.
    idempotence: Option<Idempotence>,
}

/// The settings of XCFGSET, and the statistics that belong to them.
#[derive(Clone, Copy)]
struct Idempotence {
    seconds: i64,
    max_tokens: i64,
    added: i64,
    duplicates: i64,
}

impl Idempotence {
    fn of(info: &[Value]) -> Option<Idempotence> {
        Some(Idempotence {
            seconds: number(info, "idmp-duration")?,
            max_tokens: number(info, "idmp-maxsize")?,
            added: number(info, "iids-added").unwrap_or(0),
            duplicates: number(info, "iids-duplicates").unwrap_or(0),
        })
    }
}

#[derive(Clone, PartialEq)]
struct Counters {
    last_id: u128,
    max_deleted: u128,
    added: i64,
}

struct Pending {
    id: u128,
    delivered: i64,
    deliveries: i64,
}

#[derive(Default)]
struct Consumer {
    seen: i64,
    /// -1 if it has never got an entry.
    active: i64,
    pending: Vec<u128>,
}

/// An ID as one number, with the milliseconds in its upper half.
pub(super) fn parse_id(text: &[u8]) -> Result<u128> {
    let parse = || {
        let (time, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
        Some(
            u128::from(time.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?),
        )
    };
    parse().ok_or_else(|| unexpected(&Value::bulk(text)))
}

pub(super) fn id_text(id: u128) -> String {
    format!("{}-{}", id >> 64, id as u64)
}

fn id_in(pairs: &[Value], name: &str) -> Result<u128> {
    word(pairs, name).map_or(Ok(0), |text| parse_id(&text))
}

impl StreamHead {
    /// None if the stream has state of IDMP or XNACK, which these commands don't show, or counters that XSETID refuses.
    pub(super) fn read(side: &mut Side, key: &Key) -> Result<Option<StreamHead>> {
        let info = elements(side.ask(key, &[b"XINFO", b"STREAM", &key.name])?)?;
        if number(&info, "pids-tracked").is_some_and(|producers| producers > 0) {
            return Ok(None);
        }
        let groups = elements(side.ask(key, &[b"XINFO", b"GROUPS", &key.name])?)?;
        let mut encoded = Vec::new();
        let mut writer = Writer::new(&mut encoded, Version::V11, false);
        writer.number(groups.len() as u64);
        for group in groups {
            if !write_group(side, key, &elements(group)?, &mut writer)? {
                return Ok(None);
            }
        }
        let counters = Counters {
            last_id: id_in(&info, "last-generated-id")?,
            max_deleted: id_in(&info, "max-deleted-entry-id")?,
            added: number(&info, "entries-added")
                .or(number(&info, "length"))
                .unwrap_or(0),
        };
        // Redis 7.0 lets XSETID go below a deleted entry.
        if counters.last_id < counters.max_deleted {
            return Ok(None);
        }
        Ok(Some(StreamHead {
            counters,
            groups: encoded,
            idempotence: Idempotence::of(&info),
        }))
    }

    /// The payload of a stream without entries.
    fn payload(&self) -> Vec<u8> {
        let layout = match self.idempotence {
            Some(_) => ValueType::StreamListpacks4,
            None => ValueType::StreamListpacks3,
        };
        let mut payload = vec![layout.code()];
        let mut writer = Writer::new(&mut payload, Version::V11, false);
        writer.raw(&NO_ENTRIES);
        writer.raw(&self.groups);
        if let Some(Idempotence {
            seconds,
            max_tokens,
            added,
            duplicates,
        }) = self.idempotence
        {
            let producer_count = 0;
            for number in [seconds, max_tokens, producer_count, added, duplicates] {
                writer.number(number.cast_unsigned());
            }
        }
        seal(payload, layout.since())
    }

    /// True if a `copy` has the same state.
    pub(crate) fn is_matched_by(&self, copy: &StreamHead) -> bool {
        self.counters == copy.counters && are_equal(&self.payload(), &copy.payload(), unix_now())
    }

    pub(super) fn last_id(&self) -> String {
        id_text(self.counters.last_id)
    }

    /// Creates the stream with its groups.
    pub(super) fn create(&self, target: &mut Side, key: &Key) -> Result<()> {
        target.write(key, &[b"RESTORE", &key.name, b"0", &self.payload()])
    }

    /// Sets the counters, after the last entry.
    pub(super) fn finish(&self, target: &mut Side, key: &Key) -> Result<()> {
        let (added, deleted) = (
            self.counters.added.to_string(),
            id_text(self.counters.max_deleted),
        );
        target.write(
            key,
            &[
                b"XSETID",
                &key.name,
                self.last_id().as_bytes(),
                b"ENTRIESADDED",
                added.as_bytes(),
                b"MAXDELETEDID",
                deleted.as_bytes(),
            ],
        )
    }
}

/// The start of an idle time that the server has just reported.
fn time_before(idle: i64) -> i64 {
    unix_now().0.saturating_sub(idle)
}

/// Reads and encodes one group. Returns false if an entry is pending without a consumer.
fn write_group(
    side: &mut Side,
    key: &Key,
    group: &[Value],
    writer: &mut Writer<'_>,
) -> Result<bool> {
    let name = word(group, "name").unwrap_or_default();
    let mut consumers = OrderedMap::new();
    for consumer in elements(side.ask(key, &[b"XINFO", b"CONSUMERS", &key.name, &name])?)? {
        let pairs = elements(consumer)?;
        let idle = number(&pairs, "idle").unwrap_or(0);
        let inactive = number(&pairs, "inactive").unwrap_or(idle);
        consumers.insert(
            word(&pairs, "name").unwrap_or_default(),
            Consumer {
                seen: time_before(idle),
                active: if inactive < 0 {
                    -1
                } else {
                    time_before(inactive)
                },
                pending: Vec::new(),
            },
        );
    }
    let mut pending = Vec::new();
    let mut next = Some(0);
    let page = side.throttle.batch_questions().to_string();
    while let Some(start) = next.take() {
        for entry in elements(side.ask(
            key,
            &[
                b"XPENDING",
                &key.name,
                &name,
                id_text(start).as_bytes(),
                b"+",
                page.as_bytes(),
            ],
        )?)? {
            let [id, owner, idle, deliveries] = fixed(entry)?;
            let (id, owner) = (parse_id(&bytes(id)?)?, bytes(owner)?);
            if owner.is_empty() {
                return Ok(false);
            }
            consumers.entry(owner).or_default().pending.push(id);
            pending.push(Pending {
                id,
                delivered: time_before(integer(idle)?),
                deliveries: integer(deliveries)?,
            });
            next = id.checked_add(1);
        }
    }
    let delivered = id_in(group, "last-delivered-id")?;
    writer.string(&name);
    writer.number((delivered >> 64) as u64);
    writer.number(delivered as u64);
    writer.number(number(group, "entries-read").unwrap_or(-1).cast_unsigned());
    writer.number(pending.len() as u64);
    for entry in pending {
        writer.raw(&entry.id.to_be_bytes());
        writer.millis(entry.delivered);
        writer.number(entry.deliveries.cast_unsigned());
    }
    writer.number(consumers.len() as u64);
    for (name, consumer) in consumers {
        writer.string(&name);
        writer.millis(consumer.seen);
        writer.millis(consumer.active);
        writer.number(consumer.pending.len() as u64);
        consumer
            .pending
            .iter()
            .for_each(|id| writer.raw(&id.to_be_bytes()));
    }
    Ok(true)
}
