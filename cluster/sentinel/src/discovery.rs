//! Discovery of other Sentinels by their hello messages.

use super::Sentinel;
use super::action::Level;
use super::hello::Hello;
use super::notice;
use super::peer::Voter;

/// Time after which the name of an announced primary is looked up again, in milliseconds.
const NAME_PERIOD: i64 = 10_000;

impl Sentinel {
    /// Handles a hello message from a server's channel, or one that a Sentinel has sent directly.
    pub(super) fn take_hello(&mut self, message: &[u8]) {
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
        self.find_sentinel(&hello);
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
        group.learn_epoch(hello.epoch, &mut self.cx);
        group.learn_config(&hello, &mut self.cx);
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
