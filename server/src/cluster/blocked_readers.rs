//! Redirection of a blocked XREADGROUP whose stream has been moved.
//!
//! MIGRATE deletes the stream, which ends the wait with NOGROUP. At that error consumers stop, or create the group anew.

use super::core_state::CoreCluster;
use crate::sessions::Connection;
use bus::settings::endpoint_kind;
use cluster::routing::Spread;
use cluster::slots::Slot;
use config::Settings;
use engine::command::error::CommandError;

impl CoreCluster {
    /// The redirection that replaces the reply to a blocked command, if its keys may be on another node now. If they were deleted
    /// instead, that node replies with the same error.
    pub(crate) fn redirect_reader(
        &self,
        client: &Connection,
        reply: &[u8],
        settings: &Settings,
    ) -> Option<CommandError> {
        if !reply.starts_with(b"-NOGROUP ") {
            return None;
        }
        let slot: Slot = Spread::of(client.last_command?, &client.pending.args()).first?;
        let refusal = self.view.other_place(slot)?;
        Some(CommandError::with(refusal.line(
            endpoint_kind(settings),
            client.socket.is_tls,
            client.socket.is_ipv6(),
        )))
    }
}
