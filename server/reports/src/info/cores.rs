//! `# Cores`: figures by core, to see whether the load is balanced. Redis does not have this section.

use super::families::{Family, Labels, counter, gauge};
use super::{Report, Text};

const KEYS: Family = gauge(
    "darter_core_keys",
    "Keys in the partition with the core's number.",
);
const CLIENTS: Family = gauge("darter_core_clients", "Connections of the core.");
const COMMANDS: Family = counter("darter_core_commands_total", "Commands of its clients.");
const CPU: Family = counter(
    "darter_core_cpu_seconds_total",
    "Processor time of its thread.",
);

pub(super) fn write(report: &Report, text: &mut Text) {
    for (number, core) in report.cores.iter().enumerate() {
        text.line(
            &format!("core{number}"),
            format_args!(
                "keys={},clients={},commands={},ticks={},cpu_usec={},keys_held_by={}",
                core.keys,
                core.clients,
                core.totals.commands,
                core.totals.ticks,
                core.totals.cpu.total().as_micros(),
                core.holder
            ),
        );
        let labels: Labels = &[("core", &number)];
        text.sample(KEYS, labels, core.keys);
        text.sample(CLIENTS, labels, core.clients);
        text.sample(COMMANDS, labels, core.totals.commands);
        text.sample(CPU, labels, core.totals.cpu.total().as_secs_f64());
    }
}
