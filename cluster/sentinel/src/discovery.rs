//! Discovery of other Sentinels by their hello messages.

use super::Sentinel;
use super::action::Level;
use super::hello::Hello;
use super::notice;
use super::peer::Voter;
use super::trust::Origin;

/// Time after which the name of an announced primary is looked up again, in milliseconds.
const NAME_PERIOD: i64 = 10_000;

impl Sentinel {
    /// Handles a hello message that a client of this Sentinel has sent.
    pub(super) fn take_direct_hello(&mut self, message: &[u8]) {
        match self.peers.signer {
            Some(_) => self.take_hello(message, Origin::Member),
            None => self.take_hello(message, Origin::OpenPort),
        }
    }

    /// Handles a hello message from a server's channel.
    pub(super) fn take_published_hello(&mut self, message: &[u8]) {
        let signer = self.peers.signer.as_ref();
        match signer.and_then(|signer| signer.verify(message)) {
            Some(signed) => self.take_hello(signed, Origin::Member),
            None => self.take_hello(message, Origin::Channel),
        }
    }

    fn take_hello(&mut self, message: &[u8], origin: Origin) {
        let Some(hello) = Hello::parse(message) else {
            return;
        };
        if hello.id == self.cx.id {
            return self.check_twin(&hello);
        }
        let has_name = hello.sender.ip().is_none() || hello.primary.ip().is_none();
        if !self.groups.contains_key(&hello.group) || has_name && !self.cx.options.resolves_names {
            return;
        }
        if origin != Origin::Channel || self.peers.signer.is_none() {
            self.find_sentinel(&hello);
        } else if !self.knows_sender(&hello) {
            return self.introduce_to(&hello);
        }
        let Some(group) = self.groups.get_mut(&hello.group) else {
            return;
        };
        if let Some(voter) = group.voters.get_mut(&hello.id) {
            voter.received_at = self.cx.now;
        }
        if !group.servers().any(|one| one.address.is(&hello.primary)) {
            // The sender will ask about the primary by this name, and only known addresses are compared.
            let cx = &mut self.cx;
            cx.names
                .refresh(&hello.primary, NAME_PERIOD, cx.now, &mut cx.out);
        }
        if group.believes(&hello, origin, &self.cx) {
            group.learn_epoch(hello.epoch, &mut self.cx);
            group.learn_config(&hello, &mut self.cx);
        }
    }

    /// True if the sender is a Sentinel of its group, at its known address.
    fn knows_sender(&self, hello: &Hello) -> bool {
        let (group, peer) = (self.groups.get(&hello.group), self.peers.get(&hello.id));
        group.is_some_and(|group| group.voters.contains_key(&hello.id))
            && peer.is_some_and(|peer| self.cx.names.leads_to(&peer.address, &hello.sender))
    }

    /// Signs the next hello messages, so that an unknown Sentinel that has the password logs in here.
    fn introduce_to(&mut self, hello: &Hello) {
        let cx = &mut self.cx;
        let Some(group) = self.groups.get_mut(&hello.group) else {
            return;
        };
        // Its own messages repeat as long as it is unknown, and a flood of them must not cause a flood of ours.
        if !group.has_heard_stranger(cx) {
            group.greet_again();
            let line = format!(
                "{}: the Sentinel at {} counts once it has shown that it has the password of the Sentinels",
                group.name, hello.sender
            );
            cx.log_about(&hello.sender, Level::Notice, line);
        }
        group.stranger_heard = Some(cx.now);
    }

    fn find_sentinel(&mut self, hello: &Hello) {
        let cx = &mut self.cx;
        let place = self.peers.get(&hello.id).map(|peer| &peer.address);
        let has_moved = place.is_some_and(|place| !cx.names.leads_to(place, &hello.sender));
        if has_moved {
            self.move_sentinel(hello);
        } else if place.is_none()
            && let Some(old) = self.peers.at(&hello.sender, &hello.id, cx)
        {
            self.replace_sentinel(&old, hello);
        }
        let cx = &mut self.cx;
        let Some(group) = self.groups.get_mut(&hello.group) else {
            return;
        };
        if group.voters.contains_key(&hello.id) {
            return;
        }
        self.peers.join(&hello.id, &hello.sender, cx);
        group.voters.insert(hello.id.clone(), Voter::new(cx.now));
        cx.saves.need();
        let message = notice::sentinel(group, &hello.id, &hello.sender, cx);
        group.emit_about(&hello.sender, notice::SENTINEL_FOUND, message, cx);
    }

    /// A known Sentinel has another address.
    fn move_sentinel(&mut self, hello: &Hello) {
        let cx = &mut self.cx;
        let (Some(peer), Some(group)) =
            (self.peers.get_mut(&hello.id), self.groups.get(&hello.group))
        else {
            return;
        };
        peer.address = hello.sender.clone();
        peer.link.close(cx);
        let others = peer.groups - usize::from(group.voters.contains_key(&hello.id));
        let (host, port) = (hello.sender.host(), hello.sender.port());
        let primary = notice::primary(group, cx);
        let message = format!("{primary} ip {host} port {port} for {}", hello.id);
        group.emit_about(&hello.sender, notice::SENTINEL_MOVED, message, cx);
        if others > 0 {
            let sentinel = notice::sentinel(group, &hello.id, &hello.sender, cx);
            let message = format!("{sentinel} {others} additional matching instances");
            group.emit_about(&hello.sender, notice::SENTINEL_UPDATED, message, cx);
        }
        cx.saves.need();
    }

    /// Another Sentinel runs at the address of `old`, so that one is gone.
    fn replace_sentinel(&mut self, old: &str, hello: &Hello) {
        let cx = &mut self.cx;
        if let Some(group) = self.groups.get(&hello.group) {
            let message = notice::sentinel(group, old, &hello.sender, cx);
            group.emit_about(&hello.sender, notice::SENTINEL_REPLACED, message, cx);
        }
        for group in self.groups.values_mut() {
            if group.voters.remove(old).is_some() {
                self.peers.leave(old, cx);
            }
        }
    }

    /// Warns if another Sentinel has the id of this one, which a copied file causes. Both ignore each other, so their votes would
    /// count as one.
    fn check_twin(&mut self, hello: &Hello) {
        let ip = hello.sender.ip();
        let announced = self.cx.options.announce_ip.as_deref();
        let is_local = announced == Some(hello.sender.host())
            || self
                .groups
                .values()
                .flat_map(|group| group.servers())
                .any(|server| server.link.local().is_some() && server.link.local() == ip);
        let is_own = is_local && hello.sender.port() == self.cx.announced_port();
        if is_own || self.twin.as_ref() == Some(&hello.sender) {
            return;
        }
        let line = format!(
            "Another Sentinel, at {}:{}, has the id of this one. Remove its line `sentinel myid` and start it again",
            hello.sender.host(),
            hello.sender.port()
        );
        self.twin = Some(hello.sender.clone());
        self.cx.log_about(&hello.sender, Level::Warning, line);
    }
}
