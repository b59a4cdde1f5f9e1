//! Configurations that other Sentinels announce: the primary's address with the epoch in which it got its role. The higher epoch wins.
//!
//! A new address is saved before clients get it. If that fails or takes too long, it takes effect without: the Sentinel that led the
//! failover has saved it, and clients must not be sent to a primary that has lost its role.

use data::time::SteadyMillis;

use super::action::Level;
use super::address::Address;
use super::context::Context;
use super::election::Delay;
use super::event::SaveId;
use super::failover::{Purpose, SAVE_TIMEOUT};
use super::group::Group;
use super::hello::Hello;
use super::notice;
use super::peer::Peers;
use super::saves::Outcome;

/// A configuration that is being saved.
#[derive(Debug)]
pub(super) struct Adoption {
    pub(super) epoch: u64,
    pub(super) address: Address,
    /// Id of the Sentinel that announced it. None if this Sentinel has won the epoch for its own address.
    source: Option<String>,
    save: SaveId,
    since: SteadyMillis,
}

impl Group {
    /// Compares an announced configuration with the own one.
    pub(super) fn learn_config(&mut self, hello: &Hello, cx: &mut Context) {
        let pending = self.adoption.as_ref().map(|adoption| adoption.epoch);
        let recorded = self
            .failover
            .as_ref()
            .and_then(|failover| failover.recorded());
        let recorded = recorded.map(|(_, epoch)| epoch);
        let known = self.config_epoch.max(pending.max(recorded).unwrap_or(0));
        self.learn_epoch(hello.config_epoch, cx);
        if hello.config_epoch > known {
            self.adopt(hello, cx);
        } else if hello.config_epoch == self.config_epoch && known == self.config_epoch {
            self.settle_conflict(hello, cx);
        }
    }

    fn adopt(&mut self, hello: &Hello, cx: &mut Context) {
        let is_same = self.is_current(&hello.primary, cx);
        if is_same && self.adoption.is_none() {
            self.config_epoch = hello.config_epoch;
            // An election for this address has ended, perhaps one for which this Sentinel has voted.
            self.delay = Delay::default();
            self.adopted = Some(cx.saves.need());
            return;
        }
        self.adoption = Some(Adoption {
            epoch: hello.config_epoch,
            address: hello.primary.clone(),
            source: Some(hello.id.clone()),
            save: cx.saves.need(),
            since: cx.now,
        });
    }

    /// Two Sentinels that were forced to fail over at the same time may have announced different addresses in one epoch. The one
    /// with the smaller id requests votes for a new epoch, and then announces its address again.
    fn settle_conflict(&mut self, hello: &Hello, cx: &mut Context) {
        let own = self.current_address();
        let ips = (cx.names.ip(own), cx.names.ip(&hello.primary));
        let differs = own.port() != hello.primary.port()
            || matches!(ips, (Some(own), Some(other)) if own != other);
        if !differs || self.config_epoch == 0 || cx.id > hello.id {
            return;
        }
        let is_free = self.failover.is_none() && !cx.tilt.is_active() && !cx.saves.is_failing();
        if is_free && self.is_primary_sane(cx) && !self.is_delayed(cx) {
            let line = format!(
                "{}: {} announces {}:{} in the same epoch {}; an election decides",
                self.name,
                hello.id,
                hello.primary.host(),
                hello.primary.port(),
                hello.config_epoch
            );
            cx.log_about(&hello.sender, Level::Warning, line);
            self.start_failover(Purpose::Reclaim, cx);
        }
    }

    /// Announces the own address in an epoch that this Sentinel has won.
    pub(super) fn reclaim(&mut self, epoch: u64, cx: &mut Context) {
        self.adoption = Some(Adoption {
            epoch,
            address: self.primary.address.clone(),
            source: None,
            save: cx.saves.need(),
            since: cx.now,
        });
    }

    /// Puts a configuration into effect once it is on disk.
    pub(super) fn settle_adoption(&mut self, peers: &mut Peers, cx: &mut Context) {
        let is_ready = |adoption: &mut Adoption| {
            let is_pending = cx.saves.outcome(adoption.save) == Outcome::Pending;
            !is_pending || cx.age(adoption.since) > SAVE_TIMEOUT
        };
        let Some(adoption) = self.adoption.take_if(is_ready) else {
            return;
        };
        self.config_epoch = adoption.epoch;
        let Some(source) = adoption.source else {
            self.greet_again();
            return self.send_hellos(peers, cx);
        };
        self.adopted = Some(adoption.save);
        if self.is_current(&adoption.address, cx) {
            // The role went to another server and back before the first change was saved.
            self.delay = Delay::default();
            return;
        }
        if let Some(peer) = peers.get(&source) {
            let message = notice::sentinel(self, &source, &peer.address, cx);
            self.emit_about(&peer.address, notice::CONFIG_FROM, message, cx);
        }
        self.emit_switch(&adoption.address, cx);
        self.run_reconfig_script("observer", &adoption.address, cx);
        self.switch_to(adoption.address, cx);
    }
}
