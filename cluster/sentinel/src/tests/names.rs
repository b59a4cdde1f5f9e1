//! A server whose name gets another address while the Sentinel has connections to it.

use super::*;

const OLD: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 8));
const NEW: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 9));

impl World {
    fn with_named_primary() -> World {
        World::of(setup(&["resolve-hostnames yes", "monitor m primary 1 2"]))
    }

    /// Lets time pass while the name has these addresses. Without any, lookups fail. Returns the number of lookups.
    fn run_with(&mut self, ips: &[IpAddr], millis: i64) -> usize {
        let mut lookups = 0;
        for _ in 0..millis / 100 {
            self.run(100);
            for action in std::mem::take(&mut self.other) {
                if let Action::Resolve { name } = action {
                    let result = match ips {
                        [] => Err("no answer".to_owned()),
                        _ => Ok(ips.to_vec()),
                    };
                    self.send(Event::Resolved { name, result });
                    lookups += 1;
                }
            }
        }
        lookups
    }

    /// The connections that lead to this address.
    fn links_to(&self, ip: IpAddr) -> Vec<LinkId> {
        let lines = self.lines.iter().filter(|(_, line)| line.ip == ip);
        lines.map(|(link, _)| *link).collect()
    }

    fn has_moved(&self) -> bool {
        self.links_to(OLD).is_empty() && self.links_to(NEW).len() == 2
    }
}

#[test]
fn connections_without_a_reply_follow_the_name_at_once() {
    for working_time in [0, 100_000] {
        let mut world = World::with_named_primary();
        world.run_with(&[OLD], working_time);
        world.fake(PRIMARY).is_silent = true;
        world.run_with(&[OLD], 3000);
        assert_eq!(world.links_to(OLD).len(), 2);
        world.run_with(&[NEW], 1500);
        assert!(world.has_moved(), "after {working_time} ms");
    }
}

#[test]
fn another_server_at_the_former_address_is_left() {
    for (working_time, limit) in [(1000, 5000), (100_000, 14_000)] {
        let mut world = World::with_named_primary();
        world.run_with(&[OLD], working_time);
        world.run_with(&[NEW], limit);
        assert!(world.has_moved(), "after {working_time} ms");
    }
}

#[test]
fn working_connections_outlast_failed_and_alternating_answers() {
    let mut world = World::with_named_primary();
    world.run_with(&[OLD], 1000);
    let links = world.links_to(OLD);
    for _ in 0..5 {
        world.run_with(&[NEW], 1500);
        world.run_with(&[OLD], 1500);
    }
    world.run_with(&[], 50_000);
    let lookups = world.run_with(&[NEW, OLD], 100_000);
    assert!((9..=10).contains(&lookups), "{lookups}");
    assert_eq!((links.len(), world.links_to(OLD)), (2, links));
}

#[test]
fn a_sentinel_at_the_former_address_of_another_does_not_vote_for_that_one() {
    for (found, counts) in [(LOW, true), (HIGH, false), (ID, false)] {
        let known = format!("known-sentinel m other {} {LOW}", SENTINELS[0]);
        let mut world = World::new(&[
            "resolve-hostnames yes",
            "down-after-milliseconds m 2000",
            &known,
        ]);
        let other = Fake {
            id: found,
            says_down: true,
            ..Fake::sentinel()
        };
        world.fakes.insert(SENTINELS[0], other);
        world.run_with(&[OLD], 5000);
        world.kill(PRIMARY);
        world.run_with(&[OLD], 15_000);
        assert_eq!(world.primary() != PRIMARY, counts, "{found}");
    }
}

#[test]
fn another_sentinel_may_know_the_primary_by_another_name() {
    let mut world = World::with_named_primary();
    world.run_with(&[OLD], 1000);
    let hello = format!("PUBLISH __sentinel__:hello 127.0.0.1,101,{LOW},0,m,alias,1,0");
    assert_eq!(world.text(&hello), ":1");
    world.kill(PRIMARY);
    world.run_with(&[OLD], 35_000);
    let opinion = world.text("SENTINEL IS-MASTER-DOWN-BY-ADDR alias 1 0 *");
    assert!(opinion.starts_with("*3 :1 "), "{opinion}");
}
