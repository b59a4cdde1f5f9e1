//! The list of modules, and the moments at which a core calls them. Each module has a constant `MODULE` in its `mod.rs`.
//!
//! ```text
//!   messages, input ─> background ─> periodic ─> before_clients ─> ready clients ─> publish ─> after_clients ─> before_flush
//!                                                                    sleep <─ deadline <─ has_work <─ output <─ flush <─┘
//! ```
//!
//! The list is code and no array, as the compiler unrolls only short loops. So a step that a module omits costs nothing.

use super::ServerCore;
use crate::sessions::Connection;
use engine::time::SteadyMillis;
use runtime::clock::Instant;

/// Visits all modules, in the order in which each step calls them.
#[inline(always)]
fn each_module(mut visit: impl FnMut(&Module)) {
    // The last snapshot precedes all others.
    visit(&super::shutdown::MODULE);
    // Save points precede a rewrite, and both precede a full sync: only one snapshot runs at a time.
    visit(&crate::snapshot::MODULE);
    visit(&crate::aof::MODULE);
    visit(&crate::tier::MODULE);
    visit(&crate::sentinel::MODULE);
    // A closed client's wait ends while the other modules still know the client.
    visit(&crate::sessions::MODULE);
    visit(&crate::log::MODULE);
    visit(&crate::replication::MODULE);
    // The cluster acts on the transactions that scripts have let finish.
    visit(&crate::scripting::MODULE);
    visit(&crate::cluster::MODULE);
    // Keyspace notifications precede the invalidations of the same writes.
    visit(&crate::pubsub::MODULE);
    visit(&crate::tracking::MODULE);
    visit(&crate::monitoring::MODULE);
    visit(&crate::http::MODULE);
    visit(&crate::memcached::MODULE);
    visit(&crate::migration::MODULE);
    visit(&crate::import::MODULE);
    visit(&crate::search::MODULE);
    visit(&crate::tasks::MODULE);
    visit(&crate::forwarding::MODULE);
    visit(&crate::compression::MODULE);
    visit(&super::residency::MODULE);
    visit(&crate::peers::MODULE);
    visit(&crate::tls::MODULE);
    visit(&crate::balance::MODULE);
}

type Step = fn(&mut ServerCore);
type Deadline<T> = fn(&ServerCore) -> Option<T>;

/// The steps, deadlines and clean-up of a module.
pub(crate) struct Module {
    /// Runs once, when the core is created.
    pub(crate) start: Step,
    /// A time slice of long work, in each tick, also on a parked core. DEBUG PAUSE-CRON suspends it.
    pub(crate) background: Step,
    /// Runs ten times a second, but not on a parked core. DEBUG PAUSE-CRON suspends it.
    pub(crate) periodic: Step,
    /// Runs in each tick. Clients that it releases are served in the same tick.
    pub(crate) before_clients: Step,
    /// Reports the shard's changes to clients. It also runs after a loan, on another thread.
    pub(crate) publish: Step,
    /// Runs in each tick, after the released clients were served.
    pub(crate) after_clients: Step,
    /// Runs in each tick, after its writes have entered the log.
    pub(crate) before_flush: Step,
    /// True if the next tick has to follow at once.
    pub(crate) has_work: fn(&ServerCore) -> bool,
    /// Latest time for the next tick.
    pub(crate) deadline: Deadline<SteadyMillis>,
    /// The same, if a millisecond is too coarse.
    pub(crate) short_deadline: Deadline<Instant>,
    /// Removes all that refers to a client whose connection has ended.
    pub(crate) client_closed: fn(&mut ServerCore, &mut Connection),
    /// True if the core must not be parked, although it has no clients.
    pub(crate) is_needed: fn(&ServerCore) -> bool,
    /// Copies from core 0 the state that all cores share by messages, of which a parked core gets none.
    pub(crate) activate: fn(&mut ServerCore, &ServerCore),
    /// Leaves to core 0 the figures that a parked core will not be asked for.
    pub(crate) park: fn(&mut ServerCore, &mut ServerCore),
    /// Runs on every core after partitions may have moved.
    pub(crate) reassigned: Step,
}

