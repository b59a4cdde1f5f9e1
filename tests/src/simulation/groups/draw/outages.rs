//! Draws outages of the first shard. Its servers stop one after the other while clients write, so each is left with another version
//! of the data. Then they return in any order while the clients rest, so no new write decides between the versions.

use std::time::Duration;

use super::{Drawer, Kind};
use crate::seeds::one_of;
use crate::simulation::groups::events::{
    Action, Event, Moment, Order, Stop, Target, Traffic, Volume,
};

/// A stopped server returns after this time, unless an event has started it before.
const MAX_ABSENCE: Duration = Duration::from_secs(90);
const AT_ONCE: Moment = Moment::After(Duration::ZERO);

struct Outages<'a> {
    drawer: Drawer<'a>,
    /// The ways in which servers stop.
    ways: Vec<Stop>,
    /// Number of servers in the shard. They are known by their parts in the current outage: part 0 is the primary.
    parts: usize,
    events: Vec<Event>,
}

pub(super) fn draw(drawer: Drawer<'_>, is_planned: bool) -> Vec<Event> {
    let mut ways = vec![Stop::Terminate];
    if !is_planned {
        ways.extend([
            Stop::Kill,
            one_of(drawer.dice, &[Stop::Kill, Stop::PowerCut]),
        ]);
    }
    let mut outages = Outages {
        parts: drawer.plan.first_shard().len(),
        drawer,
        ways,
        events: Vec::new(),
    };
    for outages_left in (0..3 + outages.drawer.index(3)).rev() {
        outages.stop_servers();
        outages.start_servers(outages_left == 0);
    }
    outages.events
}

impl Outages<'_> {
    fn is_drawn(&mut self, percent: u64) -> bool {
        self.drawer.dice.below(100) < percent
    }

    /// All parts in a random order, in which the primary is often the first.
    fn shuffled_parts(&mut self) -> Vec<usize> {
        let mut parts = Vec::from_iter(0..self.parts);
        let first = usize::from(self.is_drawn(20));
        for index in first..self.parts {
            parts.swap(index, first + self.drawer.index(index + 1 - first));
        }
        parts
    }

    fn add(&mut self, moment: Moment, target: Target, action: Action) {
        self.events.push(Event {
            moment,
            target,
            action,
        });
    }

    fn set_traffic(&mut self, moment: Moment, traffic: Traffic) {
        self.add(moment, Target::LastInLog, Action::SetTraffic(traffic));
    }

    /// The primary often stops last, as the writes between the stops need it.
    fn stop_servers(&mut self) {
        self.write();
        if self.drawer.kinds.contains(&Kind::Switch) && self.is_drawn(30) {
            let (target, order) = self.drawer.switch();
            self.add(AT_ONCE, target, Action::Order(order));
            self.write();
        }
        self.add(AT_ONCE, Target::Primary { queue: 0 }, Action::Cast);
        let mut previous = None;
        for part in self.shuffled_parts().into_iter().rev() {
            if part > 0 && self.is_drawn(25) {
                continue;
            }
            let mut moment = Moment::After(self.drawer.time(&[10, 10, 10, 500, 6000]));
            if previous == Some(0) && self.is_drawn(70) {
                moment = Moment::AfterPromotion;
            } else if previous.is_some() && self.is_drawn(70) {
                self.write();
            }
            self.stop(moment, part, MAX_ABSENCE);
            previous = Some(part);
        }
    }

    /// A few writes, or the removal of all jobs. Sometimes a server then saves its data or rewrites its AOF.
    fn write(&mut self) {
        if self.is_drawn(25) {
            self.set_traffic(AT_ONCE, Traffic::Quiet);
            self.add(
                AT_ONCE,
                Target::Primary { queue: 0 },
                Action::Order(Order::DeleteQueue),
            );
        } else {
            let count = 1 + self.drawer.index(6);
            self.set_traffic(AT_ONCE, Traffic::Busy);
            self.set_traffic(Moment::AfterWrites(count), Traffic::Quiet);
        }
        let moment = if self.is_drawn(85) {
            Moment::AfterAgreement
        } else {
            AT_ONCE
        };
        let action = match self.drawer.dice.below(4) {
            0 => Action::Order(Order::Save),
            1 => Action::Order(Order::Rewrite),
            _ => Action::SetTraffic(Traffic::Quiet),
        };
        let part = self.drawer.index(self.parts + 1) % self.parts;
        self.add(moment, Target::Part(part), action);
    }

    fn stop(&mut self, moment: Moment, part: usize, absence: Duration) {
        let way = one_of(self.drawer.dice, &self.ways);
        let mut comeback = self.drawer.comeback(way, Some(absence));
        // A primary without data tests the most rules.
        if part == 0 && self.drawer.may_lose_volumes && self.is_drawn(25) {
            comeback.volume = Volume::Empty;
        }
        self.add(moment, Target::Part(part), Action::Stop(way, comeback));
    }

    /// Some servers stop once more meanwhile. Unless the outage `is_last`, one may stay away until the next outage.
    fn start_servers(&mut self, is_last: bool) {
        let mut parts = self.shuffled_parts();
        if !is_last && self.is_drawn(40) {
            parts.pop();
        }
        let gaps: &[u64] = one_of(
            self.drawer.dice,
            &[&[10][..], &[10, 1500], &[10, 6000, 12_000]],
        );
        for part in parts {
            let moment = Moment::After(self.drawer.time(gaps));
            self.add(moment, Target::Part(part), Action::Start);
            if self.is_drawn(20) {
                let moment = if self.is_drawn(50) {
                    Moment::IntoNextStep(self.drawer.time(&[1, 700, 2000]))
                } else {
                    Moment::After(self.drawer.time(&[1500, 8000]))
                };
                let (victim, absence) = (
                    self.drawer.index(self.parts + 1) % self.parts,
                    self.drawer.length(),
                );
                self.stop(moment, victim, absence);
            }
        }
        self.set_traffic(Moment::AfterAgreement, Traffic::Quiet);
    }
}
