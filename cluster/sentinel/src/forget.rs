//! Removal of servers and Sentinels that are gone for good, by the option `forget-after`.
//!
//! Each removed Sentinel may lower the number of votes that a leader needs. Two majorities must still share a Sentinel, so:
//! - one is removed only if more than half of all known Sentinels, dead ones included, consider it down;
//! - the next one is removed only when less than half still list any Sentinel that this one does not.
//!
//! A server that ever was a primary is kept, because it must get its new role when it returns. A replica is kept until another one could
//! take over, because a forgotten replica that returns after the primary has died is never found again.

use data::ordered::{OrderedMap, OrderedSet};
use data::resp::value::Value;
use data::time::SteadyMillis;

use super::action::Level;
use super::address::Address;
use super::context::Context;
use super::group::Group;
use super::link::Request;
use super::notice;
use super::peer::Peers;
use super::server::{Server, ServerId};

/// Sentinels that another one lists: their ids, and whether it considers them down.
type List = OrderedMap<String, bool>;

/// Lists of other Sentinels.
#[derive(Debug, Default)]
pub(super) struct Census {
    asked: Option<SteadyMillis>,
    lists: OrderedMap<String, List>,
}

impl Group {
    /// Removes what has been down for longer than the option allows.
    pub(super) fn forget(&mut self, peers: &mut Peers, cx: &mut Context) {
        let is_quiet = self.failover.is_none() && self.adoption.is_none();
        if self.options.forget_after == 0 || !is_quiet || !self.is_primary_sane(cx) {
            return;
        }
        self.forget_replica(cx);
        let mut gone = self.voters.iter().filter(|(_, voter)| {
            let since = voter.down.since.filter(|_| voter.down.is_down);
            since.is_some_and(|since| cx.age(since) > self.options.forget_after)
        });
        // All Sentinels start with the smallest id, so they agree on the next one.
        let Some(gone) = gone.next().map(|(id, _)| id.clone()) else {
            self.census = Census::default();
            return;
        };
        let asked = self.census.asked;
        if asked.is_some_and(|at| cx.age(at) <= cx.periods.info) {
            return;
        }
        if asked.is_some() && self.may_forget(&gone, cx) {
            let line = format!(
                "{}: Sentinel {gone} is forgotten, because it is gone",
                self.name
            );
            let peer = peers.get(&gone).map(|peer| peer.address.to_string());
            cx.log_for(peer, Level::Warning, line);
            self.voters.remove(&gone);
            peers.leave(&gone, cx);
            cx.saves.need();
        }
        self.take_census(peers, cx);
    }

    fn forget_replica(&mut self, cx: &mut Context) {
        let could_take_over = |server: &Server| !server.down.is_down && server.priority != 0;
        if !self.replicas.iter().any(could_take_over) {
            return;
        }
        let is_listed = |server: &Server| {
            let listed = self.primary.listed.iter();
            let mut listed = listed.filter_map(|(host, port)| Address::new(host, *port));
            listed.any(|address| cx.names.leads_to(&address, &server.address))
        };
        let is_gone = |server: &&Server| {
            let since = server.down.since.filter(|_| server.down.is_down);
            since.is_some_and(|since| cx.age(since) > self.options.forget_after)
                && !server.was_primary
                && !is_listed(server)
        };
        let gone: Option<ServerId> = self.replicas.iter().find(is_gone).map(|server| server.id);
        let Some(at) = self
            .replicas
            .iter()
            .position(|server| Some(server.id) == gone)
        else {
            return;
        };
        let mut server = self.replicas.remove(at);
        server.link.close(cx);
        let replica = notice::replica(self, &server.address, cx);
        cx.log_about(
            &server.address,
            Level::Warning,
            format!("Forgotten, because it is gone: {replica}"),
        );
        cx.saves.need();
    }

    fn take_census(&mut self, peers: &mut Peers, cx: &mut Context) {
        self.census = Census {
            asked: Some(cx.now),
            ..Census::default()
        };
        for (id, voter) in &self.voters {
            let group = self.name.clone();
            if let Some((peer, access)) = peers.with_access(id).filter(|_| !voter.down.is_down)
                && peer.link.has_room(peer.groups)
            {
                let bytes = access.encode(&["SENTINEL", "SENTINELS", &group]);
                peer.link.send(Request::Census { group }, bytes, cx);
            }
        }
    }

    /// Handles the list of another Sentinel.
    pub(super) fn take_list(&mut self, id: &str, reply: &Value) {
        if let Some(list) = parse_list(reply)
            && self.voters.contains_key(id)
        {
            self.census.lists.insert(id.to_owned(), list);
        }
    }

    /// True if enough Sentinels agree that this one is gone, and on all that were removed before.
    fn may_forget(&self, gone: &str, cx: &Context) -> bool {
        let lists = || self.census.lists.values();
        let agreeing = 1 + lists().filter(|list| list.get(gone) == Some(&true)).count();
        let known = |id: &str| self.voters.contains_key(id) || id == cx.id;
        let forgotten = lists().flat_map(|list| list.keys()).filter(|id| !known(id));
        let forgotten: OrderedSet<&String> = forgotten.collect();
        let is_settled = |id: &&String| {
            let without = 1 + lists().filter(|list| !list.contains_key(*id)).count();
            without >= self.majority()
        };
        agreeing >= self.majority() && forgotten.iter().all(is_settled)
    }
}

/// Parses the reply to `SENTINEL SENTINELS`. None if it is not a list of instances.
fn parse_list(reply: &Value) -> Option<List> {
    let Value::Array(instances) = reply else {
        return None;
    };
    instances.iter().map(parse_instance).collect()
}

fn parse_instance(instance: &Value) -> Option<(String, bool)> {
    let field = |name: &[u8]| std::str::from_utf8(instance.field(name)?.text()?).ok();
    let is_down = field(b"flags")?.split(',').any(|flag| flag == "s_down");
    Some((field(b"runid")?.to_owned(), is_down))
}
