//! A modelled core: the steps of its tick, and its rules for visiting and waking other cores. They follow `server/src/driver.rs`.

use std::collections::VecDeque;
use std::mem::take;

use super::cost::{ByCost, Cost};
use super::gathering::Gathering;
use crate::zipf::random;

/// Number of receptions after which a busy core wakes the cores it has sent messages to, as in the driver.
const GATHERED_PER_WAKE: usize = 8;
/// Largest number of commands of two words that a visitor runs, as in `server/src/core/visit.rs`.
const MOST_VISITED: usize = 256;
/// Assumed number of cache lines of a core's state that move to a visitor. As many move back later.
const LINES_PER_VISIT: f64 = 60.0;
/// Assumed number of cache lines that the receiver of a message fetches: the ring's slot and the list of blocks.
const LINES_PER_MESSAGE: f64 = 2.0;
/// Assumed number of cache lines for each command or reply in a message.
const LINES_PER_COMMAND: f64 = 2.0;

/// Commands for another core, or their replies.
pub(super) struct Message {
    from: usize,
    is_answer: bool,
    /// The connection of each command.
    conns: Vec<usize>,
}

/// State of a core. Connection `c` belongs to core `c % cores`.
#[derive(Default)]
pub(super) struct Core {
    id: usize,
    cores: usize,
    /// Connections whose pipelines have arrived since the last tick.
    pub(super) arrived: Vec<usize>,
    /// Messages that have arrived since the last tick.
    pub(super) mail: Vec<Message>,
    /// Messages of the current tick, with their receivers.
    pub(super) outgoing: Vec<(usize, Message)>,
    /// Connections whose replies are complete.
    pub(super) replies: VecDeque<usize>,
    pub(super) gathering: Gathering,
    /// Number of commands on other cores, for each connection of this core.
    missing: Vec<u32>,
    /// Commands of the current tick for each other core.
    blocks: Vec<Vec<usize>>,
    /// Cores that were sent something and have not been woken since.
    unwoken: Vec<usize>,
    since_wake: usize,
    /// True if the current tick has received something.
    is_busy: bool,
    /// Cores that got requests from the last tick, and nothing else since they were woken.
    pub(super) asked: Vec<usize>,
    /// True if a core could not be visited, and no answer has arrived since.
    pub(super) awaits_answer: bool,
}

impl Core {
    /// Core `id` of `cores`, which together have `connections` and `processors`.
    pub(super) fn new(id: usize, cores: usize, connections: usize, processors: usize) -> Self {
        Core {
            id,
            cores,
            missing: vec![0; connections.div_ceil(cores)],
            blocks: vec![Vec::new(); cores],
            gathering: Gathering::new(cores, processors),
            ..Core::default()
        }
    }

    /// True if the core needs another tick before it may sleep.
    pub(super) fn has_work(&self) -> bool {
        !(self.arrived.is_empty() && self.mail.is_empty() && self.unwoken.is_empty())
    }

    /// Handles all messages and pipelines that have arrived, and adds its steps to `steps`.
    pub(super) fn tick(&mut self, now: f64, pipeline: u32, seed: &mut u64, steps: &mut ByCost) {
        let receptions = self.mail.len() + self.arrived.len();
        self.is_busy = receptions > 0;
        self.since_wake += receptions;
        steps[Cost::Tick] += 1.0;
        steps[Cost::Scan] += (self.cores - 1) as f64;
        for message in take(&mut self.mail) {
            self.take_message(message, steps);
        }
        for conn in take(&mut self.arrived) {
            self.gathering.count_reception(conn, now);
            self.take_pipeline(conn, pipeline, seed, steps);
        }
        for (to, block) in self.blocks.iter_mut().enumerate() {
            if !block.is_empty() {
                let message = Message {
                    from: self.id,
                    is_answer: false,
                    conns: take(block),
                };
                self.outgoing.push((to, message));
            }
        }
        // Measurements give only the sum for both sides of a message, so each side gets half.
        steps[Cost::Message] += self.outgoing.len() as f64 / 2.0;
        // Answers precede requests.
        for (to, message) in &self.outgoing {
            if !self.unwoken.contains(to) {
                self.unwoken.push(*to);
                self.asked.extend((!message.is_answer).then_some(*to));
            }
        }
    }

