//! Stops and starts the nodes, as their supervisors and operators would.

use std::time::Duration;

use runtime::simulation::{Process, ProcessState};

use super::{World, node_address};
use crate::simulation::groups::clients::{operator, replacement};
use crate::simulation::groups::events::{Return, Stop, Volume};
use crate::simulation::groups::history::{Life, PossibleLoss, Time, Trouble};
use crate::simulation::groups::plan::{Layout, PORT, Persistence};
use crate::simulation::groups::story;
use crate::simulation::groups::violation::{Rule, Violation};

/// A supervisor kills a process that has not stopped this long after it was told to.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// A supervisor restarts a process this long after an unexpected exit.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A node whose process is ending or has ended.
pub(super) struct Absence {
    /// Index in the history's disturbances.
    disturbance: usize,
    way: Stop,
    comeback: Return,
    /// The end of the process, once it was seen.
    ended: Option<Time>,
}

impl World {
    pub(super) fn stop(&mut self, node: usize, way: Stop, comeback: Return) {
        let process = self.nodes[node].process.clone().expect("it was started");
        match way {
            Stop::Terminate => {
                self.tell(node, "gets SIGTERM");
                self.nodes[node].terminator.send();
            }
            Stop::Shutdown => drop(
                self.start_client(move |shared| _ = operator::command(shared, node, "SHUTDOWN")),
            ),
            Stop::Kill => {
                self.tell(node, "is killed");
                self.machine.kill(&process);
            }
            Stop::PowerCut => {
                self.tell(node, "loses power");
                self.nodes[node].cut_power(&self.machine, &mut self.dice);
            }
        }
        self.begin_absence(node, way, comeback);
    }

    /// Changes the time from the end of a stopped node's process until its next start.
    pub(super) fn change_return(&mut self, node: usize, after: Option<Duration>) {
        if let Some(absence) = self.absences.get_mut(&node) {
            absence.comeback.after = after;
        }
    }

    fn begin_absence(&mut self, node: usize, way: Stop, comeback: Return) {
        let absence = Absence {
            disturbance: self.disturb(node, Trouble::Outage, Duration::MAX),
            way,
            comeback,
            ended: None,
        };
        self.absences.insert(node, absence);
    }

    /// Does for a node what its supervisor and its operator would.
    pub(super) fn supervise(&mut self, node: usize) -> Result<(), Violation> {
        let now = self.now();
        let process = self.nodes[node].process.clone().expect("it was started");
        let Some(absence) = self.absences.get_mut(&node) else {
            return if process.is_alive() {
                Ok(())
            } else {
                self.note_exit(node, &process)
            };
        };
        if process.is_alive() {
            let told = self.shared.history.borrow().disturbances[absence.disturbance].from;
            if now >= told + GRACE_PERIOD {
                self.tell(node, "has not stopped, and is killed");
                self.machine.kill(&process);
            }
            return Ok(());
        }
        let (ended, after) = (*absence.ended.get_or_insert(now), absence.comeback.after);
        let has_failed = matches!(process.state(), ProcessState::Exited(1..));
        if has_failed
            && absence.way != Stop::Kill
            && !self.nodes[node].may_be_torn
            && !self.had_full_disk(node)
        {
            let name = self.shared.plan.name(node);
            return Err(Rule::NoCrash.broken(format!("{name} has failed to stop cleanly")));
        }
        if after.is_some_and(|after| now >= ended + after) {
            self.restart(node, &process);
        }
        Ok(())
    }

    /// Handles an unexpected exit. It breaks a rule, unless a full disk or a torn file explains it.
    fn note_exit(&mut self, node: usize, process: &Process) -> Result<(), Violation> {
        let end = format!("has ended by itself: {:?}", process.state());
        // A server refuses a damaged AOF. Its operator then gives up the volume.
        let is_damaged = std::mem::take(&mut self.nodes[node].may_be_torn)
            && process.state() == ProcessState::Exited(1)
            && story::last_line_of(&self.shared.plan.name(node)).contains("append only file");
        if !is_damaged && !self.had_full_disk(node) {
            return Err(Rule::NoCrash.broken(format!("{} {end}", self.shared.plan.name(node))));
        }
        self.tell(node, end);
        let comeback = Return {
            after: Some(RESTART_DELAY),
            volume: if is_damaged {
                Volume::Empty
            } else {
                Volume::Same
            },
            has_new_address: false,
        };
        self.begin_absence(node, Stop::Kill, comeback);
        Ok(())
    }

