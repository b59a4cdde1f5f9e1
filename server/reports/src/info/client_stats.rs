//! `# Clientstats`: the load of each user, client name and host. Empty without `client-stats`, and for users who may not
//! run CLIENT LIST.

use super::families::{Family, Labels, counter};
use super::{Report, Text};
use crate::records::client_stats::GroupedBy;

const COMMANDS: Family = counter("darter_client_commands_total", "Requests of these clients.");
const TIME: Family = counter(
    "darter_client_duration_seconds_total",
    "Time in which their commands ran.",
);
const RECEIVED: Family = counter(
    "darter_client_input_bytes_total",
    "Bytes from these clients.",
);
const SENT: Family = counter(
    "darter_client_output_bytes_total",
    "Bytes to these clients.",
);
const DISCONNECTIONS: Family = counter(
    "darter_client_disconnections_total",
    "Their connections that have ended.",
);

pub(super) fn write(report: &Report, text: &mut Text) {
    let Some(stats) = report.client_stats(text.audience) else {
        return;
    };
    for by in GroupedBy::ALL {
        let word = by.word();
        for (rank, (name, load)) in stats.ranked(by).into_iter().enumerate() {
            let name = percent_encoded(name);
            let micros = report.instance.micros(load.time);
            text.plain_line(
                format_args!("clientstat_{word}{rank}"),
                format_args!(
                    "{word}={name},commands={},usec={micros},net_in={},net_out={},disconnections={}",
                    load.commands, load.received, load.sent, load.disconnections
                ),
            );
            let labels: Labels = &[("by", &word), ("client", &name)];
            text.sample(COMMANDS, labels, load.commands);
            text.sample(TIME, labels, micros as f64 / 1e6);
            text.sample(RECEIVED, labels, load.received);
            text.sample(SENT, labels, load.sent);
            text.sample(DISCONNECTIONS, labels, load.disconnections);
        }
    }
}

/// Keeps a name from looking like further fields or lines.
fn percent_encoded(name: &[u8]) -> String {
    let mut text = String::new();
    for byte in name {
        match byte {
            b',' | b'=' | b'%' | ..b' ' | 0x7f.. => text += &format!("%{byte:02X}"),
            _ => text.push(char::from(*byte)),
        }
    }
    text
}
