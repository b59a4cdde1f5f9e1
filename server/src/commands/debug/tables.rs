//! DEBUG HTSTATS: shows how the keys of a database are distributed over the cores.

use crate::commands::call::{Call, Done};
use crate::info::collect::core_metrics;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::resp::reply::ReplyWriter;
use reports::info::section::Detail;
use std::fmt::Write as _;

/// DEBUG HTSTATS dbid
pub(super) fn table_stats(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let databases = call.core.context.settings.general.databases;
    let number = u32::try_from(integer(args.at(2))?)
        .ok()
        .filter(|number| *number < databases);
    let number = number.ok_or(CommandError::new("ERR Out of range database"))? as usize;
    Ok(call.ask_all(
        move |core| core_metrics(core, Detail::Totals).databases.remove(&number).unwrap_or_default(),
        |_, parts, reply| {
            let mut text = String::new();
            for (core, part) in parts.iter().enumerate() {
                let per_key = part.table_bytes as f64 / part.keys.max(1) as f64;
                let _ = writeln!(
                    text,
                    "[Core {core}]\n keys: {}\n keys that expire: {}\n table bytes: {}\n table bytes per key: {per_key:.2}",
                    part.keys, part.expiring, part.table_bytes
                );
            }
            reply.verbatim("txt", text.as_bytes());
            Ok(())
        },
    ))
}
