//! Copies the search indexes and function libraries of another primary.
//! [`cluster::definitions`] says when.

use super::core_state::{node, tell_bus};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::own_units::own_command;
use crate::core::process::Process;
use bus::definitions::read_definitions;
use bus::exchange::ToBus;
use cluster::definitions::{Fetch, Summary, Version};
use cluster::nodes::NodeId;
use config::Settings;
use engine::command::args::OwnedArgs;
use engine::order::ShardId;
use engine::resp::elements::integer;
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::user_data::UserData;
use lua::Library;
use std::io;
use std::sync::Arc;
use storage::functions::read_library;

/// State of a core. Only core 0 reports and catches up.
#[derive(Default)]
pub(super) struct CoreDefinitions {
    /// The last summary that the bus thread was told.
    reported: Option<Summary>,
    /// True while a fetch that the bus thread has asked for runs.
    is_catching_up: bool,
    /// The last failure, which is not logged again until a fetch has succeeded.
    failure: Option<String>,
}

/// The definitions of the other node in which it differs from this one.
#[derive(Default)]
struct Fetched {
    /// The dump of its search indexes.
    indexes: Option<Vec<Vec<u8>>>,
    libraries: Vec<Arc<Library>>,
}

fn own_version(context: &CoreContext) -> Version {
    context.engine.shard_ref().catalog().version()
}

/// True if the server may write by itself now: it is a primary whose data counts, and writes are not paused.
fn may_write(context: &CoreContext) -> bool {
    !context.engine.shard_ref().keeps_expired(context.now)
        && !context.process.storage.loading.is_under_way()
        && crate::replication::lifecycle::may_write_unasked(context)
}

/// Tells the bus thread of a change of this node's definitions.
pub(super) fn report(core: &mut ServerCore) {
    let context = &core.context;
    let Some(cluster) = core.cluster.as_mut().filter(|_| context.me() == ShardId(0)) else {
        return;
    };
    if cluster.is_starting || context.process.storage.loading.is_under_way() {
        return;
    }
    let (libraries, _) = context.process.scripting.libraries.size();
    let summary = Summary {
        version: own_version(context),
        has_libraries: libraries > 0,
    };
    if cluster.definitions.reported.replace(summary) != Some(summary) {
        tell_bus(context, ToBus::Definitions(summary));
    }
}

/// Carries out [`cluster::machine::Action::Fetch`]. The bus thread repeats it until it has had its effect.
pub(super) fn catch_up(core: &mut ServerCore, request: Fetch) {
    let state = &mut node(&mut core.cluster).definitions;
    if !std::mem::replace(&mut state.is_catching_up, true) {
        fetch(core, request, |core| {
            node(&mut core.cluster).definitions.is_catching_up = false;
        });
    }
}

/// Copies the definitions of another node, and then calls `then`. A failure is logged.
pub(super) fn fetch(
    core: &mut ServerCore,
    request: Fetch,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let (own, settings) = (own_version(&core.context), core.context.settings.clone());
    let source = request.from.id;
    let work = move |process: &Process| read(process, &settings, &request, own);
    let take = move |core: &mut ServerCore, result: io::Result<io::Result<Fetched>>| {
        let state = &mut node(&mut core.cluster).definitions;
        let fetched = match result.flatten() {
            Ok(fetched) => {
                state.failure = None;
                fetched
            }
            Err(error) => {
                let line = format!(
                    "Can't copy the search indexes and functions of node {source}: {error}"
                );
                if state.failure.replace(line.clone()).as_ref() != Some(&line) {
                    tracing::warn!(node = %source, "{line}");
                }
                Fetched::default()
            }
        };
        adopt_indexes(core, source, own, fetched.indexes, move |core| {
            add_libraries(core, source, fetched.libraries, then)
        });
    };
    core.context.on_thread(work, take);
}

/// Asks the other node, and compiles the libraries that this one lacks or has in another version. This blocks.
fn read(
    process: &Process,
    settings: &Settings,
    request: &Fetch,
    own: Version,
) -> io::Result<Fetched> {
    let found = read_definitions(&process.tls.certificates, settings, request, own)?;
    let known = process.scripting.libraries.sources();
    let missing = found
        .libraries
        .iter()
        .filter(|source| !known.contains(source));
    let libraries: Result<_, _> = missing.map(|source| read_library(source)).collect();
    Ok(Fetched {
        libraries: libraries.map_err(|error| io::Error::other(error.line().to_owned()))?,
        indexes: found.indexes,
    })
}

/// Replaces the search indexes, unless they have changed since they had the version `own`.
fn adopt_indexes(
    core: &mut ServerCore,
    source: NodeId,
    own: Version,
    dump: Option<Vec<Vec<u8>>>,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let Some(dump) = dump.filter(|_| may_write(&core.context)) else {
        return then(core);
    };
    let own = own.to_string();
    let mut words = vec![own.as_bytes()];
    words.extend(dump.iter().map(Vec::as_slice));
    let command = own_command("_ft.adopt", DbIndex(0), &words);
    core.context
        .run_for(Caller::default(), command, move |core, reply| {
            match integer(&reply) {
                Some(0) => {}
                Some(_) => {
                    tracing::info!(
                        node = %source,
                        "The search indexes have caught up with those of the cluster"
                    )
                }
                None => tracing::warn!(
                    node = %source,
                    "Can't take the search indexes of the cluster: {}",
                    UserData(reply.trim_ascii_end().escape_ascii())
                ),
            }
            then(core);
        });
}

fn add_libraries(
    core: &mut ServerCore,
    source: NodeId,
    libraries: Vec<Arc<Library>>,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    if libraries.is_empty() || !may_write(&core.context) {
        return then(core);
    }
    core.context
        .lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
            let context = &mut core.context;
            for library in libraries {
                let name = UserData(library.name.escape_ascii());
                match context
                    .process
                    .scripting
                    .libraries
                    .add(library.clone(), true)
                {
                    Ok(()) => {
                        let words = [&b"FUNCTION"[..], b"LOAD", b"REPLACE", &library.source];
                        let words = OwnedArgs::from_iter(words);
                        context
                            .engine
                            .log_under(locks, DbIndex(0), &words.as_args());
                        tracing::info!(
                            node = %source,
                            "Copied the function library {name} from the cluster"
                        );
                    }
                    Err(error) => {
                        tracing::warn!(
                            node = %source,
                            "Can't copy the function library {name} from the cluster: {}",
                            error.line()
                        )
                    }
                }
            }
            context.unlock_everything(locks, |_| None, then);
        });
}