    /// True if the disk of a node was full during its latest process.
    fn had_full_disk(&self, node: usize) -> bool {
        let history = self.shared.history.borrow();
        let life = history.lives[node].last().expect("it was started").started..=self.now();
        let mut own = history.disturbances.iter().filter(|one| one.node == node);
        own.any(|one| one.trouble == Trouble::FullDisk && one.touches(&life))
    }

    fn restart(&mut self, node: usize, former: &Process) {
        let Absence {
            disturbance,
            way,
            comeback,
            ..
        } = self.absences.remove(&node).expect("it is absent");
        let is_clean = former.state() == ProcessState::Exited(0);
        let server = self.shared.plan.servers.get(node);
        // A replica that has loaded a snapshot from the socket has no file of that data until its AOF is rewritten.
        let lacks_base = (self.shared.plan.sync_setting).starts_with("repl-diskless-load")
            && self.nodes[node].has_unfinished_aof();
        let forgotten = match server.map(|server| server.persistence) {
            // A Sentinel has no data.
            None => PossibleLoss::Nothing,
            Some(_) if comeback.volume != Volume::Same || self.had_full_disk(node) => {
                PossibleLoss::Anything
            }
            Some(Persistence::Snapshots) if is_clean => PossibleLoss::Nothing,
            Some(Persistence::Aof(_)) if lacks_base && !is_clean => PossibleLoss::Anything,
            Some(Persistence::Aof(sync)) if way != Stop::PowerCut || sync == "always" => {
                PossibleLoss::Nothing
            }
            Some(Persistence::Snapshots | Persistence::Aof("everysec")) => PossibleLoss::Unsaved,
            Some(_) => PossibleLoss::Anything,
        };
        let mut history = self.shared.history.borrow_mut();
        history.disturbances[disturbance].until = self.now();
        if is_clean && forgotten == PossibleLoss::Nothing && comeback.volume != Volume::New {
            history.disturbances[disturbance].trouble = Trouble::CleanRestart;
        }
        drop(history);
        self.nodes[node].replace_volume(comeback.volume);
        self.nodes[node].copy_disk();
        if comeback.has_new_address {
            self.shared.addresses.borrow_mut()[node] = node_address(self.used_addresses);
            self.used_addresses += 1;
        }
        let (address, volume) = (self.shared.address(node).ip(), comeback.volume);
        self.tell(
            node,
            format_args!("starts at {address} with its volume {volume:?}"),
        );
        self.start(node, forgotten);
        if volume == Volume::New && self.shared.plan.layout == Layout::Cluster {
            self.shared.history.borrow_mut().replaced.push(node);
            self.start_client(move |shared| replacement::add_in_place_of_lost_node(shared, node));
        }
    }

    pub(super) fn start(&mut self, node: usize, forgotten: PossibleLoss) {
        let plan = &self.shared.plan;
        let mut history = self.shared.history.borrow_mut();
        let flags = match plan.servers.get(node) {
            None => vec!["--sentinel".to_owned()],
            Some(server) if !plan.layout.fails_over() => {
                let primary = match history.observations[node].last() {
                    Some(seen) => seen.primary.clone(),
                    None => server.primary.map(|primary| self.shared.host(primary)),
                };
                primary.map_or(Vec::new(), |host| {
                    vec!["--replicaof".to_owned(), host, PORT.to_string()]
                })
            }
            Some(_) => Vec::new(),
        };
        history.lives[node].push(Life {
            started: self.now(),
            host: self.shared.host(node),
            forgotten,
            has_files: self.nodes[node].has_data_files(),
        });
        self.nodes[node].start(&self.machine, self.shared.address(node).ip(), flags);
        if plan.is_behind_nat {
            self.nodes[node].host.put_behind_nat();
        }
    }
}

impl Absence {
    /// False once the process of a node that stays off has ended.
    pub(super) fn will_end(&self) -> bool {
        self.comeback.after.is_some() || self.ended.is_none()
    }
}
