//! Reads the lines of `sentinel.conf`. [`state`](super::state) writes them.
//!
//! Lines may come in any order: options of the Sentinel are applied first, then `monitor`, then the rest. Repeated lines are merged.

use std::str::FromStr;

use super::action::Level;
use super::address::Address;
use super::election::{Ballot, HIGHEST_EPOCH};
use super::group::Group;
use super::hello::is_id;
use super::peer::Voter;
use super::{ConfigFault, Sentinel, Setup};

/// Number of digits of a Sentinel's id.
const ID_DIGITS: usize = 40;

const NO_GROUP: &str = "No such master with specified name.";
const BAD_TIME: &str = "negative or zero time parameter.";
const UNKNOWN: &str = "Unrecognized sentinel configuration statement.";
const BAD_TEXT: &str = "This value must be UTF-8.";

/// Order in which lines are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Options,
    Monitor,
    Groups,
}

impl Stage {
    fn of(name: &str) -> Stage {
        match name {
            "monitor" => Stage::Monitor,
            "announce-ip"
            | "announce-port"
            | "deny-scripts-reconfig"
            | "sentinel-user"
            | "sentinel-pass"
            | "current-epoch"
            | "myid"
            | "resolve-hostnames"
            | "announce-hostnames" => Stage::Options,
            _ => Stage::Groups,
        }
    }
}

type Fault = &'static str;

impl Sentinel {
    /// Applies all lines.
    pub(super) fn load(&mut self, setup: &Setup) -> Result<(), ConfigFault> {
        for stage in [Stage::Options, Stage::Monitor, Stage::Groups] {
            for (number, words) in &setup.lines {
                let fault = |why: Fault| ConfigFault {
                    line: *number,
                    why: why.to_owned(),
                };
                let name = words.first().ok_or_else(|| fault(UNKNOWN))?;
                let name = String::from_utf8_lossy(name).to_ascii_lowercase();
                if Stage::of(&name) == stage {
                    self.load_line(&name, &words[1..]).map_err(fault)?;
                }
            }
        }
        Ok(())
    }

    fn load_line(&mut self, name: &str, words: &[Vec<u8>]) -> Result<(), Fault> {
        match Stage::of(name) {
            Stage::Options => {
                let [value] = words else { return Err(UNKNOWN) };
                self.cx.present.insert((name.to_owned(), String::new()));
                self.load_option(name, value)
            }
            Stage::Monitor => self.load_monitor(words),
            Stage::Groups => {
                let (group, words) = words.split_first().ok_or(UNKNOWN)?;
                let group = text(group)?;
                self.cx.present.insert((name.to_owned(), group.to_owned()));
                self.load_group_line(name, group, words)
            }
        }
    }

    fn load_option(&mut self, name: &str, value: &[u8]) -> Result<(), Fault> {
        let cx = &mut self.cx;
        let filled = || (!value.is_empty()).then(|| value.to_vec());
        match name {
            "myid" => {
                let id = text(value)?;
                if id.len() != ID_DIGITS || !is_id(id) {
                    return Err("Malformed Sentinel id in myid option.");
                }
                id.clone_into(&mut cx.id);
                cx.is_id_saved = true;
            }
            "current-epoch" => cx.epoch.current = cx.epoch.current.max(epoch(value)?),
            "announce-ip" => cx.options.announce_ip = host(value)?,
            "announce-port" => {
                cx.options.announce_port = number(value).ok_or("Invalid port number.")?;
            }
            "sentinel-user" => cx.options.user = filled(),
            "sentinel-pass" => cx.options.password = filled(),
            "deny-scripts-reconfig" => {
                let fault = "Please specify yes or no for the deny-scripts-reconfig options.";
                cx.options.allows_script_changes = !yes(value).ok_or(fault)?;
            }
            "resolve-hostnames" => {
                let fault = "Please specify yes or no for the resolve-hostnames option.";
                cx.options.resolves_names = yes(value).ok_or(fault)?;
            }
            _ => {
                let fault = "Please specify yes or no for the announce-hostnames option.";
                cx.options.announces_names = yes(value).ok_or(fault)?;
            }
        }
        Ok(())
    }

    fn load_monitor(&mut self, words: &[Vec<u8>]) -> Result<(), Fault> {
        let [name, host, port, quorum] = words else {
            return Err(UNKNOWN);
        };
        let name = text(name)?;
        let quorum = number(quorum).filter(|quorum: &i64| *quorum > 0);
        let quorum = quorum.ok_or("Quorum must be 1 or greater.")?;
        let address = self.load_address(host, port)?;
        if let Some(known) = self.groups.get(name) {
            if known.primary.address != address || known.options.quorum != quorum {
                return Err("Duplicate master name.");
            }
            self.warn_repeated("monitor", name);
            return Ok(());
        }
        let group = Group::new(name.to_owned(), address, quorum, &mut self.cx);
        self.groups.insert(name.to_owned(), group);
        Ok(())
    }

    fn load_address(&self, host: &[u8], port: &[u8]) -> Result<Address, Fault> {
        let port = number(port).ok_or("Invalid port number.")?;
        let address = std::str::from_utf8(host).ok();
        let address = address.and_then(|host| self.cx.address(host, port));
        address.ok_or("Can't resolve instance hostname.")
    }

