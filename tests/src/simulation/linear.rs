//! Checks linearizability: searches for a sequential order of all operations that agrees with each client's order and with real
//! time, and in which the model gives the observed replies (Wing and Gong 1993, remembering failed states).
//!
//! The operations of a client are already ordered. So a state of the search consists of the number of completed operations of
//! each client, and the contents of the model.
//!
//! An eviction is a deletion at any time before its core was seen to evict the key, and after that core's previous eviction.
//! The key must exist then. There are no other conditions, as no client requests evictions.
//!
//! A blocking command has two events: its arrival, and being served. Conditions for the second one:
//! - A client that waits for a single key is served as soon as the key exists, in order of arrival.
//! - A client that waits for several keys is also served as soon as one exists, but may leave a key to clients queued after it,
//!   because another key may serve it meanwhile.
//! - LOOK never delays other clients.
//! - SHIFT to a key on another shard is served at once, too, if the command that changed the key had the locks for it.
//! - Any other SHIFT is served then or later while the key exists, and delays the clients after it until then. This applies if
//!   both keys share a shard, if an earlier client left the key, and if the wake-up was caused by serving another client, by a
//!   client that stopped waiting, or by an operation that held all locks.

use std::collections::HashSet;

use super::Failure;
use super::command::{Command, KEYS, KeyNumber, Operation};
use super::eviction::Eviction;
use super::history::{Event, History, Moment};
use super::model::{CLIENTS, Model};
use super::world::MOST_CORES;

/// Number of completed operations of each client, then of evictions of each core.
type Done = [u8; CLIENTS + MOST_CORES];

/// A changed key, for which clients may be served.
#[derive(Clone, Copy)]
struct Chance {
    key: KeyNumber,
    /// Place in the queue from which clients have not been considered yet.
    from: usize,
    /// True if the command that changed the key held the locks of all operations that wait for it, and no client was skipped.
    is_linked: bool,
}

struct Search<'h> {
    history: &'h History,
    /// States from which no valid order exists.
    dead: HashSet<(Done, Model)>,
    reply: Vec<u8>,
}

/// Returns the number of states searched.
///
/// # Errors
/// There is no valid order.
pub(super) fn search(history: &History) -> Result<usize, Failure> {
    let mut search = Search {
        history,
        dead: HashSet::new(),
        reply: Vec::new(),
    };
    if search.finds_end([0; CLIENTS + MOST_CORES], &Model::default()) {
        Ok(search.dead.len() + history.len())
    } else {
        Err(Failure::NotSerializable(history.to_string()))
    }
}

/// True if a blocked client was not served, or if that is unknown.
fn may_leave(event: &Event) -> bool {
    match event.reply.as_deref() {
        None => true,
        Some(reply) => reply == b"*-1\r\n" || reply.starts_with(b"-UNBLOCKED"),
    }
}

fn admits(event: &Event, reply: &[u8]) -> bool {
    event.reply.as_deref().is_none_or(|seen| seen == reply)
}

