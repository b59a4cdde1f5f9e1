//! Publishes the side effects of this core's scripts: in the statistics, to monitoring clients, and in the ACL log.

use engine::order::ShardId;

use crate::core::ServerCore;
use crate::scripting::traces::DeniedTo;
use crate::sessions::Connection;
use runtime::net::ConnId;

impl ServerCore {
    /// Publishes the side effects of scripts that have ended. `served` is the connection whose command is running, if any.
    pub(crate) fn publish_script_traces(&mut self, mut served: Option<&mut Connection>) {
        let mut pool = self.scripting.pool.borrow_mut();
        for calls in pool.traces().calls.drain(..) {
            self.statistics.called_by_script(&calls);
        }
        if pool.traces().is_empty() {
            return;
        }
        let traces = std::mem::take(pool.traces());
        drop(pool);
        for line in traces.lines {
            self.show_line(served.as_deref_mut(), line);
        }
        for (denied, times) in traces.denied {
            self.record_denial(served.as_deref(), denied, times);
        }
    }

    /// Records an ACL denial. This is done on the core of the script's client, which can describe the client.
    fn record_denial(&mut self, served: Option<&Connection>, denied: DeniedTo, times: u64) {
        let Some(origin) = denied.client else {
            return;
        };
        let conn = ConnId::from_bits(origin.connection);
        if ShardId(origin.core) != self.me() {
            let task = move |core: &mut ServerCore| core.record_denial(None, denied.clone(), times);
            let home = std::iter::once(ShardId(origin.core));
            return self.tell(home, task);
        }
        match served.filter(|served| served.conn == conn) {
            Some(served) => self.note_denied(served, denied.what, times),
            None => {
                if let Some(connection) = self.connections.take(conn) {
                    self.note_denied(&connection, denied.what, times);
                    self.connections.put(connection);
                }
            }
        }
    }
}
