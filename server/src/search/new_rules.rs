//! Holds a command that ties keys together by a rule of a time series, until every write that was planned without the rule has its place
//! in the order. Such a write could otherwise fail; see [`engine::order::widening`].
//!
//! That takes questions to all cores. So the rules that wait further back in the client's pipeline are announced together.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use acl::check::may_run;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::ordered::OrderedMap;
use engine::resp::request::{Parsed, RequestLimits, RequestParser};
use engine::series::directory::Registration;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use crate::sessions::gates::{Candidate, Stop};

/// Milliseconds for which an announced relation is kept. A command in MULTI is planned only at its EXEC.
const KEPT_MILLIS: i64 = 10_000;
/// Bytes of a pipeline that are searched for further rules.
const LOOKAHEAD_BYTES: usize = 32 << 10;
/// The search ends after this many pairs of keys, as a single RENAME may add many.
const MAX_PAIRS_AHEAD: usize = 256;

#[derive(Debug)]
struct Announced {
    at: SteadyMillis,
    registrations: Vec<Registration>,
}

#[derive(Clone, Copy, Debug)]
enum Progress {
    Asking,
    KnownToAll,
}

/// The relations that the clients of a core are about to create.
#[derive(Debug, Default)]
pub(super) struct NewRules {
    announced: VecDeque<Announced>,
    /// Pairs that all cores know, and whose commands have not come yet. Invariant: `announced` keeps each in the directory.
    known_ahead: BTreeSet<[Arc<[u8]>; 2]>,
    /// By the ids of the held clients.
    held: OrderedMap<u64, Progress>,
}

impl NewRules {
    /// Ends the announcements that name a key. Those of a temporary name would pile up, and each RENAME would pass them all on.
    fn forget_those_of(&mut self, key: &[u8]) {
        let has_key = |pair: &Registration| pair.keys().iter().any(|name| **name == *key);
        self.announced.retain(|announced| {
            let ends = announced.registrations.iter().any(has_key);
            if ends {
                for pair in &announced.registrations {
                    self.known_ahead.remove(pair.keys());
                }
            }
            !ends
        });
    }

    /// Also forgets clients that have left while they were held.
    pub(super) fn forget_old(&mut self, now: SteadyMillis) {
        while self
            .announced
            .front()
            .is_some_and(|oldest| oldest.at.0 + KEPT_MILLIS < now.0)
        {
            let oldest = self.announced.pop_front();
            for registration in oldest.iter().flat_map(|oldest| &oldest.registrations) {
                self.known_ahead.remove(registration.keys());
            }
        }
        if self.announced.is_empty() {
            *self = NewRules::default();
        }
    }
}

pub(super) fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let client = candidate.connection.id;
    let row = candidate.row();
    let context = &mut candidate.core.context;
    let rules = &mut candidate.core.search.new_rules;
    let relates_many = |context: &CoreContext| {
        context
            .engine
            .relates_many(candidate.command, candidate.args)
    };
    if !candidate.connection.pipeline.is_idle() && relates_many(context) {
        return Err(Stop::Hold(Hold::Earlier));
    }
    match rules.held.remove(&client) {
        Some(Progress::KnownToAll) => return Ok(()),
        Some(Progress::Asking) => {}
        None if context.engine.active().len() == 1 => return Ok(()),
        None => {
            if relates_many(context) {
                rules.forget_those_of(candidate.args.at(1));
            }
            let registrations = context.engine.relate_early(row, candidate.args);
            if registrations.is_empty() {
                return Ok(());
            }
            let is_known = registrations
                .iter()
                .all(|pair| rules.known_ahead.remove(pair.keys()));
            rules.announced.push_back(Announced {
                at: context.steady,
                registrations,
            });
            if is_known {
                return Ok(());
            }
            let conn = candidate.connection.conn;
            context.ask_each(
                |_| (),
                move |core, _| {
                    let later = later_rules(&core.context, conn);
                    if later.is_empty() {
                        return ask_last(core, client, later);
                    }
                    // These have missed the first question.
                    core.context
                        .ask_each(|_| (), move |core, _| ask_last(core, client, later));
                },
            );
        }
    }
    rules.held.insert(client, Progress::Asking);
    Err(Stop::Hold(
        candidate.core.sessions.turns.hold(candidate.connection),
    ))
}

/// Asks all cores once more, and then lets the client go on. This core's own logical time has then passed the earlier writes, too.
fn ask_last(core: &mut ServerCore, client: u64, later: Vec<Registration>) {
    let end = move |core: &mut ServerCore, _| {
        let rules = &mut core.search.new_rules;
        rules
            .known_ahead
            .extend(later.iter().map(|pair| pair.keys().clone()));
        rules.announced.push_back(Announced {
            at: core.context.steady,
            registrations: later,
        });
        rules.held.insert(client, Progress::KnownToAll);
        core.sessions.turns.release(&mut core.context);
    };
    core.context.ask_each(|_| (), end);
}

/// Enters the relations of the commands that wait in a held client's input. A command that never runs only costs locks for a while.
fn later_rules(context: &CoreContext, conn: ConnId) -> Vec<Registration> {
    let mut registrations = Vec::new();
    let Some(connection) = context.connections.get(conn) else {
        return registrations;
    };
    let input = connection.input.buffered();
    let mut input = &input[..input.len().min(LOOKAHEAD_BYTES)];
    let mut spans = Vec::new();
    while !input.is_empty()
        && registrations.len() < MAX_PAIRS_AHEAD
        && let Ok(Parsed::Complete { consumed }) =
            RequestParser::default().parse(input, &RequestLimits::default(), &mut spans)
    {
        let args = Args::new(input, &spans);
        if !args.is_empty()
            && let Ok(command) = table().resolve(&args)
            && table().row(command).flags.contains(Flags::RELATES_KEYS)
            && may_run(connection.login.user(), connection.db, command, &args).is_ok()
        {
            registrations.extend(context.engine.relate_early(table().row(command), &args));
        }
        input = &input[consumed..];
        spans.clear();
    }
    registrations
}
