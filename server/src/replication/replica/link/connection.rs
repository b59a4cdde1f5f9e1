//! The socket of the link to the primary: its opening, the replica's introduction, its events and its end.

use super::{Followed, carry_out, pace_stream, with_followed};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::peers::links::Owner;
use crate::replication::replica::as_client::as_client;
use peers::links::{Ends, PeerEvent, PeerId, Route};
use peers::login::shown;
use replication::members::Hello;
use replication::replica::{Action, Introduction, Known, LONGEST_DIAL, LinkState};
use replication::version::Offer;
use std::time::Duration;
use storage::replication::members::identity::outlasts_stop;
use storage::replication::members::on_replica::{as_member, member_hello};

pub(super) fn connect(core: &mut ServerCore, followed: &mut Followed) {
    followed.applying.forget_rest();
    followed.attempt = core.context.process.replication.next_attempt();
    let primary = &followed.primary;
    let host = String::from_utf8_lossy(primary.host.as_bytes()).into_owned();
    let peer = shown(&followed.primary);
    tracing::info!(%peer, "Connecting to MASTER {peer}");
    tracing::info!(%peer, "MASTER <-> REPLICA sync started");
    let source = core.context.settings.network.bind_source_addr.as_ref();
    let source = source.map(|source| source.to_string().parse());
    let Ok(source) = source.transpose() else {
        let mut actions = Vec::new();
        let why = "bind-source-addr is no address";
        followed.link.failed(core.context.steady, why, &mut actions);
        return carry_out(core, followed, actions);
    };
    let route = Route {
        host,
        port: primary.port,
        source,
        timeout: Duration::from_millis(LONGEST_DIAL.unsigned_abs()),
    };
    followed.peer = Some(
        core.peers
            .connect_to(&mut core.context, Owner::Replica, route),
    );
}

/// Handles an event of the connection to the primary.
pub(crate) fn primary_event(core: &mut ServerCore, peer: PeerId, event: PeerEvent<'_>) {
    let context = &mut core.context;
    let current = &mut core.replication.followed;
    let Some(mut followed) = current.take_if(|followed| followed.peer == Some(peer)) else {
        debug_assert!(current.is_none(), "former connections are ended");
        return core.peers.hang_up(context, peer);
    };
    let mut actions = Vec::new();
    match event {
        PeerEvent::Opened { .. } => followed.link.dialing(context.steady),
        PeerEvent::Connected(ends) => greet_primary(context, &mut followed, ends, &mut actions),
        PeerEvent::Received(bytes) => {
            context.statistics.counts.primary_bytes_received += bytes.len() as u64;
            followed.heard_at = Some(context.steady);
            if let Some(client) = &mut followed.client {
                client.socket.last_active = context.steady;
            }
            if followed.link.state() == LinkState::Connected {
                // The link would only pass a copy on.
                followed.link.noise(context.steady);
                followed.applying.put(bytes);
            } else {
                followed.link.receive(context.steady, bytes, &mut actions);
            }
        }
        PeerEvent::Closed(why) => link_lost(context, &mut followed, &why, &mut actions),
    }
    carry_out(core, &mut followed, actions);
    pace_stream(&mut core.context, &mut followed);
    core.replication.followed = Some(followed);
}

/// Continues or ends the connection with the number `attempt`, which the cluster has checked.
pub(crate) fn take_verdict(core: &mut ServerCore, attempt: u64, verdict: Result<(), String>) {
    with_followed(core, attempt, |core, followed| {
        let (link, mut actions) = (&mut followed.link, Vec::new());
        match verdict {
            Ok(()) => link.approve(core.context.steady, &mut actions),
            Err(why) => {
                let why = format!("The MASTER is not followed: {why}");
                link.part(core.context.steady, &why, &mut actions);
            }
        }
        carry_out(core, followed, actions);
    });
}

/// Starts the handshake with the primary.
fn greet_primary(
    context: &mut CoreContext,
    followed: &mut Followed,
    ends: Ends,
    actions: &mut Vec<Action>,
) {
    followed.conn = Some(ends.conn);
    followed.client = Some(as_client(context, ends));
    followed.is_paused = false;
    followed.sent_fingerprints = None;
    let history = context.process.replication.history().clone();
    // Submitted units count, even before the flush of their tick.
    let (id, offset) = (
        history.id(),
        history.offset() + followed.applying.sent_bytes(),
    );
    let known = followed.is_resumable.then_some(Known { id, offset });
    let member = member_hello(&context.process.replication, &followed.primary, offset);
    followed.spare = member.as_ref().map(|hello| hello.spare).unwrap_or_default();
    (followed.welcome, followed.applying.is_member) = (None, false);
    let mut introduction = own_introduction(context, member);
    introduction.offer = own_offer(context, followed);
    // The source of a fetch is this node's replica, which the cluster would refuse.
    let is_fetching = introduction.offer.is_some_and(|offer| offer.is_fetching);
    if context.process.cluster.is_some() && !is_fetching {
        followed.link.require_approval();
    }
    followed.link.require_description();
    // A partial resync would bring the refused command again.
    let known = known.filter(|_| followed.applying.refusal.is_none());
    followed
        .link
        .connected(context.steady, introduction, known, actions);
}

