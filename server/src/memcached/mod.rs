//! `memcached-port`: the text, meta and binary commands of memcached, on the keys of database 0.
//!
//! ```text
//!   socket ──> codec ──> MC.READ key line ──> gates, shards, log ──> a bulk string with the reply ──> codec ──> socket
//! ```
//!
//! Between the two ends of its codec, a connection is an ordinary client. So limits, permissions, pauses, the order among cores and
//! held replies need no code here, and other clients pay one test for each read and each send.

pub(crate) mod flush;

use crate::core::ServerCore;
use crate::core::modules::Module;
use engine::resp::outgoing::Outgoing;
use memcached::Codec;
use runtime::net::{ConnId, PeerAddr};
use std::sync::atomic::Ordering::Relaxed;

/// Runs `flush_all`.
pub(crate) const MODULE: Module = Module {
    periodic: flush::flush_if_due,
    before_clients: flush::continue_flushes,
    has_work: flush::has_work,
    is_needed: |core| core.context.process.flushes.load(Relaxed) > 0,
    ..Module::IDLE
};

/// Accepts a new client of `memcached-port`, or refuses it.
pub(crate) fn accept(
    core: &mut ServerCore,
    conn: ConnId,
    peer: PeerAddr,
    local: PeerAddr,
    descriptor: Option<i32>,
) {
    match core.admit_client(conn, peer, local, descriptor) {
        Ok(mut connection) => {
            connection.memcached = Some(Box::new(Codec::new(!connection.login.is_authenticated())));
            core.context.connections.put(connection);
        }
        Err(why) => core
            .context
            .refuse_connection(conn, format!("SERVER_ERROR {why}\r\n")),
    }
}

/// Translates the replies of a client of `memcached-port` just before they are sent. There may be no bytes left.
#[inline(never)]
pub(crate) fn translate_replies(codec: &mut Codec, out: &mut Outgoing) {
    let mut translated = Vec::with_capacity(out.len());
    for full in out.take_full() {
        codec.translate_replies(&full.into_buffer(), &mut translated);
    }
    codec.translate_replies(&out.tail, &mut translated);
    match translated.len() <= out.tail.capacity() {
        true => out.tail.clone_from(&translated),
        false => out.tail = translated,
    }
}
