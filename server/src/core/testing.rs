//! A context and clients for the unit tests of modules, which need no whole core.

use super::context::CoreContext;
use super::process::Process;
use crate::sessions::Connection;
use config::Settings;
use config::load::Source;
use engine::keyspace::key::HashSeed;
use engine::order::ShardId;
use runtime::net::{ConnId, PeerAddr};
use std::sync::Arc;

/// The shared state of a server with one core.
pub(crate) fn process() -> Arc<Process> {
    crate::commands::register(&data_commands::rows());
    Arc::new(Process::new(
        1,
        HashSeed(1),
        "0".repeat(40),
        Source::Nowhere,
    ))
}

/// The context of the only core of a server with default settings.
pub(crate) fn context() -> CoreContext {
    CoreContext::new(ShardId(0), process(), Arc::new(Settings::default()))
}

/// A client as a command's handler sees it: outside of the registry.
pub(crate) fn client(context: &CoreContext, id: u64) -> Box<Connection> {
    let address = || PeerAddr::Inet(([127, 0, 0, 1], 6379).into());
    let user = context.users.users.default_user().clone();
    let (conn, me, now) = (ConnId::from_bits(id), context.me(), context.steady);
    let client = Connection::new(conn, me, id, address(), address(), now, user);
    Box::new(client)
}

/// Takes the output of the registered client `id`, with spaces for its line ends.
pub(crate) fn take_output(context: &mut CoreContext, id: u64) -> String {
    let client = context.connections.get_mut(ConnId::from_bits(id));
    let bytes = std::mem::take(&mut client.expect("the client is registered").out.tail);
    String::from_utf8_lossy(&bytes).replace("\r\n", " ")
}
