//! HOTKEYS: finds the keys that cost the most time or bytes.

use super::cluster::served_slots;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::monitoring::hot_keys::clocks;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::{container, row};
use engine::command::spec::{Argument, Arity, Command, Docs};
use engine::profile::HotKeys;
use engine::resp::reply::ReplyWriter;
use reports::commands::hot_keys::{HELP, OPTIONS, read_options, write_results};
use reports::records::hot_keys::Search;

pub(super) const HOTKEYS: Command = container(
    Head::server("hotkeys", Route::Local),
    Docs::new(
        "server",
        "8.6.0",
        "Depends on the subcommand",
        "Finds the keys that cost the most time or bytes",
    ),
    &[
        &Command {
            tips: &[
                "nondeterministic_output",
                "request_policy:special",
                "response_policy:special",
            ],
            ..subcommand(
                Head::server("get", Route::Local),
                &Handler(get),
                "Returns the results of the search",
                &[],
            )
        },
        &HELP,
        &subcommand(
            Head::server("reset", Route::Local),
            &Handler(reset),
            "Deletes the results of the search",
            &[],
        ),
        &Command {
            arity: Arity::AtLeast(2),
            ..subcommand(
                Head::server("start", Route::Local),
                &Handler(start),
                "Starts a search for hot keys",
                OPTIONS,
            )
        },
        &subcommand(
            Head::server("stop", Route::Local),
            &Handler(stop),
            "Stops the search and keeps its results",
            &[],
        ),
    ],
);

const fn subcommand(
    head: Head,
    handler: &'static Handler,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Command {
    let docs = Docs::new("server", "8.6.0", "O(1)", summary).arguments(arguments);
    Command {
        tips: &["request_policy:special"],
        ..row(
            head,
            handler,
            Arity::Exactly(2),
            Flags::ADMIN.union(Flags::NOSCRIPT),
            docs,
        )
    }
}

fn start(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let context = &call.core.context;
    let is_cluster = context.settings.cluster.answers_as_cluster();
    let search = Search {
        options: read_options(args, is_cluster.then(|| served_slots(call.core)).as_ref())?,
        began: clocks(context),
        stopped: None,
    };
    replace(
        call,
        Some(search),
        "ERR hotkey tracking session already in progress",
    )
}

fn reset(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    replace(
        call,
        None,
        "ERR hotkey tracking session in progress, stop tracking first",
    )
}

fn replace(call: &mut Call<'_>, search: Option<Search>, refusal: &'static str) -> Done {
    follow(call.core);
    if !call
        .core
        .context
        .process
        .records
        .hot_keys
        .lock()
        .replace(search)
    {
        return Err(CommandError::new(refusal));
    }
    Ok(call.on_all_cores(follow))
}

fn stop(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let context = &call.core.context;
    match context.process.records.hot_keys.lock().running() {
        Some(search) => search.stopped = Some(clocks(context)),
        None => {
            reply.null();
            return Ok(Answered::Now);
        }
    }
    Ok(call.on_all_cores(follow))
}

fn follow(core: &mut ServerCore) {
    core.monitoring.hot_keys.follow(&mut core.context);
}

fn get(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let counts =
        |core: &mut ServerCore| core.monitoring.hot_keys.counts(&mut core.context).cloned();
    Ok(call.ask_all(counts, |core, counts, reply| {
        let counts: Vec<HotKeys> = counts.into_iter().flatten().map(|counts| *counts).collect();
        let search = core.context.process.records.hot_keys.lock().last().cloned();
        match search {
            Some(search) => {
                let (context, served) = (&core.context, served_slots(core));
                write_results(
                    &context.process.instance,
                    &search,
                    clocks(context),
                    &served,
                    &counts,
                    reply,
                );
            }
            None => reply.null(),
        }
        Ok(())
    }))
}
