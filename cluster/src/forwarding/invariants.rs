//! Assertions of the invariants that the [module](super) lists.

use super::Forwarder;
use super::clients::Client;
use super::links::Usage;
use data::ordered::{OrderedMap, OrderedSet};

impl Forwarder {
    /// Checks the whole state. Debug builds do so periodically, and the simulation at each tick.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn assert_invariants(&self) {
        let (mut expected, mut leased) = (OrderedMap::new(), OrderedSet::new());
        for (id, link) in &self.links.all {
            let takes_jobs = matches!(link.usage, Usage::Shared(_) | Usage::Leased);
            assert!(takes_jobs || !link.expects_replies(), "4: {id:?} has jobs");
            let bytes: usize = link.expected().map(|it| it.bytes).sum();
            assert_eq!(link.bytes, bytes, "5: the bytes of {id:?}");
            for it in link.expected() {
                if self.clients.get(it.client).is_some() {
                    let other = expected.insert((it.client, it.job), *id);
                    assert_eq!(other, None, "3: {it:?} is under way twice");
                }
            }
            if link.usage == Usage::Leased {
                leased.insert(*id);
            }
        }
        for client in self.clients.iter() {
            let id = client.id;
            self.assert_jobs(client);
            for (number, job) in client.jobs.numbered() {
                let link = expected.remove(&(id, number));
                assert_eq!(job.link, link, "3: the link of job {number} of {id:?}");
            }
            let jobs = client.jobs.iter().filter(|job| job.kind.needs_lease());
            let mut leases: OrderedSet<_> = jobs.filter_map(|job| job.link).collect();
            leases.extend(client.watching_link());

            for link in leases.iter().filter(|it| self.links.all.contains_key(it)) {
                assert!(leased.remove(link), "5: {link:?} is not leased to {id:?}");
            }
        }
        assert!(expected.is_empty(), "3: {expected:?} have had their reply");
        assert!(leased.is_empty(), "5: {leased:?} belong to no client");
    }

    fn assert_jobs(&self, client: &Client) {
        let (id, jobs) = (client.id, &client.jobs);
        jobs.assert_counts();
        let goes_on = jobs.is_empty() || jobs.has_sent() || self.agenda.has(id);
        assert!(goes_on, "3: the jobs of {id:?} wait for nothing");
        if client.parts.is_some() || !jobs.are_ordered() {
            return;
        }
        let (mut links, mut has_write) = (OrderedSet::new(), false);
        for job in jobs.iter() {
            links.insert(job.link);
            has_write |= job.writes;
            let may_overtake = job.link.is_some() && has_write && links.len() > 1;
            assert!(!may_overtake, "2: {id:?} has jobs on {links:?}");
        }
    }
}