impl<'h> Search<'h> {
    fn next(&self, client: usize, done: &Done) -> Option<&'h Event> {
        self.history.clients[client].get(usize::from(done[client]))
    }

    fn next_eviction(&self, core: usize, done: &Done) -> Option<&'h Eviction> {
        self.history
            .evictions
            .get(core)?
            .get(usize::from(done[CLIENTS + core]))
    }

    fn finds_end(&mut self, done: Done, model: &Model) -> bool {
        let clients = self.history.clients.len();
        let known = (0..clients).filter_map(|client| {
            let event = self.next(client, &done)?;
            let arrived = event.arrived.filter(|_| !model.waits(client));
            Some(arrived.unwrap_or(event.answered))
        });
        let evicted = (0..MOST_CORES).filter_map(|core| self.next_eviction(core, &done));
        let known = known.chain(evicted.map(|eviction| eviction.happened));
        let first_answer = known.min().unwrap_or(Moment::MAX);
        // Operations without a reply need not have run.
        if first_answer == Moment::MAX && model.values() == self.history.values {
            return true;
        }
        if self.dead.contains(&(done, *model)) {
            return false;
        }
        for client in 0..clients {
            let Some(event) = self.next(client, &done) else {
                continue;
            };
            let found = if model.waits(client) {
                self.goes_on(client, event, done, model)
            } else {
                // An operation sent after another one was answered, or was seen waiting, comes after it.
                event.asked <= first_answer && self.begins(client, event, done, model)
            };
            if found {
                return true;
            }
        }
        if (0..MOST_CORES).any(|core| self.evicts(core, done, model)) {
            return true;
        }
        self.dead.insert((done, *model));
        false
    }

    /// Tries the next eviction of a core.
    fn evicts(&mut self, core: usize, done: Done, model: &Model) -> bool {
        let (mut next, mut after) = (done, *model);
        next[CLIENTS + core] += 1;
        let eviction = self.next_eviction(core, &done);
        eviction.is_some_and(|eviction| after.evict(eviction.key)) && self.settles(next, &after)
    }

    /// Tries the next operation of a client that is not blocked.
    fn begins(&mut self, client: usize, event: &Event, done: Done, model: &Model) -> bool {
        let mut after = *model;
        self.reply.clear();
        let mut next = done;
        next[client] += 1;
        let Operation::Run(command @ (Command::Take(_) | Command::Look(_) | Command::Shift(..))) =
            &event.operation
        else {
            after.apply(client, &event.operation, &mut self.reply);
            return admits(event, &self.reply) && self.settles(next, &after);
        };
        if event.reply.is_none() && self.finds_end(next, model) {
            return true;
        }
        if after.attempt(command, &mut self.reply) {
            return admits(event, &self.reply) && self.settles(next, &after);
        }
        if may_leave(event) && self.finds_end(next, model) {
            return true;
        }
        let is_served = event.reply.is_none() || !may_leave(event);
        let holds_up = matches!(command, Command::Shift(..));
        after.begin_wait(client);
        (is_served || holds_up) && self.finds_end(done, &after)
    }

    /// Tries to serve a blocked client late, or to end its waiting.
    fn goes_on(&mut self, client: usize, event: &Event, done: Done, model: &Model) -> bool {
        let mut next = done;
        next[client] += 1;
        let Operation::Run(command) = &event.operation else {
            return false;
        };
        if matches!(command, Command::Shift(..)) && model.was_passed(client) {
            let mut after = *model;
            self.reply.clear();
            if after.attempt(command, &mut self.reply) && admits(event, &self.reply) {
                after.end_wait(client);
                after.touch_waited(command);
                after.note_service(model);
                if self.settles(next, &after) {
                    return true;
                }
            }
        }
        let mut after = *model;
        after.end_wait(client);
        after.touch_waited(command);
        may_leave(event) && self.settles(next, &after)
    }

    /// Completes a unit of work: serves the clients that wait for changed keys.
    fn settles(&mut self, done: Done, model: &Model) -> bool {
        if model.touched() == 0 {
            return self.finds_end(done, model);
        }
        (0..KEYS).any(|key| {
            let mut after = *model;
            let moment = after.take_touched(key).map(|is_linked| Chance {
                key,
                from: 0,
                is_linked,
            });
            moment.is_some_and(|chance| self.serves(chance, done, &after))
        })
    }

    /// Serves the queued clients that wait for the key.
    fn serves(&mut self, chance: Chance, done: Done, model: &Model) -> bool {
        let key = chance.key;
        let waiting = (chance.from..CLIENTS).find_map(|place| {
            let client = model.waiting_at(place)?;
            let event = self.next(client, &done)?;
            let Operation::Run(command) = &event.operation else {
                return None;
            };
            let waits_for_it = match command {
                Command::Take(keys) | Command::Look(keys) => keys.contains(&key),
                Command::Shift(source, _) => *source == key,
                _ => false,
            };
            waits_for_it.then_some((place, client, event, command))
        });
        let Some((place, client, event, command)) = waiting else {
            return self.settles(done, model);
        };
        if model.values()[key].is_none() {
            return self.settles(done, model);
        }
        let mut after = *model;
        self.reply.clear();
        let only_this = match command {
            Command::Take(_) => Command::Take(vec![key]),
            Command::Look(_) => Command::Look(vec![key]),
            other => other.clone(),
        };
        after.attempt(&only_this, &mut self.reply);
        after.end_wait(client);
        after.note_service(model);
        let mut next = done;
        next[client] += 1;
        let leaves_key = match command {
            Command::Look(_) => true,
            Command::Shift(source, target) => source == target,
            _ => false,
        };
        let finds_end = match leaves_key {
            _ if !admits(event, &self.reply) => false,
            // The key still exists for the next clients, whose places have moved.
            true => {
                let chance = Chance {
                    from: place,
                    ..chance
                };
                self.serves(chance, next, &after)
            }
            false => self.settles(next, &after),
        };
        finds_end || self.passes_over(chance, (place, client), done, model)
    }

    /// Tries not to serve the client at this place in the queue although the key exists.
    fn passes_over(
        &mut self,
        chance: Chance,
        (place, client): (usize, usize),
        done: Done,
        model: &Model,
    ) -> bool {
        let Some(event) = self.next(client, &done) else {
            return false;
        };
        let mut after = *model;
        after.pass(client);
        match &event.operation {
            Operation::Run(Command::Shift(source, target)) => {
                let cores = self.history.cores;
                let is_sure = chance.is_linked
                    && source % cores != target % cores
                    && !model.was_passed(client)
                    && !may_leave(event);
                !is_sure && self.settles(done, &after)
            }
            Operation::Run(Command::Take(keys) | Command::Look(keys)) => {
                let is_sure = keys.iter().all(|other| *other == chance.key);
                let chance = Chance {
                    from: place + 1,
                    is_linked: false,
                    ..chance
                };
                !(is_sure && event.reply.is_some()) && self.serves(chance, done, model)
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::command::{Command, KEYS, Operation};

    fn event(asked: Moment, answered: Moment, command: Command, reply: &str) -> Event {
        Event {
            operation: Operation::Run(command),
            asked,
            arrived: None,
            answered,
            reply: Some(reply.as_bytes().to_vec()),
        }
    }

    fn history(clients: Vec<Vec<Event>>, first: Option<i64>) -> History {
        let mut values = [None; KEYS];
        values[0] = first;
        History {
            clients,
            evictions: Vec::new(),
            values,
            cores: 1,
        }
    }

    #[test]
    fn overlapping_operations_may_have_any_order() {
        let set = || event(0, 9, Command::Set(0, 1), "+OK\r\n");
        for reply in ["$-1\r\n", "$1\r\n1\r\n"] {
            let get = event(3, 5, Command::Get(0), reply);
            assert!(search(&history(vec![vec![set()], vec![get]], Some(1))).is_ok());
        }
        let get = event(3, 5, Command::Get(0), "$1\r\n2\r\n");
        assert!(search(&history(vec![vec![set()], vec![get]], Some(1))).is_err());
    }

    #[test]
    fn real_time_order_is_required() {
        let set = event(0, 2, Command::Set(0, 1), "+OK\r\n");
        let get = event(3, 5, Command::Get(0), "$-1\r\n");
        assert!(search(&history(vec![vec![set], vec![get]], Some(1))).is_err());
    }

    #[test]
    fn the_order_within_a_connection_is_required() {
        let sets = vec![
            event(0, 9, Command::Set(0, 1), "+OK\r\n"),
            event(0, 9, Command::Set(1, 1), "+OK\r\n"),
        ];
        let gets = vec![
            event(0, 9, Command::Get(1), "$1\r\n1\r\n"),
            event(0, 9, Command::Get(0), "$-1\r\n"),
        ];
        assert!(search(&history(vec![sets, gets], Some(1))).is_err());
    }

    #[test]
    fn the_final_values_must_match() {
        let set = event(0, 2, Command::Set(0, 1), "+OK\r\n");
        assert!(search(&history(vec![vec![set]], None)).is_err());
    }

    #[test]
    fn an_evicted_key_existed_before_and_not_after() {
        let set = || vec![event(0, 2, Command::Set(0, 1), "+OK\r\n")];
        let get = |reply| vec![event(3, 5, Command::Get(0), reply)];
        let evicted = |clients, happened| {
            let mut history = history(clients, None);
            history.evictions = vec![vec![Eviction { key: 0, happened }]];
            search(&history).is_ok()
        };
        assert!(evicted(vec![set(), get("$-1\r\n")], 4));
        assert!(evicted(vec![set(), get("$1\r\n1\r\n")], 4));
        assert!(
            !evicted(vec![set(), get("$1\r\n1\r\n")], 2),
            "the key was evicted before it was written"
        );
        assert!(
            !evicted(vec![get("$-1\r\n")], 4),
            "the evicted key never existed"
        );
    }

    #[test]
    fn clients_that_wait_for_one_key_are_served_in_order() {
        let take = |asked, answered, reply| event(asked, answered, Command::Take(vec![0]), reply);
        let set = |asked, value| event(asked, asked + 1, Command::Set(0, value), "+OK\r\n");
        let (one, two) = (
            "*2\r\n$2\r\nk0\r\n$1\r\n1\r\n",
            "*2\r\n$2\r\nk0\r\n$1\r\n2\r\n",
        );
        let sets = || vec![set(10, 1), set(20, 2)];
        let ok = history(
            vec![vec![take(0, 30, one)], vec![take(5, 30, two)], sets()],
            None,
        );
        assert!(search(&ok).is_ok());
        // The order of arrival is unknown.
        let ok = history(
            vec![vec![take(0, 30, two)], vec![take(5, 30, one)], sets()],
            None,
        );
        assert!(search(&ok).is_ok());
        // When the second client arrived, the first value had not been taken, but was replaced.
        let wrong = history(
            vec![vec![take(0, 30, two)], vec![take(25, 30, one)], sets()],
            None,
        );
        assert!(search(&wrong).is_err());
        let seen = event(12, 13, Command::Get(0), "$1\r\n1\r\n");
        let wrong = history(
            vec![vec![take(0, 30, one)], vec![set(10, 1)], vec![seen]],
            None,
        );
        assert!(
            search(&wrong).is_ok(),
            "the second client may have arrived late"
        );
    }
}
