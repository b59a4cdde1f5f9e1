//! Tells the backups of one source from those of another, so that `--keep` deletes and `restore` chooses only among one's own.
//!
//! No fact about a server lasts: its address changes in a failover, and its IDs in a restart. But they rarely change at once. So
//! each backup records both, and takes the name of its source from an earlier backup that has either in common with it.

use super::reach::client::Client;
use super::reach::endpoint::Endpoint;
use super::reach::identity::Mode;
use super::reach::location::Address;
use super::reach::nodes::nodes;
use super::reach::reply::{field, printable};
use persistence::backup::inventory::Origin;
use persistence::backup::listing::{Backup, backups};
use persistence::disk::Disk;
use persistence::rdb::crc64::crc64;
use std::io::ErrorKind;
use std::path::Path;

/// The fields of INFO that name a process, or a history of data that replicas share and snapshots keep.
const ID_FIELDS: [&str; 3] = ["run_id", "master_replid", "master_replid2"];

/// The source of a new backup.
pub(super) struct Lineage {
    pub(super) name: String,
    place: String,
    ids: Vec<String>,
}

impl Lineage {
    /// Describes the server that `client` has reached. It is named after its place.
    pub(super) fn of(
        client: &mut Client,
        mode: Mode,
        endpoint: &Endpoint,
    ) -> Result<Lineage, String> {
        let place = place_of(endpoint);
        Ok(Lineage {
            name: place.clone(),
            place,
            ids: ids_of(client, mode)?,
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
        self.name = inherited_name(&self.place, &self.ids, address, &earlier)?;
        Ok(())
    }

    pub(super) fn record_in(self, origin: &mut Origin) {
        origin.source_name = Some(self.name);
        origin.source_place = Some(self.place);
        origin.source_ids = self.ids;
    }
}

/// The origins of those backups whose inventories can be read.
pub(super) fn origins(backups: &[Backup]) -> impl Iterator<Item = &Origin> {
    let inventories = backups.iter().flat_map(|backup| &backup.inventory);
    inventories.map(|inventory| &inventory.origin)
}

fn inherited_name(
    place: &str,
    ids: &[String],
    address: &Address,
    earlier: &[Backup],
) -> Result<String, String> {
    let named = || origins(earlier).filter(|origin| origin.source_name.is_some());
    let predecessor = named()
        .find(|origin| ids.iter().any(|id| has_id(origin, id)))
        .or_else(|| named().find(|origin| origin.source_place.as_deref() == Some(place)));
    if let Some(name) = predecessor.and_then(|origin| origin.source_name.clone()) {
        return Ok(name);
    }
    // A container gets a new host name when it is replaced, and its backups must not stop then. They begin a lineage of their own.
    let may_be_same = origins(earlier).any(|origin| origin.source == address.to_string());
    match named().find_map(|origin| origin.source_name.as_deref()) {
        Some(owner) if !may_be_same => Err(format!(
            "the directory has the backups of another server, '{owner}'. Give {place} a directory of its own. If it has taken \
             that server's place, add --source-name '{owner}'",
            owner = printable(owner.as_bytes())
        )),
        _ => Ok(place.to_owned()),
    }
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
fn ids_of(client: &mut Client, mode: Mode) -> Result<Vec<String>, String> {
    let info = client.info_section("default")?.required();
    let info = info.unwrap_or_default();
    let fields = ID_FIELDS.iter().filter_map(|name| field(&info, name));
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
/// Earlier releases recorded no name. Such a backup belongs to the only source that has had its address or its replication ID, or
/// else to a source that is named after its address.
pub(super) fn source_name<'b>(origin: &'b Origin, all: &'b [Backup]) -> &'b str {
    if let Some(name) = &origin.source_name {
        return name;
    }
    let is_related = |other: &&Origin| {
        let id = origin.replication_id.as_deref();
        other.source == origin.source || id.is_some_and(|id| has_id(other, id))
    };
    let related = origins(all).filter(is_related);
    let mut names = related.filter_map(|other| other.source_name.as_deref());
    match names.next() {
        Some(name) if names.all(|other| other == name) => name,
        _ => &origin.source,
    }
}
