//! CLUSTER GETSLOTMIGRATIONS.

use engine::resp::reply::ReplyWriter;

use crate::slots::JobReport;

/// Writes the reply, with the fields of Valkey 9.0.
pub fn jobs(reports: &[JobReport], reply: &mut ReplyWriter<'_>) {
    let text = |reply: &mut ReplyWriter<'_>, name: &str, value: &str| {
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    };
    let number = |reply: &mut ReplyWriter<'_>, name: &str, value: i64| {
        reply.bulk(name.as_bytes());
        reply.integer(value);
    };
    reply.array(reports.len());
    for report in reports {
        reply.map(11);
        text(reply, "name", report.job.name.as_str());
        text(
            reply,
            "operation",
            if report.is_export { "EXPORT" } else { "IMPORT" },
        );
        text(reply, "slot_ranges", &report.job.slots.text(" "));
        text(reply, "target_node", report.job.target.as_str());
        text(reply, "source_node", report.job.source.as_str());
        number(reply, "create_time", report.created.seconds());
        number(reply, "last_update_time", report.updated.seconds());
        number(reply, "last_ack_time", report.acknowledged.seconds());
        text(reply, "state", report.state);
        text(reply, "message", &report.message);
        // There is no child process.
        number(reply, "cow_size", 0);
    }
}
