//! Tells the backups of one source from those of another, so that `--keep` deletes and `restore` chooses only among one's own.
//!
//! No fact about a server lasts: its address changes in a failover, and its IDs in a restart. But they rarely change at once. So
//! each backup records both, and takes the name of its source from an earlier backup that has either in common with it.
//!
//! Either fact alone can mislead, so a successor must also have taken the place of the earlier server: a promoted copy does not
//! succeed a primary that still runs by itself, and a tunnel does not lead to the successor of a server that it has outlived.

use super::now;
use super::reach::client::Client;
use super::reach::endpoint::Endpoint;
use super::reach::identity::Mode;
use super::reach::location::Address;
use super::reach::nodes::nodes;
use super::reach::reply::{figure, printable};
use data::resp::info::{field, replicas};
use data::resp::value_reader::ValueLimits;
use peers::blocking::{BlockingPeer, PeerOptions};
use persistence::backup::inventory::Origin;
use persistence::backup::listing::{Backup, backups, time_in_name};
use persistence::disk::Disk;
use persistence::rdb::crc64::crc64;
use std::io::{self, ErrorKind};
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::Duration;

/// The fields of INFO that name a process, or a history of data that replicas share and snapshots keep.
const ID_FIELDS: [&str; 3] = ["run_id", "master_replid", "master_replid2"];

/// Options for a connection to the server of an earlier backup.
const PROBE: PeerOptions = PeerOptions {
    timeout: Duration::from_secs(2),
    buffer: 1024,
    limits: ValueLimits::DEFAULT,
};

/// The source of a new backup.
pub(super) struct Lineage {
    pub(super) name: String,
    place: String,
    ids: Vec<String>,
    /// The server's INFO; empty if it hides that.
    info: String,
    /// True if the address can only lead to this machine, where no failover moves it.
    is_local: bool,
}

impl Lineage {
    /// Describes the server that `client` has reached. It is named after its place.
    pub(super) fn of(
        client: &mut Client,
        mode: Mode,
        endpoint: &Endpoint,
    ) -> Result<Lineage, String> {
        let place = place_of(endpoint);
        let info = client.info_section("default")?.required();
        let info = info.unwrap_or_default();
        Ok(Lineage {
            name: place.clone(),
            place,
            ids: ids_of(client, &info, mode)?,
            info,
            is_local: client.address().is_local() && endpoint.is_local(),
        })
    }

    /// Takes the name from an earlier backup of the same source in `folder`, if there is one. The server was reached at `address`.
    ///
    /// # Errors
    /// The directory can't be read, or belongs to another source.
    pub(super) fn inherit_name(
        &mut self,
        disk: &dyn Disk,
        folder: &Path,
        address: &Address,
    ) -> Result<(), String> {
        let earlier = match backups(disk, folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            found => found.map_err(|error| format!("can't read {}: {error}", folder.display()))?,
        };
        self.name = self.inherited_name(address, &earlier)?;
        Ok(())
    }

    fn inherited_name(&self, address: &Address, earlier: &[Backup]) -> Result<String, String> {
        let named = || {
            let readable = earlier
                .iter()
                .filter_map(|backup| Some((&backup.path, &backup.inventory.as_ref().ok()?.origin)));
            readable.filter_map(|(path, origin)| Some((path, origin, origin.source_name.as_ref()?)))
        };
        let refusal = |owner: &str| {
            format!(
                "the directory has the backups of another server, '{owner}'. Give {place} a directory of its own. If it has taken \
                 that server's place, add --source-name '{owner}'",
                owner = printable(owner.as_bytes()),
                place = self.place
            )
        };
        let shares_id = |origin| self.ids.iter().any(|id| has_id(origin, id));
        if let Some((_, origin, name)) = named().find(|(_, origin, _)| shares_id(origin)) {
            if self.is_detached_copy_of(origin) {
                return Err(refusal(name));
            }
            return Ok(name.clone());
        }
        if let Some((path, origin, name)) = named().find(|(_, origin, _)| self.has_place(origin)) {
            if self.has_run_beside(path, origin) {
                return Err(refusal(name));
            }
            return Ok(name.clone());
        }
        // A container gets a new host name when it is replaced, and its backups must not stop then. They begin a lineage of their own.
        let may_be_same = origins(earlier).any(|origin| origin.source == address.to_string());
        match named().next() {
            Some((_, _, owner)) if !may_be_same => Err(refusal(owner)),
            _ => Ok(self.place.clone()),
        }
    }

    fn has_place(&self, origin: &Origin) -> bool {
        origin.source_place.as_ref() == Some(&self.place)
    }

