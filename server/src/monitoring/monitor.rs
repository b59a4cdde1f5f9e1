//! MONITOR: streams the commands of all cores to the clients that asked for it.
//!
//! The core of a client reports its command when the command starts, so the commands of one client appear in the order in which
//! it sent them. The commands of a transaction are reported when EXEC has ended, followed by EXEC itself. Lines for monitoring
//! clients on other cores are sent as messages in the global order.
//!
//! Filters apply on the core of the command, before a line is formatted. So a command that no monitoring client wants costs little.
//!
//! Invariant: a core adds a monitoring client to the shared list before that client gets its `OK`. Each core reads the list's revision
//! at the start of a tick, after the requests of that tick have arrived. A command sent because of that `OK` is therefore
//! always reported. Without monitoring clients, reading the revision is the only cost.

use super::core_state::CoreMonitoring;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::command::args::{Args, OwnedArgs};
use engine::command::table::CommandId;
use engine::order::Stamp;
use engine::shard::DbIndex;
use reports::records::identity::ClientIdentity;
use reports::records::monitor::{self, is_shown};
use reports::records::monitor_filter::MonitorFilter;
use runtime::clock::since_epoch;
use runtime::mesh::{Clock, MonotonicClock};
use std::sync::Arc;
use std::time::Duration;

/// The MONITOR filters, the audit setting and the state of an analysis, which decide the commands that a core reports.
#[derive(Default)]
pub(crate) struct Observers {
    /// The filters of the monitoring clients of all cores.
    pub(crate) filters: Vec<Arc<MonitorFilter>>,
    /// True with `audit-log`.
    pub(crate) audits: bool,
    /// True while the status page analyses the traffic.
    pub(crate) samples_keys: bool,
}

/// A command that a script has called, until the script has ended.
pub(crate) struct ScriptCommand {
    /// None for the remark that further calls are left out.
    pub(crate) command: Option<CommandId>,
    pub(crate) db: DbIndex,
    pub(crate) args: OwnedArgs,
    /// Time of the call since 1970.
    pub(crate) at: Duration,
}

/// A command on its way to the monitoring clients that have selected it.
#[derive(Clone)]
struct Lines {
    /// The filters of these clients.
    selected: Vec<Arc<MonitorFilter>>,
    /// The line in Redis's form; empty if none of them needs it.
    usual: Vec<u8>,
    /// The line for WITHCLIENTS; empty if none of them needs it.
    with_client: Vec<u8>,
}

impl Lines {
    fn new(
        selected: Vec<Arc<MonitorFilter>>,
        usual: impl Fn() -> Vec<u8>,
        with_client: impl Fn() -> Vec<u8>,
    ) -> Self {
        let with_clients = selected.iter().filter(|filter| filter.with_clients).count();
        Lines {
            usual: if with_clients < selected.len() {
                usual()
            } else {
                Vec::new()
            },
            with_client: if with_clients > 0 {
                with_client()
            } else {
                Vec::new()
            },
            selected,
        }
    }

    fn for_client(&self, filter: &Arc<MonitorFilter>) -> Option<&[u8]> {
        let line = if filter.with_clients {
            &self.with_client
        } else {
            &self.usual
        };
        self.selected
            .iter()
            .any(|other| Arc::ptr_eq(other, filter))
            .then_some(line)
    }
}

impl CoreMonitoring {
    /// Ends MONITOR for a connection, if it was active.
    pub(crate) fn end_monitoring(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
    ) {
        if let Some(filter) = connection.monitoring.filter() {
            context
                .process
                .records
                .monitors
                .remove(context.me(), filter);
            connection.monitoring.details().filter = None;
            connection.update_gates();
            self.clients.retain(|conn| *conn != connection.conn);
        }
    }

    /// Makes the next tick update [`Observers`].
    pub(super) fn outdate_observers(&mut self) {
        self.revision = self.revision.wrapping_sub(1);
    }

    #[inline(always)]
    fn select(
        &self,
        context: &mut CoreContext,
        admits: impl Fn(&MonitorFilter) -> bool,
    ) -> Vec<Arc<MonitorFilter>> {
        let mut selected = Vec::new();
        for filter in &self.observers.filters {
            if filter.samples(context.engine.shard().random()) && admits(filter) {
                selected.push(filter.clone());
            }
        }
        selected
    }
}

