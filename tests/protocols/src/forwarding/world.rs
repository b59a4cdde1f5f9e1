//! The state of a run, and its phases.

use std::fmt;

use cluster::forwarding::{Load, Settings};
use engine::random::Random;
use engine::time::SteadyMillis;

use super::changes::{KEYS, Layout};
use super::clients::Client;
use super::ledger::Ledger;
use super::links::Wire;
use super::server::Server;
use super::{Failure, Fault, Figures, Violation};
use crate::seeds;

/// Number of ticks with new commands and faults.
const BUSY_TICKS: usize = 500;
/// Number of further ticks within which all commands must be answered.
const HEALING_TICKS: usize = 2000;
const CLIENTS: usize = 8;

pub(super) struct World {
    dice: Random,
    is_traced: bool,
    pub(super) now: SteadyMillis,
    pub(super) fault: Fault,
    pub(super) settings: Settings,
    /// `plain-local-reads`.
    pub(super) reads_locally: bool,
    pub(super) layout: Layout,
    /// For each key, the number of its elements.
    pub(super) elements: [u8; KEYS],
    pub(super) servers: Vec<Server>,
    pub(super) wires: Vec<Wire>,
    /// All clients so far, by their ID.
    pub(super) clients: Vec<Client>,
    pub(super) ledger: Ledger,
    pub(super) figures: Figures,
}

impl World {
    pub(super) fn new(seed: u64, fault: Fault) -> World {
        let (mut dice, mut ledger) = (Random::new(seed), Ledger::default());
        (ledger.is_ordered, ledger.is_calm) = (dice.below(4) > 0, dice.below(3) == 0);
        let layout = Layout::new(dice.below(4) > 0, &mut dice);
        let is_patient = ledger.is_calm || dice.below(2) == 0;
        let mut world = World {
            is_traced: seeds::number("SIM_SEED").is_some(),
            now: SteadyMillis(1000),
            fault,
            settings: Settings {
                timeout: if is_patient { 60_000 } else { 700 },
                is_ordered: ledger.is_ordered && fault != Fault::NoOrder,
                disconnects_uncertain: dice.below(5) == 0,
                delays_writes: dice.below(3) == 0,
                ..Settings::default()
            },
            reads_locally: dice.below(2) == 0,
            servers: (0..layout.servers()).map(|_| Server::default()).collect(),
            layout,
            elements: [0; KEYS],
            wires: Vec::new(),
            clients: Vec::new(),
            ledger,
            figures: Figures::default(),
            dice,
        };
        (0..world.servers.len()).for_each(|server| world.learn(server));
        world
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.dice.below(bound as u64) as usize
    }

    pub(super) fn one_in(&mut self, number: usize) -> bool {
        self.below(number) == 0
    }

    /// A time within the next `millis`.
    pub(super) fn soon(&mut self, millis: usize) -> SteadyMillis {
        SteadyMillis(self.now.0 + self.below(millis) as i64)
    }

    /// True now and then if this fault is injected.
    pub(super) fn strikes(&mut self, fault: Fault) -> bool {
        self.fault == fault && self.one_in(50)
    }

    #[allow(clippy::print_stdout, reason = "it explains a single seed")]
    pub(super) fn trace(&self, line: fmt::Arguments<'_>) {
        if self.is_traced {
            println!("{} {line}", self.now.0);
        }
    }

    pub(super) fn run(mut self) -> Result<Figures, Failure> {
        for _ in 0..BUSY_TICKS {
            let clients = self.open_clients();
            if clients.len() < CLIENTS {
                self.connect_client();
            }
            clients.into_iter().for_each(|it| self.act_as_client(it));
            self.change_something();
            self.tick()?;
        }
        self.await_replies()?;
        self.await_emptiness()?;
        Ok(self.figures)
    }

    fn tick(&mut self) -> Result<(), Failure> {
        self.now = self.soon(16);
        self.advance_moves();
        self.carry_bytes();
        for client in self.open_clients() {
            self.serve_client(client);
        }
        (0..self.servers.len()).for_each(|server| self.end_tick(server));
        self.ledger.failure.take().map_or(Ok(()), Err)
    }

    fn await_replies(&mut self) -> Result<(), Failure> {
        for tick in 0.. {
            let Some(command) = self.clients.iter().find_map(Client::first_unanswered) else {
                break;
            };
            if tick == HEALING_TICKS {
                self.ledger.blame(Violation::LostReply, command);
            }
            // A command with a timeout has to end by itself.
            if let Some(key) = self.key_awaited_for_ever(command) {
                self.elements[key] = 1;
            }
            self.tick()?;
        }
        Ok(())
    }

    fn await_emptiness(&mut self) -> Result<(), Failure> {
        for client in self.open_clients() {
            let load = self.load(client);
            if load != Load::default() {
                self.ledger
                    .fail(Violation::Leak, format!("client {client} has {load:?}"));
            }
            self.close_client(client);
        }
        for _ in 0..100 {
            self.now.0 += 5000;
            self.tick()?;
            if self.wires.is_empty() && self.servers.iter().all(|it| it.forwarder.is_empty()) {
                return Ok(());
            }
        }
        let left = self.servers.iter().map(|it| it.forwarder.links_and_bytes());
        Err(Failure {
            violation: Violation::Leak,
            details: format!("clients, or links and bytes: {:?}", Vec::from_iter(left)),
        })
    }
}
