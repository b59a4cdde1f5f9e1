//! The connection to the primary as a client for CLIENT LIST, CLIENT KILL and MONITOR, because Redis counts it among the clients.

use super::apply::STREAM;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::monitor::show_command;
use crate::replication::core_state::CoreReplication;
use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use engine::command::args::Args;
use engine::command::table::table;
use engine::shard::DbIndex;
use peers::links::Ends;
use persistence::aof::commands::{CommandReader, Next};
use replication::replica::LinkState;
use runtime::net::ConnId;

impl CoreReplication {
    /// The primary as a client of this core, while its stream is received.
    pub(crate) fn primary_as_client(&mut self) -> Option<&Connection> {
        let followed = self.followed.as_deref_mut()?;
        let is_followed = followed.link.state() == LinkState::Connected;
        let client = followed.client.as_deref_mut().filter(|_| is_followed)?;
        client.last_command = followed.applying.last;
        Some(client)
    }
}

/// Describes the connection to the primary as a client.
pub(super) fn as_client(context: &CoreContext, ends: Ends) -> Box<Connection> {
    let (peer, local) = (ends.peer, ends.local);
    let (nobody, id) = (ConnId::from_bits(STREAM), context.process.next_client_id());
    let user = context.users.users.default_user().clone();
    let mut client = Connection::new(nobody, context.me(), id, peer, local, context.steady, user);
    client.replication.is_primary = true;
    client.socket.descriptor = ends.descriptor;
    Box::new(client)
}

/// Reports to MONITOR and to an analysis of the status page the commands of a part of the stream, which has whole commands and begins in the database `db`.
#[cold]
pub(super) fn show_stream(
    core: &mut ServerCore,
    primary: &mut Connection,
    db: DbIndex,
    mut stream: &[u8],
) {
    let (mut reader, mut spans) = (CommandReader::default(), Vec::new());
    let listed_db = std::mem::replace(&mut primary.db, db);
    loop {
        // A primary may send empty lines between its commands.
        stream = stream.trim_ascii_start();
        let consumed = match reader.next(stream, &mut spans) {
            Ok(Next::Annotation { consumed }) => consumed,
            Ok(Next::Command { consumed }) => {
                show_recorded(core, primary, &Args::new(stream, &spans));
                consumed
            }
            Ok(Next::Incomplete) | Err(_) => break,
        };
        stream = &stream[consumed..];
    }
    primary.db = listed_db;
}

fn show_recorded(core: &mut ServerCore, primary: &mut Connection, args: &Args<'_>) {
    if args.is(0, "select")
        && let Some(Ok(db)) = args.get(1).map(|word| database_number(word, u32::MAX))
    {
        primary.db = db;
    }
    core.monitoring.sample_replicated(primary, *args);
    // A primary knows nothing of this server's `rename-command`.
    let command = table().resolve(args).ok();
    if let Some(command) = command.or_else(|| table().find_original(args)) {
        show_command(core, primary, command, args);
    }
}