    /// Runs the waiting requests on another core's thread, adds the steps to `steps`, and returns the answers with their
    /// receivers. None if the core has to be woken instead.
    pub(super) fn visit(&mut self, steps: &mut ByCost) -> Option<Vec<(usize, Message)>> {
        let commands: usize = self.mail.iter().map(|message| message.conns.len()).sum();
        if commands > MOST_VISITED || self.mail.iter().any(|message| message.is_answer) {
            return None;
        }
        steps[Cost::Tick] += 1.0;
        steps[Cost::Scan] += (self.cores - 1) as f64;
        steps[Cost::Transfer] += 2.0 * LINES_PER_VISIT + self.cores as f64;
        for message in take(&mut self.mail) {
            self.take_message(message, steps);
        }
        steps[Cost::Message] += self.outgoing.len() as f64 / 2.0;
        Some(take(&mut self.outgoing))
    }

    /// Notes that this core has visited `receiver`, which therefore needs no wake-up.
    pub(super) fn spare_wake(&mut self, receiver: usize) {
        self.unwoken.retain(|unwoken| *unwoken != receiver);
    }

    /// The cores to wake at the end of this tick.
    pub(super) fn take_due_wakes(&mut self) -> Vec<usize> {
        if self.is_busy && self.since_wake < GATHERED_PER_WAKE {
            return Vec::new();
        }
        self.since_wake = 0;
        take(&mut self.unwoken)
    }

    fn take_message(&mut self, message: Message, steps: &mut ByCost) {
        let commands = message.conns.len() as f64;
        steps[Cost::Message] += 0.5;
        steps[Cost::Transfer] += LINES_PER_MESSAGE + LINES_PER_COMMAND * commands;
        if !message.is_answer {
            steps[Cost::Command] += commands;
            let answer = Message {
                from: self.id,
                is_answer: true,
                conns: message.conns,
            };
            self.outgoing.push((message.from, answer));
            return;
        }
        self.awaits_answer = false;
        for conn in message.conns {
            let missing = &mut self.missing[conn / self.cores];
            *missing -= 1;
            if *missing == 0 {
                self.replies.push_back(conn);
            }
        }
    }

    fn take_pipeline(&mut self, conn: usize, pipeline: u32, seed: &mut u64, steps: &mut ByCost) {
        let mut forwarded = 0;
        for _ in 0..pipeline {
            let owner = (random(seed) % self.cores as u64) as usize;
            if owner != self.id {
                self.blocks[owner].push(conn);
                forwarded += 1;
            }
        }
        steps[Cost::Command] += f64::from(pipeline - forwarded);
        steps[Cost::Forward] += f64::from(forwarded);
        self.missing[conn / self.cores] = forwarded;
        if forwarded == 0 {
            self.replies.push_back(conn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a tick of core 0 of 2 in which `pipelines` long pipelines arrive. Returns the cores that it wakes.
    fn tick(core: &mut Core, pipelines: usize) -> Vec<usize> {
        core.arrived.extend((0..pipelines).map(|conn| conn * 2));
        core.tick(0.0, 64, &mut 1, &mut ByCost::default());
        core.take_due_wakes()
    }

    #[test]
    fn the_pipelines_of_a_tick_share_a_message() {
        let mut core = Core::new(0, 2, 16, 2);
        assert_eq!(tick(&mut core, GATHERED_PER_WAKE), [1]);
        assert_eq!(core.outgoing.len(), 1);
        assert!(core.replies.is_empty() && !core.has_work());
    }

    #[test]
    fn a_core_with_few_receptions_wakes_the_receiver_in_its_next_idle_tick() {
        let mut core = Core::new(0, 2, 16, 2);
        assert_eq!(tick(&mut core, 1), []);
        assert!(core.has_work());
        assert_eq!(tick(&mut core, 0), [1]);
    }
}
