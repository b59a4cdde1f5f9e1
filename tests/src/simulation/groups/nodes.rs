//! A server or a Sentinel with its host and its disk, over all its restarts.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engine::random::Random;
use persistence::disk::{Disk, MemoryDisk, PowerCut, folder_of};
use runtime::simulation::{Host, Process, Simulation};

use super::boot::{self, CONFIGURATION, DIRECTORY, Terminator};
use super::events::Volume;
use crate::seeds::one_of;

pub(super) struct Node {
    name: String,
    /// The first text of its configuration file.
    configuration: String,
    pub(super) host: Rc<Host>,
    has_power: bool,
    /// True if a power cut may have left garbage at the ends of its files.
    pub(super) may_be_torn: bool,
    pub(super) disk: MemoryDisk,
    /// A copy of the disk from an earlier time.
    old_disk: MemoryDisk,
    sync_micros: Arc<AtomicU64>,
    /// The latest process.
    pub(super) process: Option<Rc<Process>>,
    pub(super) terminator: Terminator,
}

impl Node {
    /// A node that has only its configuration file, and no power yet.
    pub(super) fn new(name: String, address: IpAddr, configuration: &str) -> Node {
        let disk = MemoryDisk::default();
        disk.put(Path::new(CONFIGURATION), configuration.as_bytes());
        Node {
            host: Host::new(&name, address, Arc::new(disk.clone())),
            name,
            configuration: configuration.to_owned(),
            has_power: false,
            may_be_torn: false,
            disk,
            old_disk: MemoryDisk::default(),
            sync_micros: Arc::default(),
            process: None,
            terminator: Terminator::default(),
        }
    }

    pub(super) fn set_sync_time(&self, time: Duration) {
        self.sync_micros
            .store(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// True if the disk has a snapshot or an AOF.
    pub(super) fn has_data_files(&self) -> bool {
        let names = self.disk.names();
        names
            .iter()
            .any(|name| name.ends_with("dump.rdb") || name.ends_with("appendonly.aof.manifest"))
    }

    /// True if the disk has the increment of a new AOF whose first base file was never finished.
    pub(super) fn has_unfinished_aof(&self) -> bool {
        let mut names = self.disk.names().into_iter();
        names.any(|name| name.ends_with("temp-appendonly.aof.incr"))
    }

    /// Makes the copy with which [`Volume::Old`] returns.
    pub(super) fn copy_disk(&mut self) {
        self.old_disk = self.disk.after_kill();
    }

    /// Cuts the power. The disk keeps a random part of what was not synced.
    pub(super) fn cut_power(&mut self, machine: &Simulation, dice: &mut Random) {
        if std::mem::take(&mut self.has_power) {
            machine.cut_power(&self.host);
            let torn = one_of(dice, &[0, 0, 0, 5]);
            self.may_be_torn |= torn > 0;
            self.disk.cut_power(PowerCut {
                names: one_of(dice, &[0, 1, 2, usize::MAX]),
                bytes: one_of(dice, &[0, 10, 100, 1000, usize::MAX]),
                torn,
            });
        }
    }

    /// Replaces the files of a node without a process.
    pub(super) fn replace_volume(&self, volume: Volume) {
        if volume == Volume::Same {
            return;
        }
        // The server names its configuration files by absolute paths, and its data files by relative ones.
        let is_data = |name: &&PathBuf| !name.starts_with(DIRECTORY);
        self.disk.fail_after(None);
        let is_lost = |name: &&PathBuf| volume == Volume::New || is_data(name);
        for name in self.disk.names().iter().filter(is_lost) {
            self.disk.remove(name).expect("the file exists");
            let folder = folder_of(name);
            self.disk.sync_folder(folder).expect("the disk works");
        }
        if volume == Volume::New {
            self.disk
                .put(Path::new(CONFIGURATION), self.configuration.as_bytes());
        }
        if volume == Volume::Old {
            for name in self.old_disk.names().iter().filter(is_data) {
                let bytes = self.old_disk.read(name).expect("the file exists");
                self.disk.put(name, &bytes);
            }
        }
    }

    /// Starts a process. A host without power starts first, at `address`.
    pub(super) fn start(&mut self, machine: &Simulation, address: IpAddr, flags: Vec<String>) {
        if !std::mem::replace(&mut self.has_power, true) {
            let micros = self.sync_micros.clone();
            self.disk.delay_syncs(move || {
                runtime::thread::sleep(Duration::from_micros(micros.load(Ordering::Relaxed)));
            });
            self.host = Host::new(&self.name, address, Arc::new(self.disk.clone()));
            machine.add_host(&self.host);
            machine.set_name(&self.name, address);
        }
        self.terminator = Terminator::default();
        let terminator = self.terminator.clone();
        self.process = Some(machine.start(&self.host, move || boot::main(&flags, terminator)));
    }
}
