//! Random events of a simulated run, and their frequencies.

use engine::random::Random;
use engine::time::SteadyMillis;
use replication::ReplicationOffset;

use super::following::Following;
use super::world::{SERVERS, World};

/// Kind of event.
#[derive(Clone, Copy, Debug)]
enum Event {
    Deliver,
    Pump,
    Write,
    Keep,
    Apply,
    Dial,
    Wait,
    Save,
    Cut,
    Freeze,
    Crash,
    Start,
    Promote,
    Follow,
    FailOver,
    HandOver,
    Abort,
    LongTime,
}

/// Frequencies of the events in a run.
#[derive(Debug)]
pub(super) struct Mix {
    weights: Vec<(Event, u64)>,
    sum: u64,
    /// Largest number of milliseconds per step.
    pub(super) pace: u64,
}

impl Mix {
    /// Draws random frequencies. Many runs have only some kinds of disturbances, so that there is time for their consequences.
    pub(super) fn draw(dice: &mut Random) -> Mix {
        let mut often = |choices: [u64; 3]| choices[dice.below(3) as usize];
        let weights = vec![
            (Event::Deliver, often([200, 500, 500])),
            (Event::Pump, 150),
            (Event::Write, often([20, 80, 200])),
            (Event::Keep, often([30, 100, 100])),
            (Event::Apply, often([30, 100, 100])),
            (Event::Dial, 30),
            (Event::Wait, often([0, 10, 10])),
            (Event::Save, often([0, 2, 5])),
            (Event::Cut, often([0, 3, 15])),
            (Event::Freeze, often([0, 0, 3])),
            (Event::Crash, often([0, 0, 3])),
            (Event::Start, 10),
            (Event::Promote, often([0, 0, 3])),
            (Event::Follow, often([0, 2, 6])),
            (Event::FailOver, often([0, 3, 8])),
            (Event::LongTime, often([0, 0, 2])),
            (Event::HandOver, often([0, 5, 20])),
            (Event::Abort, often([0, 0, 2])),
        ];
        let sum = weights.iter().map(|(_, weight)| weight).sum();
        let pace = 1 + often([10, 40, 200]);
        Mix { weights, sum, pace }
    }

    fn event(&self, dice: &mut Random) -> Event {
        let mut at = dice.below(self.sum);
        let hit = self.weights.iter().find(|(_, weight)| {
            let is_hit = at < *weight;
            at = at.saturating_sub(*weight);
            is_hit
        });
        hit.map_or(Event::Deliver, |(event, _)| *event)
    }
}

impl World {
    fn some_server(&mut self) -> usize {
        self.around.dice.below(SERVERS as u64) as usize
    }

    /// The server that this one follows, or itself if it is a primary.
    fn primary_of(&self, number: usize) -> usize {
        let following = self.servers[number].following.as_ref();
        following.map_or(number, |following| following.target)
    }

    /// Runs a random event.
    pub(super) fn step(&mut self) {
        let event = self.mix.event(&mut self.around.dice);
        let number = self.some_server();
        let few = 1 + self.around.dice.below(4) as usize;
        match event {
            Event::Deliver => self.deliver_some(),
            Event::Pump => self.pump_some(),
            Event::Start => self.start_some(number),
            Event::Cut => self.cut_some(),
            Event::LongTime => self.around.now.0 += 3000,
            Event::Follow => self.follow_some(number),
            Event::FailOver => self.fail_over(self.primary_of(number)),
            _ if !self.is_awake(number) => {}
            Event::Write => self.write(number),
            Event::Keep => self.servers[number].keep(few, &mut self.around),
            Event::Apply => self.servers[number].apply(few, &mut self.around),
            Event::Dial => self.dial(number),
            Event::Wait => self.wait(number),
            Event::Save => self.servers[number].save(&mut self.around),
            Event::Freeze => {
                let millis = self.around.dice.below(8000) as i64;
                self.frozen_until[number] = SteadyMillis(self.around.now.0 + millis);
            }
            Event::HandOver => {
                let target = self.some_server();
                let target = self.around.chance(50).then_some(target);
                self.servers[number].begin_failover(target, &mut self.around);
            }
            Event::Abort => self.servers[number].abort_failover(&mut self.around),
            Event::Crash => self.crash(number),
            Event::Promote => {
                self.servers[number].promote(&mut self.around);
            }
        }
    }

    fn deliver_some(&mut self) {
        if let Some(conn) = self.around.network.draw(&mut self.around.dice) {
            let dice = &mut self.around.dice;
            let end = [conn.opener(), conn.opener(), conn.acceptor()][dice.below(3) as usize];
            let most = [8, 100, 1000, 1000][dice.below(4) as usize];
            let most = 1 + dice.below(most) as usize;
            self.deliver(end, most);
        }
    }

    fn pump_some(&mut self) {
        let Some(id) = self.around.network.draw(&mut self.around.dice) else {
            return;
        };
        let primary = self.around.network[id.acceptor()].host;
        if self.is_awake(primary) {
            self.servers[primary].pump(id, &mut self.around);
        }
    }

    fn cut_some(&mut self) {
        if let Some(conn) = self.around.network.draw(&mut self.around.dice) {
            let is_noticed = self.around.chance(80);
            self.around.trace.say(|| format!("{conn:?} is cut"));
            self.around.network.sever(conn, is_noticed);
        }
    }

    fn wait(&mut self, number: usize) {
        self.write(number);
        let needed = 1 + self.around.dice.below(2) as usize;
        self.waits
            .begin(&mut self.servers[number], needed, 5000, &mut self.around);
    }

    fn crash(&mut self, number: usize) {
        self.around.figures.crashes += 1;
        self.servers[number].crash(&mut self.around);
    }

    fn start_some(&mut self, number: usize) {
        if !self.servers[number].is_up {
            self.servers[number].start(&mut self.around);
        }
    }

    fn follow_some(&mut self, number: usize) {
        let target = self.some_server();
        if self.is_awake(number) {
            self.servers[number].follow(target, &mut self.around);
        }
    }

    /// Promotes the most advanced replica of a primary, as failover tools do. The primary may be dead, become a replica, or not
    /// learn about it.
    fn fail_over(&mut self, primary: usize) {
        if self.servers[primary].following.is_some() {
            return;
        }
        let old = self.servers[primary].history.id();
        let candidates: Vec<usize> = (0..SERVERS)
            .filter(|number| self.is_awake(*number) && !self.servers[*number].is_loading())
            .filter(|number| {
                let server = &self.servers[*number];
                let follows = |it: &Following| it.target == primary;
                server.following.as_ref().is_some_and(follows) && server.history.id() == old
            })
            .collect();
        let offset =
            |number: &usize| -> ReplicationOffset { self.servers[*number].history.offset() };
        let Some(chosen) = candidates.iter().copied().max_by_key(offset) else {
            return;
        };
        let status = self.around.dice.below(3);
        if status == 0 && self.servers[primary].is_up {
            self.crash(primary);
        }
        self.around.figures.failovers += 1;
        self.servers[chosen].settle(&mut self.around);
        self.waits.check_choice(
            &self.servers[chosen],
            &candidates,
            &self.servers,
            &mut self.around,
        );
        self.servers[chosen].promote(&mut self.around);
        for number in candidates {
            self.servers[number].follow(chosen, &mut self.around);
        }
        if status == 1 && self.is_awake(primary) {
            self.servers[primary].follow(chosen, &mut self.around);
        }
    }
}