    fn load_group_line(&mut self, name: &str, group: &str, words: &[Vec<u8>]) -> Result<(), Fault> {
        match (name, words) {
            ("known-replica" | "known-slave", [host, port]) => {
                let address = self.load_address(host, port)?;
                let known = self.groups.get_mut(group).ok_or(NO_GROUP)?;
                if !known.add_replica(address, &mut self.cx) {
                    self.warn_repeated(name, group);
                }
            }
            ("former-primary", [host, port]) => {
                let address = self.load_address(host, port)?;
                let known = self.groups.get_mut(group).ok_or(NO_GROUP)?;
                known.add_replica(address.clone(), &mut self.cx);
                let names = &self.cx.names;
                let mut replicas = known.replicas.iter_mut();
                if let Some(one) = replicas.find(|one| names.is_same(&one.address, &address)) {
                    one.was_primary = true;
                }
            }
            // Redis 2.8 wrote no id.
            ("known-sentinel", [_, _]) => {}
            ("known-sentinel", [host, port, id]) => {
                let address = self.load_address(host, port)?;
                let id = text(id).ok().filter(|id| is_id(id));
                let id = id.ok_or("Malformed Sentinel id in known-sentinel option.")?;
                let known = self.groups.get_mut(group).ok_or(NO_GROUP)?;
                if known.voters.contains_key(id) {
                    self.warn_repeated(name, group);
                } else if id != self.cx.id {
                    known.voters.insert(id.to_owned(), Voter::new(self.cx.now));
                    self.peers.join(id, &address, &self.cx);
                }
            }
            ("rename-command", [old, new]) => {
                let (old, new) = (text(old)?.to_ascii_uppercase(), text(new)?.to_owned());
                let known = self.groups.get_mut(group).ok_or(NO_GROUP)?;
                if known.access.renamed.insert(old, new).is_some() {
                    self.warn_repeated(name, group);
                }
            }
            (_, [value]) => return self.load_group_option(name, group, value),
            _ => return Err(UNKNOWN),
        }
        Ok(())
    }

    fn load_group_option(&mut self, name: &str, group: &str, value: &[u8]) -> Result<(), Fault> {
        let is_executable = self.cx.is_executable;
        let known = self.groups.get_mut(group);
        let positive = || number(value).filter(|one: &i64| *one > 0).ok_or(BAD_TIME);
        let script = |fault: Fault| {
            let path = text(value)?;
            is_executable(path).then(|| path.to_owned()).ok_or(fault)
        };
        let known = known.ok_or(NO_GROUP)?;
        match name {
            "down-after-milliseconds" => known.options.down_after = positive()?,
            "failover-timeout" => known.options.failover_timeout = positive()?,
            "parallel-syncs" => {
                known.options.parallel_syncs = number(value).ok_or("Invalid number.")?;
            }
            "master-reboot-down-after-period" | "primary-reboot-down-after-period" => {
                let time = number(value).filter(|time: &i64| *time >= 0);
                known.options.reboot_down_after = time.ok_or("negative time parameter.")?;
            }
            "forget-after" => {
                let time = number(value).filter(|time: &i64| *time >= 0);
                known.options.forget_after = time.ok_or("negative time parameter.")?;
            }
            "notification-script" => {
                let fault = "Notification script seems non existing or non executable.";
                known.options.notification_script = Some(script(fault)?);
            }
            "client-reconfig-script" => {
                let fault = "Client reconfiguration script seems non existing or non executable.";
                known.options.reconfig_script = Some(script(fault)?);
            }
            "auth-pass" => known.access.password = Some(value.to_vec()),
            "auth-user" => known.access.user = Some(value.to_vec()),
            "config-epoch" => {
                let epoch = epoch(value)?;
                known.config_epoch = known.config_epoch.max(epoch);
                self.cx.epoch.current = self.cx.epoch.current.max(epoch);
            }
            "leader-epoch" => {
                let epoch = epoch(value)?.max(known.ballot.epoch);
                known.ballot = Ballot::of_epoch(epoch);
                self.cx.epoch.current = self.cx.epoch.current.max(epoch);
            }
            _ => return Err(UNKNOWN),
        }
        Ok(())
    }

    fn warn_repeated(&mut self, name: &str, group: &str) {
        let line = format!("A repeated line `sentinel {name} {group}` is ignored");
        self.cx.log_about_file(Level::Warning, line);
    }
}

fn text(word: &[u8]) -> Result<&str, Fault> {
    std::str::from_utf8(word).map_err(|_| BAD_TEXT)
}

fn number<N: FromStr>(word: &[u8]) -> Option<N> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

fn epoch(word: &[u8]) -> Result<u64, Fault> {
    let epoch = number(word).filter(|epoch| *epoch <= HIGHEST_EPOCH);
    epoch.ok_or("Invalid epoch.")
}

fn yes(word: &[u8]) -> Option<bool> {
    match word.to_ascii_lowercase().as_slice() {
        b"yes" => Some(true),
        b"no" => Some(false),
        _ => None,
    }
}

/// An announced host; None if the value is empty.
fn host(word: &[u8]) -> Result<Option<String>, Fault> {
    if word.is_empty() {
        return Ok(None);
    }
    let address = Address::new(text(word)?, 0).ok_or("Invalid announce-ip.")?;
    Ok(Some(address.host().to_owned()))
}
