//! CONFIG RESETSTAT: resets the statistics of all cores.

use crate::commands::call::{Call, Done, Handler};
use config::commands::ADMIN;
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

/// CONFIG RESETSTAT
pub(super) const RESETSTAT: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("resetstat", Route::Local),
        &Handler(reset_stat),
        Arity::Exactly(2),
        ADMIN,
        Docs::new("server", "2.0.0", "O(1)", "Resets the statistics of INFO"),
    )
};

fn reset_stat(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Ok(call.on_all_cores(|core| {
        core.context.reset_statistics();
        crate::balance::reset_totals(core);
        crate::monitoring::loads::reset(&mut core.context);
        core.context
            .process
            .http
            .get()
            .inspect(|http| http.reset_incidents());
    }))
}
