//! Describes a client as a line of `field=value` pairs, with the names and order of Redis 7.2. Later fields follow at the end.

use std::fmt::Write;

use engine::command::error::printed;
use engine::command::table::table;
use engine::resp::reply::Protocol;
use engine::time::SteadyMillis;

use super::caching::redirection;
use crate::pubsub::Kind;
use crate::sessions::socket::Traffic;
use crate::sessions::{Connection, Hold};
use runtime::net::PeerAddr;

/// Formats the line of a client, without a line break. `running` is true for the client whose command this is.
pub(crate) fn describe(client: &Connection, now: SteadyMillis, running: bool) -> Vec<u8> {
    // While a command waits for other cores, its request still counts as unprocessed input.
    let request = if running || client.hold == Hold::Answer {
        client.input.request_len()
    } else {
        0
    };
    let arguments = if running {
        client.options.argument_bytes as usize
    } else {
        client.input.partial_bytes()
    };
    // Redis's reply buffer has between 1 and 16 KiB; the rest of longer replies is in a list.
    let reply_room = client.out.tail.capacity().clamp(1 << 10, 16 << 10);
    let queue = client.transaction.queue();
    let mut line = String::with_capacity(320);
    // Writing to a `String` can't fail.
    let _ = write!(
        line,
        "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} multi={} qbuf={} \
         qbuf-free={} argv-mem={arguments} multi-mem={}",
        client.id,
        client.socket.peer,
        client.socket.local,
        client.socket.descriptor,
        text(&client.options.name),
        now.since(client.socket.since).as_secs(),
        client.idle(now).as_secs(),
        flags(client),
        client.db.0,
        client.pubsub.len(Kind::Channel),
        client.pubsub.len(Kind::Pattern),
        client.pubsub.len(Kind::ShardChannel),
        queue.map_or(-1, |queue| queue.commands.len() as i64),
        request + client.input.unparsed(),
        client
            .input
            .capacity()
            .saturating_sub(client.input.unparsed()),
        queue.map_or(0, |queue| queue.memory()),
    );
    let _ = write!(
        line,
        " rbs={} rbp={} obl={} oll={} omem={} tot-mem={} events={} cmd={} user={} redir={} resp={} lib-name={} \
         lib-ver={}",
        reply_room,
        reply_room,
        client.out.len(),
        usize::from(client.output.unsent() > 0),
        client.output.unsent(),
        client.memory() + request,
        if client.output.unsent() > 0 {
            "rw"
        } else {
            "r"
        },
        client.last_command.map_or_else(
            || "NULL".to_owned(),
            |command| table().full_name(command).to_string()
        ),
        match client.replication.is_primary() {
            true => "(superuser)".into(),
            false => printed(client.login.user().name()),
        },
        redirection(client.tracked.as_deref()),
        if client.protocol == Protocol::Resp3 {
            3
        } else {
            2
        },
        text(&client.options.lib_name),
        text(&client.options.lib_version),
    );
    if crate::identity::reports_redis_8() {
        add_newer_fields(client, &mut line);
    }
    line.into_bytes()
}

fn add_newer_fields(client: &Connection, line: &mut String) {
    let Traffic {
        received,
        sent,
        commands,
    } = client.socket.traffic;
    let watched = client.transaction.watched_keys();
    let capa = if client.options.follows_redirects {
        "r"
    } else {
        ""
    };
    let _ = write!(
        line,
        " watch={watched} capa={capa} io-thread=0 tot-net-in={received} tot-net-out={sent} tot-cmds={commands}"
    );
}

/// Names consist of printable ASCII, so this conversion always succeeds.
fn text(name: &[u8]) -> &str {
    std::str::from_utf8(name).unwrap_or_default()
}

pub(super) fn flags(client: &Connection) -> String {
    let tracked = client.tracked.as_ref();
    let all = [
        (client.is_replica(), 'S'),
        (client.replication.is_primary(), 'M'),
        (client.monitoring.is_on(), 'O'),
        (client.pubsub.is_subscribed(), 'P'),
        (client.transaction.is_open(), 'x'),
        (client.hold.is_for_others(), 'b'),
        (tracked.is_some(), 't'),
        (tracked.is_some_and(|own| own.is_broken()), 'R'),
        (tracked.is_some_and(|own| own.is_broadcast()), 'B'),
        (client.output.closes(), 'c'),
        (matches!(client.socket.peer, PeerAddr::Unix(_)), 'U'),
        (client.cluster.reads_replicas, 'r'),
        (client.options.no_evict, 'e'),
        (client.options.no_touch, 'T'),
    ];
    let flags: String = all
        .into_iter()
        .filter(|(set, _)| *set)
        .map(|(_, letter)| letter)
        .collect();
    if flags.is_empty() {
        "N".to_owned()
    } else {
        flags
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use acl::users::Users;
    use runtime::net::ConnId;

    fn client() -> Connection {
        crate::commands::register();
        let addr = |port| PeerAddr::Inet(([127, 0, 0, 1], port).into());
        let mut client = Connection::new(
            ConnId::from_bits(0),
            engine::order::ShardId(0),
            7,
            addr(5000),
            addr(6379),
            SteadyMillis(10_000),
            Users::new(None).default_user().clone(),
        );
        client.socket.descriptor = 12;
        client.socket.last_active = SteadyMillis(10_600);
        client
    }

    fn shown(client: &Connection) -> String {
        String::from_utf8(describe(client, SteadyMillis(12_500), false)).expect("ASCII")
    }

    #[test]
    fn a_fresh_client_shows_every_field_in_order() {
        let line = shown(&client());
        let names: Vec<&str> = line
            .split(' ')
            .filter_map(|word| word.split('=').next())
            .collect();
        let all = "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs rbp obl \
                   oll omem tot-mem events cmd user redir resp lib-name lib-ver watch capa io-thread tot-net-in tot-net-out tot-cmds";
        assert_eq!(names.join(" "), all);
        assert!(line.starts_with(
            "id=7 addr=127.0.0.1:5000 laddr=127.0.0.1:6379 fd=12 name= age=2 idle=1 flags=N db=0 "
        ));
        assert!(
            line.contains(
                " events=r cmd=NULL user=default redir=-1 resp=2 lib-name= lib-ver= watch=0 "
            ),
            "{line}"
        );
    }

    #[test]
    fn flags_show_the_state_of_the_client() {
        let mut client = client();
        client.begin_queue();
        client.hold = Hold::Pause;
        client.options.no_evict = true;
        client.options.no_touch = true;
        assert!(
            shown(&client).contains(" flags=xbeT "),
            "{}",
            shown(&client)
        );
        assert!(shown(&client).contains(" multi=0 "));
        client.socket.peer = PeerAddr::Unix(std::path::Path::new("/s").into());
        assert!(shown(&client).contains(" addr=/s:0 ") && shown(&client).contains(" flags=xbUeT "));
    }
}