fn link_lost(
    context: &mut CoreContext,
    followed: &mut Followed,
    why: &str,
    actions: &mut Vec<Action>,
) {
    followed.peer = None;
    if followed.conn.take().is_none() {
        return followed.link.failed(context.steady, why, actions);
    }
    followed.client = None;
    followed.link.closed(context.steady, actions);
}

/// The report on this replica's data. None if it keeps no version.
fn own_offer(context: &CoreContext, followed: &Followed) -> Option<Offer> {
    let (replication, settings) = (&context.process.replication, &context.settings);
    let is_candidate = if settings.cluster.enabled {
        !settings.cluster.replica_no_failover
    } else {
        settings.replication.priority != 0
    };
    let is_fetching = replication.life.lock().cycle().is_fetching();
    Some(Offer {
        version: replication.history().version()?,
        may_be_promoted: is_candidate && followed.has_all_writes(),
        is_fetching,
    })
}

fn own_introduction(context: &CoreContext, member: Option<Hello>) -> Introduction {
    let wanted = &context.settings.replication;
    let bytes = |text: &config::value::Text| text.as_bytes().to_vec();
    Introduction {
        user: wanted.masteruser.as_ref().map(bytes),
        password: wanted.masterauth.as_ref().map(bytes),
        port: match wanted.announce_port {
            0 => context.settings.replication_port(),
            port => port,
        },
        address: wanted.announce_ip.as_ref().map(bytes),
        hands_over: context.process.replication.failover().is_under_way(),
        member,
        offer: None,
        node_id: context.process.replication.following.node_id.lock().clone(),
    }
}

/// The address under which the primary would list this replica as a member. None without a connection.
pub(in crate::replication) fn own_member_name(core: &ServerCore) -> Option<String> {
    let client = core.replication.followed.as_ref()?.client.as_ref()?;
    let Introduction {
        node_id,
        address,
        port,
        ..
    } = own_introduction(&core.context, None);
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    if let Some(id) = node_id {
        return Some(text(id));
    }
    let host = match address {
        Some(announced) => text(announced),
        None => client.socket.local.ip()?.to_string(),
    };
    Some(format!("{host}:{port}"))
}

/// Closes the connection to the primary as if it were lost. Returns false if there was none.
pub(crate) fn kill_link(core: &mut ServerCore) -> bool {
    let followed = core.replication.followed.as_ref();
    let is_connected = followed.is_some_and(|it| it.peer.is_some() && it.conn.is_some());
    if is_connected {
        connect_anew(core);
    }
    is_connected
}

/// Like [`kill_link`], but also ends an attempt to connect.
pub(crate) fn connect_anew(core: &mut ServerCore) {
    let Some(peer) = core.replication.followed.as_ref().and_then(|it| it.peer) else {
        return;
    };
    core.peers.hang_up(&mut core.context, peer);
    primary_event(core, peer, PeerEvent::Closed("killed".to_owned()));
    // The rest may have notices for a membership that has just ended.
    if let Some(followed) = &mut core.replication.followed {
        if followed.is_leaving {
            // The primary won't send these writes again, so they are kept. A former member only ignores the notices among them.
            followed.applying.is_member &=
                as_member(&core.context.process.replication, |_| ()).is_some();
        } else {
            followed.applying.forget_rest();
        }
    }
}

/// Tells the primary of a member that it shuts down cleanly, and so can return as the same member.
pub(crate) fn announce_stop(core: &mut ServerCore) {
    if outlasts_stop(&core.context.process.storage, &core.context.settings) {
        tell_primary(core, b"STOPPING");
    }
}

/// Sends `REPLCONF ACK` with a word in place of the offset, if there is a link. A server that does not know the word ignores it.
pub(in crate::replication) fn tell_primary(core: &mut ServerCore, word: &[u8]) {
    if let Some(followed) = &core.replication.followed
        && followed.link.state() == LinkState::Connected
        && let Some(conn) = followed.conn
    {
        let request = engine::resp::command::request(&[b"REPLCONF", b"ACK", word]);
        core.context.act(Output::Send(conn, request));
    }
}

/// Sends the fingerprints of this replica's settings to a primary that is a Darter, unless it has them.
pub(in crate::replication) fn report_fingerprints(core: &mut ServerCore, line: String) {
    let following = &core.context.process.replication.following;
    if let Some(followed) = &mut core.replication.followed
        && followed.link.state() == LinkState::Connected
        && following.follows_darter()
        && followed.sent_fingerprints.as_ref() != Some(&line)
        && let Some(conn) = followed.conn
    {
        // REPLCONF takes pairs of words.
        let words = [
            b"REPLCONF",
            &b"ACK"[..],
            b"SETTINGS",
            b"FINGERPRINTS",
            line.as_bytes(),
        ];
        core.context
            .act(Output::Send(conn, engine::resp::command::request(&words)));
        followed.sent_fingerprints = Some(line);
    }
}

/// Closes the connection to the primary, if there is one. Later events of that connection are ignored.
pub(in crate::replication::replica) fn disconnect(core: &mut ServerCore, followed: &mut Followed) {
    followed.attempt = core.context.process.replication.next_attempt();
    (followed.conn, followed.client) = (None, None);
    (followed.store, followed.arriving) = (None, None);
    followed.applying.forget_rest();
    if let Some(peer) = followed.peer.take() {
        core.peers.hang_up(&mut core.context, peer);
    }
}
