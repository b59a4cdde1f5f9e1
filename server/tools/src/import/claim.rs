//! The right to overwrite a target. An import deletes all keys that its source lacks, so it takes only an empty target, or one
//! that it has marked with `import-from` before: with the selected keys, the source's address, a checksum of its run IDs, the time,
//! and a checksum of each run ID.
//!
//! If the tool ends before the switch, the target leaves import mode by itself, and adds its count of changes to the mark.

use super::SAME_SERVER;
use super::comparison::{Comparison, Notes, only_on_target};
use super::heartbeat::Heartbeat;
use crate::complain;
use crate::live::census::{count_selected, databases};
use crate::live::definitions::{Definitions, Detail};
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Result, Trouble};
use crate::reach::client::{Client, Credentials, text_of};
use crate::reach::identity::Identity;
use crate::reach::location::Address;
use crate::reach::reply::{figure, printable, strings};
use crate::upload::check_database;
use data::resp::info::field;
use persistence::rdb::crc64::crc64;
use runtime::clock::{Instant, unix_now};
use std::time::Duration;

/// Least time between two reads of the target's `import-from`.
const CHECKS: Duration = Duration::from_millis(100);

/// Precedes the `rdb_changes_since_start` that a target adds to the mark.
const STOPPED_AT: &str = " stopped-at=";

pub(super) struct Claim {
    source: String,
    /// True until the user's `--replace` is used up.
    replaces: bool,
    /// True if the user has given `--replace`.
    pub(super) may_replace_definitions: bool,
    /// One for each primary of the target.
    heartbeats: Vec<Heartbeat>,
    /// The value of `import-from`, while the target belongs to this tool.
    mark: Option<String>,
    checked: Instant,
    /// The servers that it has put into import mode.
    marked: Vec<Address>,
    /// The target's first primary when it was last marked. Its replication ID identifies a successor.
    primary: Option<Identity>,
}

fn setting<'m>(mode: &'m [u8], mark: &'m [u8]) -> [&'m [u8]; 6] {
    [
        b"CONFIG",
        b"SET",
        b"import-mode",
        mode,
        b"import-from",
        mark,
    ]
}

/// The value of a parameter. Empty if the server has no such parameter.
fn parameter(side: &mut Side, node: usize, name: &str) -> Result<String> {
    let words = strings(side.ask_node(node, &[b"CONFIG", b"GET", name.as_bytes()])?).map_err(
        |trouble| {
            let address = side.address(node);
            Trouble::Final(format!(
                "{address} must be a Darter that allows CONFIG, but {}",
                String::from(trouble)
            ))
        },
    )?;
    Ok(words
        .get(1)
        .map(|value| printable(value))
        .unwrap_or_default())
}

/// An import that has not reached its switch, as the target's primaries describe it.
#[derive(Default)]
struct Unfinished {
    /// None if there is no such import.
    mark: Option<String>,
    /// True if a primary has left import mode, as it has lost the tool.
    has_stopped: bool,
    /// True if such a primary has got writes since.
    has_later_writes: bool,
}

impl Unfinished {
    fn read(target: &mut Side) -> Result<Unfinished> {
        let mut found = Unfinished::default();
        for node in target.nodes() {
            // The mode comes first: if the server ends it between the two questions, the mark shows that.
            let is_on = parameter(target, node, "import-mode")? == "yes";
            let stored = parameter(target, node, "import-from")?;
            if let Some((mark, changes)) = stored.rsplit_once(STOPPED_AT) {
                let info = target.info(node, "persistence")?.unwrap_or_default();
                found.has_stopped = true;
                found.has_later_writes |=
                    figure(&info, "rdb_changes_since_start") != changes.parse().ok();
                found.mark.get_or_insert_with(|| mark.to_owned());
            } else if is_on {
                found.mark.get_or_insert(stored);
            }
        }
        Ok(found)
    }
}

/// True if the import would overwrite or delete something.
fn has_data(source: &mut Side, target: &mut Side) -> Result<bool> {
    if count_selected(target)? > 0 {
        return Ok(true);
    }
    if target.selection.is_whole() {
        let detail = Detail::common_to(&[target]);
        return Ok(!Definitions::read(target, detail)?.is_empty());
    }
    let detail = Detail::common_to(&[source, target]);
    let of_source = Definitions::read(source, detail)?;
    let of_target = Definitions::read_target(target, detail, &[&of_source])?;
    let conflicts = of_source.conflicts(&of_target, &Definitions::default(), target, detail)?;
    Ok(!conflicts.is_empty())
}

