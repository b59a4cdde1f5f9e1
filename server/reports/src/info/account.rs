//! Explains resident memory by subtraction: the part that neither data nor any known user has taken is **unexplained**. So a user
//! of memory that has no budget still shows.

use super::Report;
use super::budgets::container_minimum;

/// The budgets for the buffers of clients, which the manual's formula counts twice.
const OF_CLIENTS: [&str; 4] = ["input", "replies", "transactions", "subscribers"];

/// Bytes of the formula for the program's code and the allocator's records.
pub const PROGRAM: u64 = 16 << 20;

/// A part of resident memory.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// The field of INFO that shows it, or the name of its budget.
    pub name: &'static str,
    /// Its size.
    pub bytes: u64,
}

/// Resident memory beside the manual's formula. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    /// Resident memory that no file backs.
    pub resident: u64,
    /// The formula, with each budget as far as it is in use.
    pub allowed: u64,
    /// The largest part other than data.
    pub largest: Part,
    /// The largest part of the memory without a budget.
    pub without_budget: Part,
    /// The part of `maxmemory` that data must leave unused, so that memory without a budget fits into the formula. Evictions
    /// don't change it.
    pub displaced: u64,
    pub(super) unexplained: u64,
}

impl Account {
    /// Divides the memory in a report.
    pub fn of(report: &Report) -> Account {
        let (usage, memory) = (&report.usage, &*report.memory);
        let sum = |of_clients: bool| -> u64 {
            let budgets = memory.budgets.iter();
            budgets
                .filter(|budget| OF_CLIENTS.contains(&budget.name) == of_clients)
                .map(|budget| budget.used)
                .sum()
        };
        let (buffers, budgeted) = (sum(true), sum(false) + usage.bus as u64);
        let (clients, resident) = (buffers.max(usage.clients as u64), usage.anonymous as u64);
        let figures = usage.figures;
        let gaps = figures.active.saturating_sub(figures.allocated) as u64;
        let unused = figures.resident.saturating_sub(figures.active) as u64;

        let part = |name, bytes| Part { name, bytes };
        let of_cores = [
            part("used_memory_startup", usage.start as u64),
            part("mem_core_buffers", usage.core_buffers as u64),
            part("mem_databases", report.sum.gauges.database_bytes),
            part("mem_allocator_caches", figures.cached as u64),
        ];
        let rest = resident.saturating_sub(memory.data + clients + budgeted + gaps + unused);
        let unexplained = rest.saturating_sub(of_cores.iter().map(|part| part.bytes).sum());
        let client_state = part("mem_clients_normal", clients.saturating_sub(2 * buffers));
        let others = [
            part("mem_clients_normal", clients),
            part("allocator_frag_bytes", gaps),
            part("allocator_rss_bytes", unused),
        ];
        let budgets = memory
            .budgets
            .iter()
            .map(|budget| part(budget.name, budget.used));
        let larger = |one: Part, other: Part| if other.bytes > one.bytes { other } else { one };
        let without_budget = of_cores
            .into_iter()
            .chain([client_state])
            .fold(part("mem_unexplained", unexplained), larger);

        let limit = report.settings.memory.maxmemory.bytes();
        let slack = container_minimum(&report.settings, report.threads.cores) - limit;
        // Compaction keeps gaps to about an eighth of the data.
        let room = slack.saturating_sub(limit / 8 + PROGRAM);
        Account {
            resident,
            allowed: limit
                .max(memory.data)
                .saturating_add(slack + budgeted + 2 * buffers),
            largest: budgets.chain(others).fold(without_budget, larger),
            without_budget,
            displaced: (rest + client_state.bytes)
                .saturating_sub(room)
                .min(limit / 2),
            unexplained,
        }
    }
}
