//! Holds a command that ties keys together by a rule of a time series, until every write that was planned without the rule has its place
//! in the order. Such a write could otherwise fail; see [`engine::order::widening`].

use std::collections::VecDeque;

use engine::ordered::OrderedMap;
use engine::series::directory::Registration;
use engine::time::SteadyMillis;

use crate::core::ServerCore;
use crate::sessions::gates::{Candidate, Stop};

/// Milliseconds for which an announced relation is kept. A command in MULTI is planned only at its EXEC.
const KEPT_MILLIS: i64 = 10_000;

#[derive(Debug)]
struct Announced {
    at: SteadyMillis,
    _registrations: Vec<Registration>,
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
    /// By the ids of the held clients.
    held: OrderedMap<u64, Progress>,
}

impl NewRules {
    /// Also forgets clients that have left while they were held.
    pub(super) fn forget_old(&mut self, now: SteadyMillis) {
        while self
            .announced
            .front()
            .is_some_and(|oldest| oldest.at.0 + KEPT_MILLIS < now.0)
        {
            self.announced.pop_front();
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
    match rules.held.remove(&client) {
        Some(Progress::KnownToAll) => return Ok(()),
        Some(Progress::Asking) => {}
        None if context.engine.active().len() == 1 => return Ok(()),
        None => {
            let registrations = context.engine.relate_early(row, candidate.args);
            if registrations.is_empty() {
                return Ok(());
            }
            rules.announced.push_back(Announced {
                at: context.steady,
                _registrations: registrations,
            });
            let end = move |core: &mut ServerCore, _| {
                core.search
                    .new_rules
                    .held
                    .insert(client, Progress::KnownToAll);
                core.sessions.turns.release(&mut core.context);
            };
            // After the second question this core's own logical time has passed those writes, too.
            context.ask_each(|_| (), move |core, _| core.context.ask_each(|_| (), end));
        }
    }
    rules.held.insert(client, Progress::Asking);
    Err(Stop::Hold(
        candidate.core.sessions.turns.hold(candidate.connection),
    ))
}
