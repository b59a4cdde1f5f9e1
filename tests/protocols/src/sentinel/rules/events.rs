//! Events that our Sentinels publish to their clients.

use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::failure::Rule;

/// Reads `ip:port`.
fn endpoint(text: &str) -> Option<Address> {
    let (host, port) = text.rsplit_once(':')?;
    Address::read(host, port)
}

fn group_number(name: &str) -> Option<usize> {
    name.strip_prefix('g')?.parse().ok()
}

impl Around {
    /// One of our Sentinels publishes an event. Returns the group and address if clients are notified of a new primary.
    pub(in crate::sentinel) fn published(
        &mut self,
        sentinel: usize,
        known: impl Fn(usize) -> usize,
        channel: &str,
        message: &str,
    ) -> Option<(usize, Address)> {
        let words: Vec<&str> = message.split(' ').collect();
        match (channel, &words[..]) {
            ("+new-epoch", [epoch]) => {
                self.record(sentinel).new_epoch = epoch.parse().ok()?;
            }
            ("+vote-for-leader", [id, epoch]) if self.settings.groups == 1 => {
                let candidate = self.ids.find(id);
                self.voted(sentinel, 0, epoch.parse().ok()?, candidate);
            }
            ("+try-failover", [_, name, host, port, ..]) => {
                let record = self.record(sentinel);
                record.groups[group_number(name)?].failover_epoch = record.new_epoch;
                let server = Address::read(host, port).and_then(|it| self.owner(it));
                self.failover_started(sentinel, group_number(name)?, server);
            }
            ("+elected-leader", [_, name, ..]) => {
                let group = group_number(name)?;
                self.elected(sentinel, group, known(group));
            }
            ("+selected-slave", [_, name, _, _, _, group, ..]) => {
                let chosen = endpoint(name).and_then(|it| self.owner(it))?;
                self.selected(sentinel, group_number(group)?, chosen);
            }
            ("+promoted-slave", [_, name, _, _, _, group, ..]) => {
                let promoted = endpoint(name);
                let group = group_number(group)?;
                self.record(sentinel).groups[group].promoted = promoted;
            }
            ("+reset-master", [_, name, ..]) => self.forget_views(sentinel, group_number(name)?),
            ("+switch-master", [name, old_host, old_port, host, port]) => {
                let old = Address::read(old_host, old_port)?;
                let new = Address::read(host, port)?;
                let group = group_number(name)?;
                self.switched(sentinel, group, old, new);
                return Some((group, new));
            }
            (name, [_, group, ..])
                if name.starts_with("-failover-abort") || name.starts_with("+failover-end") =>
            {
                let group = group_number(group)?;
                self.record(sentinel).groups[group].is_forced = false;
            }
            _ => {}
        }
        None
    }

    /// One of our Sentinels publishes a change of the primary.
    fn switched(&mut self, sentinel: usize, group: usize, old: Address, new: Address) {
        self.figures.switches += 1;
        self.forget_views(sentinel, group);
        let it = &mut self.record(sentinel).groups[group];
        let last = it.promoted.take().unwrap_or(it.primary);
        let is_known = old == last || old == it.primary;
        it.primary = new;
        it.is_forced = false;
        if !is_known || old == new {
            let what = format_args!(
                "Sentinel {sentinel} publishes a change from {old} to {new}, but the primary was {last}"
            );
            self.fail(Rule::Rest, what);
        }
    }

    /// The config epoch of a change that a Sentinel has published.
    pub(in crate::sentinel) fn switched_at(&mut self, sentinel: usize, group: usize, epoch: u64) {
        let it = &mut self.record(sentinel).groups[group];
        let last = it.switched_at;
        it.switched_at = epoch;
        if epoch <= last {
            let what = format_args!(
                "Sentinel {sentinel} publishes a change in config epoch {epoch} after one in {last}"
            );
            self.fail(Rule::Rest, what);
        }
    }

    /// SENTINEL FAILOVER reaches one of our Sentinels, or was refused.
    pub(in crate::sentinel) fn switch_requested(
        &mut self,
        sentinel: usize,
        group: usize,
        is_on: bool,
    ) {
        self.record(sentinel).groups[group].is_forced = is_on;
    }

    /// The primary in the file from which a Sentinel starts.
    pub(in crate::sentinel) fn primary_in_file(
        &mut self,
        sentinel: usize,
        group: usize,
        it: Address,
    ) {
        self.record(sentinel).groups[group].primary = it;
    }
}
