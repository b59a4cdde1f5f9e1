//! Hellos: a Sentinel's address, epoch, and view of a group's primary.

use std::rc::Rc;

use super::link::Link;
use super::{Peer, Redis};
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::ids::{Id, Ids};

/// The eight fields of a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sentinel) struct Hello {
    pub(in crate::sentinel) sender: Address,
    pub(in crate::sentinel) id: Id,
    pub(in crate::sentinel) epoch: u64,
    pub(in crate::sentinel) group: usize,
    pub(in crate::sentinel) primary: Address,
    pub(in crate::sentinel) config_epoch: u64,
}

impl Hello {
    pub(in crate::sentinel) fn read(text: &str, ids: &mut Ids) -> Option<Hello> {
        let mut fields = text.split(',');
        let mut next = || fields.next();
        let hello = Hello {
            sender: Address::read(next()?, next()?)?,
            id: ids.find(next()?),
            epoch: next()?.parse().ok()?,
            group: next()?.strip_prefix('g')?.parse().ok()?,
            primary: Address::read(next()?, next()?)?,
            config_epoch: next()?.parse().ok()?,
        };
        fields.next().is_none().then_some(hello)
    }

    pub(in crate::sentinel) fn write(&self, ids: &Ids) -> Rc<str> {
        let Address { host, port } = self.sender;
        let primary = self.primary;
        format!(
            "{host},{port},{},{},g{},{},{},{}",
            ids.text(self.id),
            self.epoch,
            self.group,
            primary.host,
            primary.port,
            self.config_epoch
        )
        .into()
    }
}

impl Peer {
    pub(super) fn new(id: Id, address: Address, now: i64) -> Self {
        Peer {
            id,
            address,
            link: Link::new(now),
            says_down: false,
            answered_at: i64::MIN / 2,
            leader: None,
            leader_epoch: 0,
        }
    }
}

impl Redis {
    pub(super) fn hello(&self, group: usize, around: &Around) -> Rc<str> {
        let it = &self.groups[group];
        let hello = Hello {
            sender: around.address(self.node),
            id: self.id,
            epoch: self.epoch,
            group,
            primary: it.announced(),
            config_epoch: it.config_epoch,
        };
        hello.write(&around.ids)
    }

    pub(super) fn hello_received(&mut self, text: &str, now: i64, around: &mut Around) {
        let Some(hello) = Hello::read(text, &mut around.ids) else {
            return;
        };
        if hello.id == self.id || hello.group >= self.groups.len() {
            return;
        }
        self.meet(&hello, now, around);
        if hello.epoch > self.epoch {
            self.epoch = hello.epoch;
            self.save();
        }
        let group = &mut self.groups[hello.group];
        if hello.config_epoch <= group.config_epoch {
            return;
        }
        group.config_epoch = hello.config_epoch;
        if hello.primary != group.servers[0].address {
            self.publish(around, "+switch-master (by hello) from", hello.group);
            self.switch_to(hello.group, hello.primary, now, around);
        }
        self.save();
    }

    /// Adds the sender of a hello, or changes its address.
    fn meet(&mut self, hello: &Hello, now: i64, around: &mut Around) {
        let peers = &mut self.groups[hello.group].peers;
        let is_known = peers
            .iter()
            .any(|peer| peer.id == hello.id && peer.address == hello.sender);
        if is_known {
            return;
        }
        peers.retain_mut(|peer| {
            let is_stale = peer.id == hello.id || peer.address == hello.sender;
            if is_stale {
                peer.link.close(around);
            }
            !is_stale
        });
        peers.push(Peer::new(hello.id, hello.sender, now));
        self.save();
    }
}