/// True if the import would overwrite or delete one of the target's selected keys.
fn would_change_keys(source: &mut Side, target: &mut Side) -> Result<bool> {
    let notes = &mut Notes::default();
    let mut scanner = Scanner::begin(target)?;
    while let Some(keys) = scanner.next(target)? {
        let mut comparison = Comparison {
            source,
            target,
            notes,
        };
        if !comparison.differing(keys)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The word in the mark that names the process of one server. None if the server hides its run ID.
fn process_word(source: &Side, node: usize) -> Option<String> {
    let run_id = &source.identity(node)?.run_id;
    Some(format!(" {:016x}", crc64(0, run_id.as_bytes())))
}

/// True if a server that may have restarted since the `mark` has less than half of the keys that the target has from it.
fn has_lost_keys(source: &mut Side, target: &mut Side, mark: &str) -> Result<bool> {
    if source.nodes().len() == 1 {
        return Ok(count_selected(source)? < count_selected(target)?.div_ceil(2));
    }
    // For each server, its lost keys minus its present ones. Servers may differ in size by any factor.
    let mut deficits = vec![0i64; source.nodes().len()];
    let mut scanner = Scanner::begin(target)?;
    while let Some(keys) = scanner.next(target)? {
        let surplus = only_on_target(source, target, keys)?;
        for lost in surplus.iter().filter(|surplus| surplus.is_alive) {
            if source.is_pool() {
                // Nothing tells which server had the key.
                deficits.iter_mut().for_each(|deficit| *deficit += 1);
            } else {
                deficits[source.owner(&lost.key)] += 1;
            }
        }
    }
    let is_new =
        |node: &usize| process_word(source, *node).is_none_or(|word| !mark.contains(&word));
    let new_nodes = Vec::from_iter(source.nodes().filter(is_new));
    let mut scanner = Scanner::begin(source)?;
    while new_nodes.iter().any(|node| deficits[*node] > 0) {
        let Some(keys) = scanner.next(source)? else {
            return Ok(true);
        };
        source.begin_batch(&keys)?;
        source.throttle.pay(keys.len() as u64);
        keys.iter().for_each(|key| deficits[source.owner(key)] -= 1);
    }
    Ok(false)
}

impl Claim {
    /// `source` names the import, and ends with a blank.
    pub(super) fn new(source: String, replaces: bool) -> Claim {
        Claim {
            source,
            replaces,
            may_replace_definitions: replaces,
            heartbeats: Vec::new(),
            mark: None,
            checked: Instant::now(),
            marked: Vec::new(),
            primary: None,
        }
    }

    pub(super) fn is_held(&self) -> bool {
        self.mark.is_some()
    }

    /// Checks that nothing of value is overwritten, and puts the target into import mode.
    pub(super) fn take(&mut self, source: &mut Side, target: &mut Side) -> Result<()> {
        for db in databases(source)?.keys() {
            check_database(target, *db)?;
        }
        let origin = format!(
            "{}{:x} ",
            self.source,
            crc64(0, source.run_ids().concat().as_bytes())
        );
        let mut mark = format!("{origin}{}", unix_now().0);
        mark.extend(source.nodes().filter_map(|node| process_word(source, node)));
        if let Some(why) = self.obstacle(source, target, &origin)? {
            self.mark = None;
            return Err(Trouble::Final(why.to_owned()));
        }
        for node in target.nodes() {
            let reply = text_of(target.ask_node(node, &setting(b"yes", mark.as_bytes()))?);
            let address = target.address(node);
            reply.map_err(|why| {
                Trouble::Final(format!(
                    "{address} must be a Darter that allows CONFIG SET import-mode, but {why}"
                ))
            })?;
            if !self.marked.contains(address) {
                self.marked.push(address.clone());
            }
        }
        // A source that hides its run ID may be the target under another address.
        if source.run_ids().is_empty()
            && parameter(source, 0, "import-from").is_ok_and(|found| found == mark)
        {
            for node in target.nodes() {
                text_of(target.ask_node(node, &setting(b"no", b""))?)?;
            }
            return Err(Trouble::Final(SAME_SERVER.to_owned()));
        }
        self.replaces = false;
        self.mark = Some(mark);
        self.primary = target.identity(0).cloned();
        let heartbeats = target
            .nodes()
            .map(|node| Heartbeat::begin(target.open(node)?));
        self.heartbeats = heartbeats.collect::<Result<_>>()?;
        // The target then keeps expired keys until the source removes them, so that both count the same ones.
        target.prefer(&["CLIENT", "IMPORT-SOURCE", "ON"])
    }

    /// The reason why the import must not begin or go on. `origin` is the start of the mark of these very source processes.
    fn obstacle(
        &self,
        source: &mut Side,
        target: &mut Side,
        origin: &str,
    ) -> Result<Option<&'static str>> {
        if self.replaces {
            return Ok(None);
        }
        let unfinished = Unfinished::read(target)?;
        // Clients may have moved in. A target that gets only some keys has had writers all along, so only those keys tell.
        let is_given_up = unfinished.has_later_writes
            && (target.selection.is_whole()
                || !self.is_held() && would_change_keys(source, target)?);
        let stored = match unfinished.mark {
            Some(_) if is_given_up => None,
            None if self.has_successor(target)? => self.mark.clone(),
            stored => stored.filter(|mark| !mark.is_empty()),
        };
        Ok(match stored {
            // Dragonfly has no run IDs, so it may always have restarted.
            Some(mark) if mark.starts_with(origin) && !source.run_ids().is_empty() => None,
            Some(mark) if mark.starts_with(&self.source) => has_lost_keys(source, target, &mark)?.then_some(
                "the source has lost most keys of a server, perhaps in a restart. The target keeps them, unless you add --replace",
            ),
            Some(_) if !target.selection.is_whole() && !unfinished.has_stopped => Some("another import into the target is unfinished. Wait for its end, or add --replace to take over"),
            // After a cut the address may lead to another server, or clients may have moved in.
            _ => has_data(source, target)?.then_some(
                "the target has data, and no unfinished import from this source. --replace overwrites it, and deletes all that the source lacks",
            ),
        })
    }

    /// True if the target is another server that has taken over from the one with this tool's mark. Settings are not replicated.
    fn has_successor(&self, target: &mut Side) -> Result<bool> {
        let Some(former) = self
            .primary
            .as_ref()
            .filter(|former| !target.run_ids().contains(&former.run_id.as_str()))
        else {
            return Ok(false);
        };
        let info = target.info(0, "replication")?.unwrap_or_default();
        Ok(former
            .replication_id
            .as_deref()
            .is_some_and(|id| field(&info, "master_replid2") == Some(id)))
    }

    /// Fails if the user has ended the import, or another tool has taken it over. Clients may use the target since.
    pub(super) fn check(&mut self, target: &mut Side) -> Result<()> {
        if self.checked.elapsed() < CHECKS {
            return Ok(());
        }
        self.checked = Instant::now();
        let unfinished = Unfinished::read(target)?;
        if unfinished.mark == self.mark {
            if unfinished.has_stopped {
                return Err(Trouble::Cut(
                    "the target has left import mode, as it did not hear from this tool".to_owned(),
                ));
            }
            return Ok(());
        }
        // A failover turns the mode off, too.
        target.check_roles()?;
        self.mark = None;
        Err(Trouble::Final(
            "another import has taken over the target, or import-mode was turned off there"
                .to_owned(),
        ))
    }

    /// Ends the import mode, also on servers that were primaries earlier.
    pub(super) fn release(&mut self, target: &mut Side, credentials: &Credentials) -> Result<()> {
        for node in target.nodes() {
            text_of(target.ask_node(node, &setting(b"no", b""))?)?;
            self.marked
                .retain(|address| address != target.address(node));
        }
        self.heartbeats.clear();
        for address in self.marked.drain(..) {
            if let Err(why) = Client::connect(&address, credentials)
                .and_then(|mut client| text_of(client.ask(&setting(b"no", b""))?))
            {
                complain(format_args!(
                    "{why}. If {address} still runs, set import-mode to no there"
                ));
            }
        }
        Ok(())
    }
}
