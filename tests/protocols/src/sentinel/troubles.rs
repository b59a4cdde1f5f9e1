//! Begin and end of disturbances.

use super::address::Host;
use super::around::Naming;
use super::message::{Message, Request};
use super::ours::DiskState;
use super::plan::{FileChange, Trouble, Who};
use super::server::{Data, Mood, Role};
use super::world::{Sentinel, World};

/// Longest time for looking up a name while names are slow, in milliseconds.
const SLOW_NAMES: u64 = 8000;

impl World {
    /// The server that a disturbance affects.
    fn find(&self, who: Who) -> usize {
        match who {
            Who::Server(node) => node,
            Who::Primary(group) => {
                let mut servers = self.servers.iter();
                let found = servers.find(|server| {
                    let is_up = self.around.processes[server.node].is_up;
                    server.group == group && is_up && matches!(server.role, Role::Primary(_))
                });
                found.map_or(self.around.settings.server(group, 0), |server| server.node)
            }
        }
    }

    fn sentinel(&mut self, node: usize) -> &mut Sentinel {
        &mut self.sentinels[node - self.around.settings.first_sentinel()]
    }

    pub(super) fn begin_trouble(&mut self, number: usize) {
        let trouble = self.plan[number].trouble;
        self.around.say(|| format!("begin of {trouble:?}"));
        let ends = self.plan[number].ends;
        let mut target = 0;
        match trouble {
            Trouble::CrashServer {
                who, loses_host, ..
            } => {
                target = self.find(who);
                if !self.around.processes[target].is_up {
                    return;
                }
                self.around.figures.crashes += 1;
                self.servers[target].crash(loses_host, &mut self.around);
            }
            Trouble::PauseServer(who) => {
                target = self.find(who);
                self.around.processes[target].paused_until = ends;
            }
            Trouble::ChangeMood(who, mood) => {
                target = self.find(who);
                self.servers[target].mood = mood;
            }
            Trouble::ChangePriority(who, priority) => {
                target = self.find(who);
                self.servers[target].priority = priority;
            }
            Trouble::CrashSentinel {
                sentinel,
                during_save,
                ..
            } => {
                if !self.around.processes[sentinel].is_up {
                    return;
                }
                match self.sentinel(sentinel) {
                    Sentinel::Ours(ours) if during_save => ours.disk.is_fatal = true,
                    _ => self.crash_sentinel(sentinel),
                }
            }
            Trouble::PauseSentinel(sentinel) => {
                self.around.processes[sentinel].paused_until = ends;
            }
            Trouble::ChangeDisk(sentinel, state) => match self.sentinel(sentinel) {
                Sentinel::Ours(ours) => {
                    ours.disk.state = state;
                    self.around.rules.bad_disks.push(sentinel);
                }
                Sentinel::Redis(redis) => redis.can_save = state != DiskState::Full,
            },
            Trouble::ChangeClock(sentinel, skew) => {
                // Ours gets monotonic time only.
                if let Sentinel::Redis(redis) = self.sentinel(sentinel) {
                    redis.skew += skew;
                }
            }
            Trouble::Cut {
                one,
                other,
                is_noticed,
            } => self.around.cut(one, other, is_noticed),
            Trouble::ChangeNames(naming) => self.around.naming = naming,
            Trouble::SlowNames => self.around.naming_time = SLOW_NAMES,
            Trouble::Switch {
                sentinel,
                other,
                group,
            } => {
                for sentinel in [Some(sentinel), other].into_iter().flatten() {
                    self.command(sentinel, Request::Switch(group as u8));
                }
            }
            Trouble::Reset { sentinel, group } => {
                self.around.rules.has_forgotten = true;
                self.command(sentinel, Request::Reset(group as u8));
            }
            Trouble::Partition(_) | Trouble::LoseOneWay { .. } | Trouble::Slow(..) => {}
        }
        self.active[number] = Some(target);
        self.set_paths();
    }

    pub(super) fn end_trouble(&mut self, number: usize) {
        let Some(target) = self.active[number].take() else {
            return;
        };
        let trouble = self.plan[number].trouble;
        self.around.say(|| format!("end of {trouble:?}"));
        match trouble {
            Trouble::CrashServer { data, moves, .. } => self.restart_server(target, data, moves),
            Trouble::ChangeMood(..) => self.servers[target].mood = Mood::Normal,
            Trouble::ChangePriority(..) => {
                self.servers[target].priority = self.around.settings.priority(target);
            }
            Trouble::CrashSentinel {
                sentinel,
                file,
                moves,
                ..
            } => self.restart_sentinel(sentinel, file, moves),
            Trouble::ChangeDisk(sentinel, _) => match self.sentinel(sentinel) {
                Sentinel::Ours(ours) => ours.disk.state = DiskState::Normal,
                Sentinel::Redis(redis) => redis.can_save = true,
            },
            Trouble::ChangeNames(_) => self.around.naming = Naming::Right,
            Trouble::SlowNames => self.around.naming_time = 1 + self.around.settings.jitter,
            _ => {}
        }
        self.set_paths();
        self.around.release();
    }