    /// True if this server only continues the history of the server in `origin`, which still runs and does not follow it.
    fn is_detached_copy_of(&self, origin: &Origin) -> bool {
        let former_history = field(&self.info, "master_replid2");
        let mut present_ids = self.ids.iter().filter(|id| Some(&id[..]) != former_history);
        if self.has_place(origin) || present_ids.any(|id| has_id(origin, id)) {
            return false;
        }
        if origin.source.contains('/') {
            return is_running(|| BlockingPeer::connect_unix(origin.source.as_ref(), PROBE));
        }
        let mut addresses = origin.source.to_socket_addrs().into_iter().flatten();
        addresses.any(|address| {
            let is_replica = replicas(&self.info).any(|replica| {
                replica.host.parse() == Ok(address.ip()) && replica.port == address.port()
            });
            !is_replica && is_running(|| BlockingPeer::connect(&[address], None, PROBE))
        })
    }

    /// True if this process was running while another one had its local address and gave the backup at `path`.
    fn has_run_beside(&self, path: &Path, origin: &Origin) -> bool {
        let uptime = figure(&self.info, "uptime_in_seconds");
        let started = uptime.map(|seconds| now().0.saturating_sub_unsigned(seconds));
        // Both times are rounded to seconds.
        let is_older = started
            .zip(time_in_name(path))
            .is_some_and(|(started, backup)| started + 1 < backup.0);
        self.is_local && is_older && !origin.source_ids.is_empty()
    }

    pub(super) fn record_in(self, origin: &mut Origin) {
        origin.source_name = Some(self.name);
        origin.source_place = Some(self.place);
        origin.source_ids = self.ids;
    }
}

/// True if a server still accepts connections after it has answered or closed a first one. Linux accepts connections for some
/// milliseconds after the death of a process that used io_uring, and then resets them.
fn is_running(connect: impl Fn() -> io::Result<BlockingPeer>) -> bool {
    let Ok(mut peer) = connect() else {
        return false;
    };
    // There is no login, so no password goes to an address from a file. Any outcome ends the wait.
    let _ = peer.send(&[b"PING"]).and_then(|()| peer.reply());
    connect().is_ok()
}

/// The origins of those backups whose inventories can be read.
pub(super) fn origins(backups: &[Backup]) -> impl Iterator<Item = &Origin> {
    let inventories = backups.iter().flat_map(|backup| &backup.inventory);
    inventories.map(|inventory| &inventory.origin)
}

/// The server as the user has named it. An address that leads to another server on each machine gets the machine's name.
fn place_of(endpoint: &Endpoint) -> String {
    if !endpoint.is_local() {
        return endpoint.to_string();
    }
    let read = |path| std::fs::read(path).unwrap_or_default();
    let host = printable(read("/proc/sys/kernel/hostname").trim_ascii());
    // Machines may have the same host name. Their IDs are confidential, so only a part of a checksum is shown.
    let machine = crc64(0, &read("/etc/machine-id")) >> 32;
    format!("{endpoint} on {host}-{machine:08x}")
}

/// The IDs of the server and of its cluster's nodes, as far as it shows them.
fn ids_of(client: &mut Client, info: &str, mode: Mode) -> Result<Vec<String>, String> {
    let fields = ID_FIELDS.iter().filter_map(|name| field(info, name));
    let mut ids = Vec::from_iter(fields.map(str::to_owned));
    if mode == Mode::ClusterNode {
        let all = nodes(client)?.required().unwrap_or_default();
        ids.extend(all.iter().map(|node| node.id.to_string()));
    }
    ids.retain(|id| is_set(id));
    Ok(ids)
}

/// A server shows zeros for an ID that it does not have.
fn is_set(id: &str) -> bool {
    id.bytes().any(|digit| digit != b'0')
}

fn has_id(origin: &Origin, id: &str) -> bool {
    let mut ids = origin.source_ids.iter().chain(&origin.replication_id);
    is_set(id) && ids.any(|own| own == id)
}

/// The name of the source of one of `all` backups in a directory.
///
/// A stored backup may have no name. Then it belongs to the only source that has had its replication ID, or that is named after
/// a place with its address. Otherwise its address is the name of its source.
pub(super) fn source_name<'b>(origin: &'b Origin, all: &'b [Backup]) -> &'b str {
    if let Some(name) = &origin.source_name {
        return name;
    }
    let is_related = |other: &&Origin| {
        let id = origin.replication_id.as_deref();
        let is_named_after_place = other.source_name == other.source_place;
        is_named_after_place && other.source == origin.source
            || id.is_some_and(|id| has_id(other, id))
    };
    let related = origins(all).filter(is_related);
    let mut names = related.filter_map(|other| other.source_name.as_deref());
    match names.next() {
        Some(name) if names.all(|other| other == name) => name,
        _ => &origin.source,
    }
}
