//! The source's own count of its writes, from `INFO commandstats`. It shows changes that are not announced, and whether the
//! writers have stopped.

use super::Result;
use super::side::Side;
use crate::reach::client::text_of;
use crate::reach::reply::{elements, figure, fixed, printable, strings};
use data::ordered::OrderedMap;
use data::resp::info::{fields, part};
use engine::command::flags::Flags;
use engine::command::table::table;

#[derive(Clone, Default)]
pub(crate) struct Counters {
    /// False if the source hides them.
    pub(crate) are_known: bool,
    commands: OrderedMap<String, Command>,
    pub(crate) evictions: u64,
}

#[derive(Clone, Copy)]
struct Command {
    writes: bool,
    calls: u64,
}

/// True for a write that changes function libraries, search indexes or their dictionaries.
pub(crate) fn changes_definitions(name: &str) -> bool {
    let is_of_keys = ["ft.sug", "ft.add", "ft.safeadd", "ft.del"]
        .iter()
        .any(|start| name.trim_start_matches('_').starts_with(start));
    name.starts_with("function") || name.contains("ft.") && !is_of_keys
}

/// True for a write that drops a search index, perhaps with its documents.
fn drops_index(name: &str) -> bool {
    let is_of_darter = matches!(
        name,
        "_ft.change" | "_ft.purge" | "_ft.expire" | "_ft.adopt"
    );
    is_of_darter || name.contains("ft.drop") || name.contains("ft._drop")
}

/// True for a write that may change keys which it does not name: any one that names none, as FLUSHALL and CLUSTER FLUSHSLOT do, and
/// any one that Darter does not know.
pub(crate) fn changes_any_key(name: &str) -> bool {
    let row = table()
        .by_original_name(name.as_bytes())
        .map(|id| table().row(id));
    // Redis 6 counts the subcommands of XGROUP together.
    let names_keys = row.is_some_and(|row| !row.keys.is_empty()) || name == "xgroup";
    drops_index(name) || !changes_definitions(name) && !names_keys
}

/// True for the writes of modules that send no events. RedisTimeSeries sends none for a target that a late sample changes.
pub(crate) fn has_no_event(name: &str) -> bool {
    ["bf.", "cf.", "cms.", "topk.", "tdigest.", "ts.", "ft.sug"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || matches!(name, "vadd" | "vrem" | "vsetattr")
}

/// Reads a field of the statistics. Failed calls don't count: workers run XGROUP CREATE at each start.
fn successful_calls<'i>((name, value): (&'i str, &str)) -> Option<(&'i str, u64)> {
    let name = name.strip_prefix("cmdstat_")?;
    let count = |name| part(value, name)?.parse::<u64>().ok();
    let (calls, failed) = (count("calls")?, count("failed_calls"));
    Some((name, calls.saturating_sub(failed.unwrap_or(0))))
}

/// A command of which neither Darter nor the server tells anything counts as a write.
fn is_write(side: &mut Side, node: usize, name: &str) -> Result<bool> {
    let row = table()
        .by_original_name(name.as_bytes())
        .map(|id| table().row(id));
    if let Some(row) = row.filter(|row| !row.is_container()) {
        return Ok(row.flags.contains(Flags::WRITE));
    }
    let described = fixed(side.ask_node(node, &[b"COMMAND", b"INFO", name.as_bytes()])?)
        .and_then(|[command]| elements(command));
    let flags = described
        .ok()
        .and_then(|parts| strings(parts.into_iter().nth(2)?).ok());
    Ok(match flags {
        Some(flags) => flags.iter().any(|flag| flag == b"write"),
        None => name == "xgroup" || !row.is_some_and(|row| row.is_container()),
    })
}

/// The number of clients that wait in a write such as BLPOP. If a server hides their commands, all its blocked clients count.
pub(crate) fn blocked_writers(side: &mut Side) -> Result<u64> {
    let mut count: u64 = 0;
    for node in side.nodes() {
        let info = side.info(node, "clients")?.unwrap_or_default();
        let Some(blocked @ 1..) = figure(&info, "blocked_clients") else {
            continue;
        };
        let Ok(clients) = text_of(side.ask_node(node, &[b"CLIENT", b"LIST"])?) else {
            count = count.saturating_add(blocked);
            continue;
        };
        for name in clients.lines().filter_map(blocked_command) {
            count = count.saturating_add(u64::from(is_write(side, node, name)?));
        }
    }
    Ok(count)
}

/// Reads a line of CLIENT LIST. None if the client is not blocked.
fn blocked_command(line: &str) -> Option<&str> {
    let mut fields = line.split(' ');
    let flags = fields.find_map(|field| field.strip_prefix("flags="))?;
    let name = fields.find_map(|field| field.strip_prefix("cmd="))?;
    flags.contains('b').then_some(name)
}

impl Counters {
    /// Reads the present counts. These earlier ones tell which commands write.
    pub(crate) fn read_again(&self, source: &mut Side) -> Result<Counters> {
        let mut now = Counters {
            are_known: true,
            ..Counters::default()
        };
        for node in source.nodes() {
            let info = source
                .info(node, "commandstats")?
                .unwrap_or_default()
                .to_lowercase();
            now.are_known &= info.contains("cmdstat_");
            for (name, calls) in fields(&info).filter_map(successful_calls) {
                let writes = match self.commands.get(name) {
                    Some(known) => known.writes,
                    None => is_write(source, node, name)?,
                };
                let command = now
                    .commands
                    .entry(name.to_owned())
                    .or_insert(Command { writes, calls: 0 });
                command.calls = command.calls.wrapping_add(calls);
            }
            let evicted = source
                .info(node, "stats")?
                .and_then(|info| figure(&info, "evicted_keys"));
            now.evictions = now.evictions.wrapping_add(evicted.unwrap_or(0));
        }
        Ok(now)
    }

    /// The names of the writes that have run since `earlier`.
    pub(crate) fn writes_since(&self, earlier: &Counters) -> Vec<String> {
        let has_run = |name: &String, command: &Command| {
            command.writes && earlier.commands.get(name).map_or(0, |old| old.calls) != command.calls
        };
        self.commands
            .iter()
            .filter(|(name, command)| has_run(name, command))
            .map(|(name, _)| printable(name.as_bytes()))
            .collect()
    }

    fn sum(&self, is_counted: impl Fn(&str) -> bool) -> u64 {
        let writes = self
            .commands
            .iter()
            .filter(|(name, command)| command.writes && is_counted(name));
        writes.fold(0, |sum, (_, command)| sum.wrapping_add(command.calls))
    }

    /// The number of all writes of keys.
    pub(crate) fn key_writes(&self) -> u64 {
        self.sum(|name| !changes_definitions(name))
    }

    /// The number of all writes that may have deleted the documents of an index.
    pub(crate) fn index_drops(&self) -> u64 {
        self.sum(drops_index)
    }

    /// True if CONFIG SET has run since `earlier`. Events may have been off for a while.
    pub(crate) fn was_configured_since(&self, earlier: &Counters) -> bool {
        let calls = |counters: &Counters| {
            counters
                .commands
                .get("config|set")
                .map(|command| command.calls)
        };
        calls(self) != calls(earlier)
    }

    /// True if CONFIG RESETSTAT has run since `earlier`, which hides any write.
    pub(crate) fn were_reset_since(&self, earlier: &Counters) -> bool {
        earlier.commands.iter().any(|(name, old)| {
            self.commands
                .get(name)
                .is_none_or(|new| new.calls < old.calls)
        })
    }
}