    /// Sends a command to a Sentinel, from the host of the first client.
    fn command(&mut self, sentinel: usize, request: Request) {
        let process = &self.around.processes[sentinel];
        let (ip, port) = (process.ip, process.port);
        let client = self.around.settings.first_client();
        let socket = self.around.connect(client, ip, port);
        self.around.send(socket, Message::Ask(request));
    }

    /// Computes which packets are lost or late from the disturbances in progress.
    fn set_paths(&mut self) {
        self.around.network.heal();
        for process in &mut self.around.processes {
            process.delay = 0;
        }
        let active = self.plan.iter().zip(&self.active);
        for (disturbance, _) in active.filter(|(_, active)| active.is_some()) {
            let (network, processes) = (&mut self.around.network, &mut self.around.processes);
            match disturbance.trouble {
                Trouble::Partition(inside) => {
                    let side = |node: usize| inside >> node & 1;
                    for from in 0..processes.len() {
                        let others = (0..processes.len()).filter(|to| side(*to) != side(from));
                        others.for_each(|to| network.cut(from, to));
                    }
                }
                Trouble::LoseOneWay { from, to } => network.cut(from, to),
                Trouble::Slow(node, delay) => processes[node].delay += delay,
                _ => {}
            }
        }
    }

    /// Gives a host an unused address.
    fn move_host(&mut self, node: usize) {
        let ips = self.around.processes.iter().map(|it| it.ip);
        let ip = ips.max().unwrap_or(0) + 1;
        self.around.processes[node].ip = ip;
        self.around
            .say(|| format!("process {node} moves to {}", Host::Ip(ip)));
    }

    fn restart_server(&mut self, node: usize, data: Data, moves: bool) {
        let is_known = self.around.settings.has_names;
        let server = &self.servers[node];
        let others = self
            .servers
            .iter()
            .filter(|it| it.group == server.group && it.node != node);
        let candidates = others
            .filter(|it| !self.hidden[it.node] && self.around.settings.priority(it.node) != 0);
        // Without names nothing leads to a server at another address. So it must be a replica, and a failover must remain possible.
        if moves && (is_known || server.configured.is_some() && candidates.count() >= 2) {
            self.move_host(node);
            self.hidden[node] |= !is_known;
        }
        self.around.rules.is_data_lost |= data != Data::Same;
        self.servers[node].start(data, &mut self.around);
    }

    /// True if a disturbance that ends this Sentinel is in progress.
    pub(super) fn is_crash_active(&self, node: usize) -> bool {
        let active = self
            .plan
            .iter()
            .zip(&self.active)
            .filter(|(_, it)| it.is_some());
        active.map(|(it, _)| it.trouble).any(
            |trouble| matches!(trouble, Trouble::CrashSentinel { sentinel, .. } if sentinel == node),
        )
    }

    fn restart_sentinel(&mut self, node: usize, file: FileChange, moves: bool) {
        if self.around.processes[node].is_up {
            // It did not write anything, so it did not end.
            if let Sentinel::Ours(ours) = self.sentinel(node) {
                ours.disk.is_fatal = false;
            }
            return;
        }
        if moves {
            self.move_host(node);
        }
        self.change_file(node, file);
        self.start_sentinel(node);
    }

    fn change_file(&mut self, node: usize, change: FileChange) {
        let lines = match change {
            FileChange::None => return,
            FileChange::NoId => match self.sentinel(node) {
                Sentinel::Ours(ours) => ours.disk.lines().to_vec(),
                Sentinel::Redis(_) => return,
            },
            FileChange::CopyOf(other) => match self.sentinel(other) {
                Sentinel::Ours(ours) => ours.disk.lines().to_vec(),
                Sentinel::Redis(_) => return,
            },
        };
        let is_id = |line: &String| line.starts_with("myid ") && change == FileChange::NoId;
        let lines = lines.into_iter().filter(|line| !is_id(line)).collect();
        if let Sentinel::Ours(ours) = self.sentinel(node) {
            ours.disk.replace(lines);
            self.around.rules.has_forgotten = true;
            if matches!(change, FileChange::CopyOf(_)) {
                self.around.file_copied(node);
            }
        }
    }
}