impl Module {
    /// Does nothing. A module takes the steps that it does not need from here.
    pub(crate) const IDLE: Module = Module {
        start: |_| (),
        background: |_| (),
        periodic: |_| (),
        before_clients: |_| (),
        publish: |_| (),
        after_clients: |_| (),
        before_flush: |_| (),
        has_work: |_| false,
        deadline: |_| None,
        short_deadline: |_| None,
        client_closed: |_, _| (),
        is_needed: |_| false,
        activate: |_, _| (),
        park: |_, _| (),
        reassigned: |_| (),
    };
}

/// Runs one step of all modules.
#[inline(always)]
pub(crate) fn run(core: &mut ServerCore, step: impl Fn(&Module) -> Step) {
    each_module(
        #[inline(always)]
        |module| step(module)(core),
    );
}

/// True if a module needs another tick at once.
#[inline]
pub(super) fn has_work(core: &ServerCore) -> bool {
    let mut has_work = false;
    each_module(
        #[inline(always)]
        |module| has_work = has_work || (module.has_work)(core),
    );
    has_work
}

/// The first deadline of all modules.
#[inline(always)]
pub(super) fn earliest<T: Ord>(
    core: &ServerCore,
    deadline: impl Fn(&Module) -> Deadline<T>,
) -> Option<T> {
    let mut first = None;
    each_module(
        #[inline(always)]
        |module| {
            if let Some(next) = deadline(module)(core) {
                first = earlier(first.take(), Some(next));
            }
        },
    );
    first
}

/// The first of two deadlines, of which either may be absent.
#[inline]
pub(crate) fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}

/// Lets all modules forget a client.
pub(crate) fn client_closed(core: &mut ServerCore, client: &mut Connection) {
    each_module(|module| (module.client_closed)(core, client));
}

pub(super) fn is_needed(core: &ServerCore) -> bool {
    let mut is_needed = false;
    each_module(|module| is_needed = is_needed || (module.is_needed)(core));
    is_needed
}

pub(super) fn activate(core: &mut ServerCore, first: &ServerCore) {
    each_module(|module| (module.activate)(core, first));
}

pub(super) fn park(core: &mut ServerCore, first: &mut ServerCore) {
    each_module(|module| (module.park)(core, first));
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    /// Path below `src` and text of each file of this crate.
    fn sources() -> Vec<(String, String)> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let pattern = glob::Pattern::escape(&root.to_string_lossy()) + "/**/*.rs";
        let paths = glob::glob(&pattern).expect("the pattern is valid");
        let source = |path: glob::GlobResult| {
            let path = path.expect("the folder can be read");
            let text = std::fs::read_to_string(&path).expect("the file can be read");
            let name = path.strip_prefix(&root).expect("it is below the root");
            (name.display().to_string(), text)
        };
        paths.map(source).collect()
    }

    #[test]
    fn only_core_and_sessions_add_methods_to_a_core() {
        let extends_core = |line: &str| {
            let line = line.trim().trim_end_matches(['{', '}', ' ']);
            // The trait of a crate below, through which that reads a context, is no method of ours.
            line.starts_with("impl")
                && !line.contains(" for ")
                && (line.ends_with("ServerCore") || line.ends_with("CoreContext"))
        };
        let mut files = sources();
        files.retain(|(_, text)| text.lines().any(extends_core));
        assert!(files.iter().any(|(name, _)| name == "core/mod.rs"));
        for (name, _) in files {
            let is_allowed = name.starts_with("core/") || name.starts_with("sessions/");
            assert!(
                is_allowed,
                "{name}: write a method of the module's state, or a function"
            );
        }
    }
}
