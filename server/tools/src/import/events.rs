//! Keyspace events. A subscription succeeds even if they are off, and services hide the setting. So a key of each type is
//! written and deleted, to prove that they arrive.

use super::feed::{BEAT, unless_silent};
use crate::live::side::Side;
use crate::live::{Key, Result};
use crate::reach::client::{Client, lost};
use crate::reach::reply::integer;
use data::resp::value::Value;
use runtime::clock::{Instant, unix_now};
use std::time::Duration;

/// A write for each class of events, without its key. The event has the name of the command.
const PROBES: [&str; 8] = [
    "set 1",
    "lpush 1",
    "sadd 1",
    "hset 1 1",
    "zadd 1 1",
    "xadd * 1 1",
    "arset 1 1",
    "json.set $ 1",
];
const PATIENCE: Duration = Duration::from_secs(1);

pub(super) struct Event<'m> {
    pub(super) db: u32,
    pub(super) key: &'m [u8],
    pub(super) name: &'m [u8],
}

/// Reads a message of `__keyspace@DB__:KEY` or `__keyevent@DB__:NAME`.
pub(super) fn parse(message: &[Value]) -> Option<Event<'_>> {
    let [_, _, channel, text] = message else {
        return None;
    };
    let mut halves = channel.text()?.splitn(2, |byte| *byte == b':');
    let (kind, db) = str::from_utf8(halves.next()?)
        .ok()?
        .strip_suffix("__")?
        .split_once('@')?;
    let (db, subject, text) = (db.parse().ok()?, halves.next()?, text.text()?);
    match kind {
        "__keyspace" => Some(Event {
            db,
            key: subject,
            name: text,
        }),
        "__keyevent" => Some(Event {
            db,
            key: text,
            name: subject,
        }),
        _ => None,
    }
}

/// None if the primary does not send the events of all types.
pub(super) fn subscribe(source: &mut Side, node: usize) -> Result<Option<Client>> {
    let mut client = source.open(node)?;
    let is_off = client
        .parameter("notify-keyspace-events")
        .is_ok_and(|classes| !classes.contains(['K', 'E']));
    if is_off
        || !matches!(
            client.ask(&["PSUBSCRIBE", "__key*@*__:*"])?,
            Value::Array(_)
        )
    {
        return Ok(None);
    }
    let mut keys = (0..1 << 20).map(|number| Key {
        db: 0,
        name: format!("darter-import-probe:{}:{number}", unix_now().0).into_bytes(),
    });
    let Some(key) = keys.find(|key| !source.is_cluster() || source.owner(key) == node) else {
        return Ok(None);
    };
    let delete: [&[u8]; 2] = [b"DEL", &key.name];
    // Nothing is written that could not be deleted.
    if source.ask_node(node, &delete)? != Value::Integer(0) {
        return Ok(None);
    }
    let mut expected = vec![&b"del"[..]];
    for probe in PROBES {
        let mut words: Vec<&[u8]> = probe.split(' ').map(str::as_bytes).collect();
        words.insert(1, &key.name);
        source.send_node(node, &words);
        source.send_node(node, &delete);
        // A server without the command has no such keys.
        if !matches!(source.reply()?, Value::Error(why) if why.starts_with(b"ERR unknown")) {
            expected.push(words[0]);
        }
        integer(source.reply()?)?;
    }
    client.set_timeout(BEAT).map_err(lost)?;
    let began = Instant::now();
    while !expected.is_empty() && began.elapsed() < PATIENCE {
        if let Some(Value::Array(message)) = unless_silent(client.reply())?
            && let Some(event) = parse(&message)
        {
            expected.retain(|name| *name != event.name);
        }
    }
    Ok(expected.is_empty().then_some(client))
}
