//! Addresses of host names. The main loop never waits for an answer: it compares addresses that are known already.

use data::ordered::OrderedMap;
use std::net::IpAddr;

use data::time::SteadyMillis;

use super::action::Action;
use super::address::Address;

/// Age of an answer up to which a new connection uses it, in milliseconds.
const FRESH: i64 = 1000;
/// Longest time for which a new connection waits for an answer, in milliseconds. Then it uses the last one.
const LOOKUP_TIMEOUT: i64 = 2000;
/// Most names that are remembered. Names come from messages, too.
const MOST: usize = 4096;

#[derive(Clone, Debug, Default)]
struct Known {
    ip: Option<IpAddr>,
    /// Start of the lookup that is in progress.
    asked: Option<SteadyMillis>,
    answered: Option<SteadyMillis>,
}

/// Address for a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// Connect to this address.
    Ready(IpAddr),
    /// The answer is on its way.
    Waiting,
    /// The name has no address.
    Unknown,
}

/// Host names and their last known addresses.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    known: OrderedMap<String, Known>,
}

impl Names {
    /// The last known IP address of a host.
    pub(super) fn ip(&self, address: &Address) -> Option<IpAddr> {
        let known = || self.known.get(&address.host().to_ascii_lowercase())?.ip;
        address.ip().or_else(known)
    }

    /// True if both mean the same server. Two different names do, only if an operator uses both for it; so they count as
    /// different, because after a restart a server often gets the IP address that another one had.
    pub(super) fn is_same(&self, one: &Address, other: &Address) -> bool {
        if one.ip().is_none() && other.ip().is_none() {
            return one.is(other);
        }
        self.leads_to(one, other)
    }

    /// True if a connection to either address reaches the same server.
    pub(super) fn leads_to(&self, one: &Address, other: &Address) -> bool {
        one.is(other)
            || one.port() == other.port()
                && self.ip(one).is_some()
                && self.ip(one) == self.ip(other)
    }

    /// Address for a new connection. A name is looked up again, because its server may have moved.
    pub(super) fn look_up(
        &mut self,
        address: &Address,
        now: SteadyMillis,
        out: &mut Vec<Action>,
    ) -> Lookup {
        if let Some(ip) = address.ip() {
            return Lookup::Ready(ip);
        }
        let name = address.host().to_ascii_lowercase();
        if self.known.len() >= MOST && !self.known.contains_key(&name) {
            self.forget_oldest();
        }
        let known = self.known.entry(name.clone()).or_default();
        let last = known.ip.map_or(Lookup::Unknown, Lookup::Ready);
        if known.answered.is_some_and(|at| now.0 - at.0 <= FRESH) {
            return last;
        }
        match known.asked {
            None => {
                known.asked = Some(now);
                out.push(Action::Resolve { name });
                Lookup::Waiting
            }
            Some(at) if now.0 - at.0 <= LOOKUP_TIMEOUT => Lookup::Waiting,
            Some(_) => last,
        }
    }

    /// Begins a lookup if the last answer for a name is older than `age` milliseconds.
    pub(super) fn refresh(
        &mut self,
        address: &Address,
        age: i64,
        now: SteadyMillis,
        out: &mut Vec<Action>,
    ) {
        let known = self.known.get(&address.host().to_ascii_lowercase());
        let answered = known.and_then(|known| known.answered);
        if answered.is_none_or(|at| now.0 - at.0 > age) {
            self.look_up(address, now, out);
        }
    }

    /// Stores an answer. The previous address stays in use while it is one of the answer's, or if the lookup failed.
    pub(super) fn resolved(
        &mut self,
        name: &str,
        result: Result<Vec<IpAddr>, String>,
        now: SteadyMillis,
    ) {
        let Some(known) = self.known.get_mut(&name.to_ascii_lowercase()) else {
            return;
        };
        (known.asked, known.answered) = (None, Some(now));
        let Ok(ips) = result else { return };
        let mut ips = ips.iter().map(IpAddr::to_canonical);
        if !known.ip.is_some_and(|old| ips.clone().any(|ip| ip == old)) {
            known.ip = ips.next().or(known.ip);
        }
    }

    fn forget_oldest(&mut self) {
        let oldest = self.known.iter().min_by_key(|(_, known)| known.answered);
        if let Some(name) = oldest.map(|(name, _)| name.clone()) {
            self.known.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: &str) -> Address {
        Address::new(host, 6379).expect("a valid host")
    }

    fn ips(texts: &[&str]) -> Result<Vec<IpAddr>, String> {
        Ok(texts.iter().map(|ip| ip.parse().expect("an IP")).collect())
    }

    #[test]
    fn a_name_is_looked_up_again_for_each_connection() {
        let (mut names, mut out) = (Names::default(), Vec::new());
        let (redis, now) = (address("Redis-0"), SteadyMillis(5000));
        assert_eq!(names.look_up(&redis, now, &mut out), Lookup::Waiting);
        assert_eq!(names.look_up(&redis, now, &mut out), Lookup::Waiting);
        let name = "redis-0".to_owned();
        assert_eq!(out, [Action::Resolve { name }]);
        names.resolved("redis-0", ips(&["10.0.0.1", "10.0.0.2"]), now);
        let first = Lookup::Ready("10.0.0.1".parse().expect("an IP"));
        assert_eq!(names.look_up(&redis, now, &mut out), first);
        // Much later the old address is not used before a new answer.
        let later = SteadyMillis(60_000);
        assert_eq!(names.look_up(&redis, later, &mut out), Lookup::Waiting);
        names.resolved("redis-0", ips(&["10.0.0.2", "10.0.0.1"]), later);
        assert_eq!(names.look_up(&redis, later, &mut out), first);
        assert_eq!(out.len(), 2);
    }

    #[test]
    fn without_an_answer_the_last_address_is_used() {
        let (mut names, mut out) = (Names::default(), Vec::new());
        let redis = address("redis-0");
        names.look_up(&redis, SteadyMillis(0), &mut out);
        assert_eq!(
            names.look_up(&redis, SteadyMillis(2001), &mut out),
            Lookup::Unknown
        );
        names.resolved("redis-0", ips(&["10.0.0.1"]), SteadyMillis(3000));
        let known = Lookup::Ready("10.0.0.1".parse().expect("an IP"));
        names.look_up(&redis, SteadyMillis(9000), &mut out);
        assert_eq!(names.look_up(&redis, SteadyMillis(11_001), &mut out), known);
        names.resolved("redis-0", Err("no answer".into()), SteadyMillis(12_000));
        assert_eq!(names.look_up(&redis, SteadyMillis(12_000), &mut out), known);
    }

    #[test]
    fn two_names_are_two_servers_even_if_one_has_the_old_address_of_the_other() {
        let (mut names, mut out) = (Names::default(), Vec::new());
        for name in ["a", "b"] {
            names.look_up(&address(name), SteadyMillis(0), &mut out);
            names.resolved(name, ips(&["10.0.0.1"]), SteadyMillis(0));
        }
        assert!(!names.is_same(&address("a"), &address("b")));
        assert!(names.leads_to(&address("a"), &address("b")));
        assert!(names.is_same(&address("A"), &address("a")));
        assert!(names.is_same(&address("a"), &address("10.0.0.1")));
        assert!(!names.is_same(&address("c"), &address("10.0.0.1")));
    }

    #[test]
    fn names_from_messages_do_not_pile_up() {
        let (mut names, mut out) = (Names::default(), Vec::new());
        for number in 0..2 * MOST {
            names.look_up(&address(&format!("h{number}")), SteadyMillis(0), &mut out);
        }
        assert_eq!(names.known.len(), MOST);
    }
}