/// Reports a command of `connection` to the monitoring clients that select it.
#[inline(never)]
pub(crate) fn show_command(
    core: &mut ServerCore,
    connection: &mut Connection,
    command: CommandId,
    args: &Args<'_>,
) {
    let selected = core.monitoring.select(&mut core.context, |filter| {
        filter.admits_client(connection.login.user().name(), connection.options.name())
            && filter.admits_command(command, args)
    });
    if selected.is_empty() || args.is_empty() || !is_shown(command) {
        return;
    }
    let now = since_epoch();
    let line = |from: String| monitor::line(now, connection.db, &from, args);
    let lines = Lines::new(
        selected,
        || line(monitor::address(&connection.socket.peer)),
        || line(connection.identity().to_string()),
    );
    show_lines(core, Some(connection), lines);
}

/// Reports a command that a script of `client` has called. `served` is the connection whose command is running, if any.
pub(crate) fn show_script_command(
    core: &mut ServerCore,
    served: Option<&mut Connection>,
    client: &ClientIdentity,
    call: &ScriptCommand,
) {
    let args = &call.args.as_args();
    let selected = core.monitoring.select(&mut core.context, |filter| {
        filter.admits_client(&client.user, &client.name)
            && call
                .command
                .is_none_or(|command| filter.admits_command(command, args))
    });
    if !selected.is_empty() {
        let line = |from: &str| monitor::line(call.at, call.db, from, args);
        let lines = Lines::new(selected, || line("lua"), || line(&format!("lua {client}")));
        show_lines(core, served, lines);
    }
}

/// Sends lines to the monitoring clients of all cores.
fn show_lines(core: &mut ServerCore, served: Option<&mut Connection>, lines: Lines) {
    let time = MonotonicClock.now();
    let monitors = &core.context.process.records.monitors;
    let elsewhere = monitors.elsewhere(core.context.me());
    show_here(core, served, &lines, time);
    if !elsewhere.is_empty() {
        let task = move |core: &mut ServerCore| show_here(core, None, &lines, time);
        core.context.tell(elsewhere.into_iter(), task);
    }
}

/// Sends lines to the monitoring clients of this core.
fn show_here(
    core: &mut ServerCore,
    mut served: Option<&mut Connection>,
    lines: &Lines,
    time: Stamp,
) {
    let mut pushed = 0;
    for conn in &core.monitoring.clients {
        core.context
            .with_connection(*conn, served.as_deref_mut(), |client| {
                if let Some(line) = client
                    .monitoring
                    .filter()
                    .and_then(|filter| lines.for_client(filter))
                    && client.takes_pushes_of(time)
                {
                    client.push_message(line);
                    pushed += line.len();
                }
            });
    }
    core.note_pushed(pushed);
}

/// Starts MONITOR for a connection.
pub(crate) fn begin_monitoring(
    core: &mut ServerCore,
    connection: &mut Connection,
    filter: Arc<MonitorFilter>,
) {
    connection.monitoring.details().filter = Some(filter.clone());
    connection.update_gates();
    core.monitoring.clients.push(connection.conn);
    core.context
        .process
        .records
        .monitors
        .add(core.context.me(), filter);
    refresh_monitored(core);
}

/// Updates this core's copy of the filters, if they have changed.
#[inline]
pub(crate) fn refresh_monitored(core: &mut ServerCore) {
    if core.context.process.records.monitors.revision() != core.monitoring.revision {
        update_observers(core);
    }
}

#[cold]
pub(super) fn update_observers(core: &mut ServerCore) {
    let monitors = &core.context.process.records.monitors;
    let monitoring = &mut core.monitoring;
    monitoring.revision = monitors.revision();
    monitoring.audits = core.context.settings.security.audit_log;
    monitoring.observers = Arc::new(Observers {
        filters: monitors.filters(),
        audits: monitoring.audits,
        samples_keys: monitoring.samples_keys(),
    });
    monitoring.is_active = !monitoring.observers.filters.is_empty();
    let observers = (monitoring.is_active || monitoring.audits || monitoring.samples_keys())
        .then(|| monitoring.observers.clone());
    core.scripting.pool.borrow_mut().set_observers(observers);
}
