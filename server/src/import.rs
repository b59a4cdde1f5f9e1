//! Ends the import mode that `darter import` has set once the tool is gone, however it has ended. In that mode a cache evicts
//! nothing, so it would refuse its clients' writes for ever.
//!
//! The tool is present while a connection with CLIENT IMPORT-SOURCE sends commands. A mode without `import-from` is an operator's,
//! and stays.

use crate::core::ServerCore;
use crate::core::modules::Module;
use crate::sessions::Connection;
use config::Settings;
use config::value::Text;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use std::sync::Arc;
use std::time::Duration;

/// Follows the mark of a tool that is gone. The next tool reads the number after it.
const STOPPED_AT: &str = " stopped-at=";
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// A connection that has been idle for longer does not show that its tool runs.
const MAX_IDLE: Duration = Duration::from_secs(5);
/// Number of searches in a row that may find no running tool. Searches are counted instead of seconds, so that a slow command or a
/// pause of this process does not pass for the tool's silence.
const MAX_SILENT_SEARCHES: u32 = 20;

pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        let now = core.context.steady;
        if core.context.me() == ShardId(0) && now.since(core.import.searched) >= SEARCH_INTERVAL {
            core.import.searched = now;
            search_for_tool(core, Occasion::Period);
        }
    },
    client_closed: |core, client| {
        if client.options.is_import_source() {
            let search = |core: &mut ServerCore| search_for_tool(core, Occasion::Disconnection);
            core.context.tell_one(ShardId(0), search);
        }
    },
    ..Module::IDLE
};

/// Only core 0 uses it.
#[derive(Default)]
pub(crate) struct CoreImport {
    searched: SteadyMillis,
    silent_searches: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Period,
    Disconnection,
}

/// The answer of one core to a search.
struct Sighting {
    /// The shortest idle time among the tool's connections. None without any.
    idle: Option<Duration>,
    /// The core's share of `rdb_changes_since_start`.
    changes: u64,
}

/// The value of `import-from`, if a tool has set the mode.
fn mark_of_tool(settings: &Settings) -> Option<&Text> {
    let memory = &settings.memory;
    let mark = memory.import_from.as_ref().filter(|_| memory.import_mode)?;
    // After that tool has stopped, an operator may set the mode again.
    (!mark.to_string().contains(STOPPED_AT)).then_some(mark)
}

fn look_around(core: &mut ServerCore) -> Sighting {
    let context = &core.context;
    let is_of_tool = |client: &&Connection| client.options.is_import_source();
    let of_tool = context.connections.iter().filter(is_of_tool);
    Sighting {
        idle: of_tool.map(|client| client.idle(context.steady)).min(),
        changes: context.engine.shard_ref().changed_elements(),
    }
}

fn search_for_tool(core: &mut ServerCore, occasion: Occasion) {
    let Some(mark) = mark_of_tool(&core.context.settings).cloned() else {
        core.import.silent_searches = 0;
        return;
    };
    core.context.ask_each(look_around, move |core, sightings| {
        let idle = sightings.iter().filter_map(|sighting| sighting.idle).min();
        if idle.is_some_and(|idle| idle <= MAX_IDLE) {
            core.import.silent_searches = 0;
        } else {
            core.import.silent_searches += 1;
        }
        // A tool sets the mode before it can declare its connections, so their absence alone does not show its end.
        let has_left = occasion == Occasion::Disconnection && idle.is_none();
        let is_gone = has_left || core.import.silent_searches > MAX_SILENT_SEARCHES;
        // Meanwhile the import may have ended, or another tool may have taken over.
        if is_gone && mark_of_tool(&core.context.settings) == Some(&mark) {
            let changes = sightings.iter().map(|sighting| sighting.changes).sum();
            end_mode(core, &mark, changes);
        }
    });
}

/// The mark stays, so that the same command can continue the import. `changes` shows that tool whether clients have written since.
fn end_mode(core: &mut ServerCore, mark: &Text, changes: u64) {
    tracing::warn!("import-mode is turned off, as darter import has stopped before its switch");
    let mut settings = (*core.context.settings).clone();
    settings.memory.import_mode = false;
    settings.memory.import_from = Some(format!("{mark}{STOPPED_AT}{changes}").as_str().into());
    let change = core.reconfigured.next_change(Arc::new(settings));
    core.adopt(&change);
    core.context.tell_all(move |core| core.adopt(&change));
}
