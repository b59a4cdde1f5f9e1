//! The source's own count of its writes, from `INFO commandstats`. It shows changes that are not announced, and whether the
//! writers have stopped.

use crate::live::Result;
use crate::live::reply::{counts, elements, field, fixed, printable, strings};
use crate::live::side::Side;
use data::ordered::OrderedMap;
use engine::command::flags::Flags;
use engine::command::table::table;

#[derive(Clone, Default)]
pub(super) struct Counters {
    /// False if the source hides them.
    pub(super) are_known: bool,
    commands: OrderedMap<String, Command>,
    pub(super) evictions: u64,
}

#[derive(Clone, Copy)]
struct Command {
    writes: bool,
    calls: u64,
}

/// True for a command that changes keys which it does not name.
pub(super) fn changes_any_key(name: &str) -> bool {
    matches!(
        name,
        "flushall" | "flushdb" | "swapdb" | "sflush" | "trimslots"
    ) || name.contains("ft.drop")
        || name.contains("ft._drop")
}

/// True for the writes of modules that send no events. RedisTimeSeries sends none for a target that a late sample changes.
pub(super) fn has_no_event(name: &str) -> bool {
    ["bf.", "cf.", "cms.", "topk.", "tdigest.", "ts.", "ft.sug"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || matches!(name, "vadd" | "vrem" | "vsetattr")
}

/// Reads a line of the statistics. Failed calls don't count: workers run XGROUP CREATE at each start.
fn successful_calls(line: &str) -> Option<(&str, u64)> {
    let (name, calls) = counts(line, "cmdstat_").next()?;
    let failed = line
        .split(',')
        .find_map(|part| part.strip_prefix("failed_calls=")?.parse().ok());
    Some((name, calls.saturating_sub(failed.unwrap_or(0))))
}

fn is_write(source: &mut Side, name: &str) -> Result<bool> {
    if let Some(row) = table()
        .by_original_name(name.as_bytes())
        .map(|id| table().row(id))
        .filter(|row| !row.is_container())
    {
        return Ok(row.flags.contains(Flags::WRITE));
    }
    let described = fixed(source.ask_node(0, &[b"COMMAND", b"INFO", name.as_bytes()])?)
        .and_then(|[command]| elements(command));
    let flags = described
        .unwrap_or_default()
        .into_iter()
        .nth(2)
        .and_then(|flags| strings(flags).ok());
    Ok(flags
        .unwrap_or_default()
        .iter()
        .any(|flag| flag == b"write"))
}

impl Counters {
    /// Reads the present counts. These earlier ones tell which commands write.
    pub(super) fn read_again(&self, source: &mut Side) -> Result<Counters> {
        let mut now = Counters {
            are_known: true,
            ..Counters::default()
        };
        for node in source.nodes() {
            let info = source.info(node, "commandstats")?.to_lowercase();
            now.are_known &= info.contains("cmdstat_");
            for (name, calls) in info.lines().filter_map(successful_calls) {
                let writes = match self.commands.get(name) {
                    Some(known) => known.writes,
                    None => is_write(source, name)?,
                };
                let command = now
                    .commands
                    .entry(name.to_owned())
                    .or_insert(Command { writes, calls: 0 });
                command.calls = command.calls.wrapping_add(calls);
            }
            let evicted = field(&source.info(node, "stats")?, "evicted_keys")
                .and_then(|text| text.parse().ok());
            now.evictions = now.evictions.wrapping_add(evicted.unwrap_or(0));
        }
        Ok(now)
    }

    /// The names of the writes that have run since `earlier`.
    pub(super) fn writes_since(&self, earlier: &Counters) -> Vec<String> {
        let has_run = |name: &String, command: &Command| {
            command.writes && earlier.commands.get(name).map_or(0, |old| old.calls) != command.calls
        };
        self.commands
            .iter()
            .filter(|(name, command)| has_run(name, command))
            .map(|(name, _)| printable(name.as_bytes()))
            .collect()
    }

    /// The number of all writes of keys.
    pub(super) fn key_writes(&self) -> u64 {
        let writes = self.commands.iter().filter(|(name, command)| {
            command.writes && !name.starts_with("function") && !name.contains("ft.")
        });
        writes.fold(0, |sum, (_, command)| sum.wrapping_add(command.calls))
    }

    /// True if CONFIG SET has run since `earlier`. Events may have been off for a while.
    pub(super) fn was_configured_since(&self, earlier: &Counters) -> bool {
        let calls = |counters: &Counters| {
            counters
                .commands
                .get("config|set")
                .map(|command| command.calls)
        };
        calls(self) != calls(earlier)
    }

    /// True if CONFIG RESETSTAT has run since `earlier`, which hides any write.
    pub(super) fn were_reset_since(&self, earlier: &Counters) -> bool {
        earlier.commands.iter().any(|(name, old)| {
            self.commands
                .get(name)
                .is_none_or(|new| new.calls < old.calls)
        })
    }
}
