//! Subcommands that report the state, and the one by which Sentinels vote.

use crate::group::Group;
use data::ordered::ColdSort;
use data::resp::value::Value;
use data::value::string::parse_int;

use super::shown;
use crate::Sentinel;
use crate::address::Address;
use crate::election::HIGHEST_EPOCH;
use crate::event::ClientId;
use crate::hello::is_id;
use crate::report;
use crate::server::Server;

const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

/// MYID
pub(super) fn id(sentinel: &mut Sentinel, _: &[&[u8]], _: ClientId) -> Option<Value> {
    Some(Value::bulk(&sentinel.cx.id))
}

/// MASTERS
pub(super) fn primaries(sentinel: &mut Sentinel, _: &[&[u8]], _: ClientId) -> Option<Value> {
    let groups = sentinel.groups.values();
    let groups = groups.map(|group| report::primary(group, &sentinel.cx));
    Some(Value::Array(groups.collect()))
}

/// MASTER name
pub(super) fn primary(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    about_group(sentinel, words, |group| {
        report::primary(group, &sentinel.cx)
    })
}

/// REPLICAS name
pub(super) fn replicas(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    about_group(sentinel, words, |group| {
        let announced = group.replicas.iter().filter(|replica| replica.is_announced);
        let reports = announced.map(|replica| report::replica(group, replica, &sentinel.cx));
        Value::Array(reports.collect())
    })
}

/// SENTINELS name
pub(super) fn sentinels(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    about_group(sentinel, words, |group| {
        let report = |id: &String| report::sentinel(group, id, &sentinel.peers, &sentinel.cx);
        Value::Array(group.voters.keys().filter_map(report).collect())
    })
}

/// The reply about the group that the first word names, or the error for an unknown name.
fn about_group(
    sentinel: &Sentinel,
    words: &[&[u8]],
    reply: impl FnOnce(&Group) -> Value,
) -> Option<Value> {
    Some(sentinel.group(words[0]).map_or_else(|error| error, reply))
}

/// GET-MASTER-ADDR-BY-NAME name
pub(super) fn address(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    let Ok(group) = sentinel.group(words[0]) else {
        return Some(Value::NullArray);
    };
    let address = group.current_address();
    let host = Value::bulk(sentinel.cx.shown(address));
    let port = Value::bulk(address.port().to_string());
    Some(Value::Array(vec![host, port]))
}

/// CKQUORUM name
pub(super) fn check_quorum(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    about_group(sentinel, words, |group| {
        group
            .check_quorum()
            .map_or_else(Value::error, Value::status)
    })
}

/// PENDING-SCRIPTS
pub(super) fn scripts(sentinel: &mut Sentinel, _: &[&[u8]], _: ClientId) -> Option<Value> {
    Some(sentinel.cx.scripts.report(sentinel.cx.now))
}

/// INFO-CACHE name ..
pub(super) fn info_cache(sentinel: &mut Sentinel, words: &[&[u8]], _: ClientId) -> Option<Value> {
    let mut names: Vec<&[u8]> = words.to_vec();
    names.cold_sort();
    names.dedup();
    let cache = |server: &Server| {
        let age = server
            .info
            .as_ref()
            .map_or(0, |info| sentinel.cx.age(info.at));
        let text = server.info.as_ref().map(|info| Value::bulk(&info.text));
        Value::Array(vec![Value::Integer(age), text.unwrap_or(Value::Null)])
    };
    let groups = names
        .into_iter()
        .filter_map(|name| sentinel.group(name).ok());
    let reports = groups.flat_map(|group| {
        let servers = group.servers().map(cache).collect();
        [Value::bulk(&group.name), Value::Array(servers)]
    });
    Some(Value::Array(reports.collect()))
}

/// IS-MASTER-DOWN-BY-ADDR ip port epoch id
pub(super) fn is_primary_down(
    sentinel: &mut Sentinel,
    words: &[&[u8]],
    client: ClientId,
) -> Option<Value> {
    let (Some(port), Some(epoch)) = (parse_int(words[1]), parse_int(words[2])) else {
        return Some(Value::error(NOT_AN_INTEGER));
    };
    let (host, candidate) = (shown(words[0]), shown(words[3]));
    let address = u16::try_from(port).ok();
    let address = address.and_then(|port| Address::new(&host, port));
    let cx = &mut sentinel.cx;
    let group = address.and_then(|address| {
        let mut groups = sentinel.groups.values_mut();
        groups.find(|group| cx.names.leads_to(&group.primary.address, &address))
    });
    let Some(group) = group else {
        let fields = [Value::Integer(0), Value::bulk("*"), Value::Integer(0)];
        return Some(Value::Array(fields.into()));
    };
    let epoch = u64::try_from(epoch)
        .ok()
        .filter(|epoch| *epoch <= HIGHEST_EPOCH);
    match epoch {
        Some(epoch) if is_id(&candidate) => {
            group.vote(epoch, &candidate, cx);
            group.reply_with_vote(client, cx);
            None
        }
        _ => Some(group.opinion(false, cx)),
    }
}
