//! A **read view** shows a query the documents as they were at one position, while the index and the keys go on changing.
//!
//! | Before it changes a document | it gives the older views | which then |
//! |---|---|---|
//! | the index | a copy of the indexed values, unless their scans have passed the document | skip the document, and search these copies last |
//! | the key's shard | a copy of the value, if they [keep originals](Keeping) | load their rows from that copy |
//!
//! Invariants:
//! - A view begins between two positions, under the lock of its index.
//! - A scan examines each document of its view once: in the index, or as a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};

use data::time::UnixMillis;
use data::value::ValueRef;
use parking_lot::Mutex;

use super::SharedIndex;
use super::totals::{Garbage, Totals};
use crate::document::Document;
use crate::error::Result;
use crate::expression::Value;
use crate::index::{Contents, FormerDocument, UsedParts};
use crate::pipeline::Load;
use crate::plan::Output;
use crate::{Fetch, Plan};

/// Most memory of the copies of all views of a server, in bytes.
pub const MAX_COPY_BYTES: usize = 256 << 20;
/// Bytes of copies that a view gets in any case, so that a long query can't make short ones fail.
const OWN_BYTES: usize = 1 << 20;
/// [`Keeping::Cheap`] copies only while all copies take less than this many bytes.
const MAX_CHEAP_BYTES: usize = 32 << 20;
/// The largest value that [`Keeping::Cheap`] copies whole, in bytes.
const MAX_CHEAP_VALUE_BYTES: usize = 64 << 10;
/// Up to this many bytes, one copy of a value for all views is cheaper than their columns.
const SMALL_VALUE_BYTES: usize = 2048;
/// Bytes that a view needs to refer to a copy.
const REFERENCE_BYTES: usize = 64;
/// More copies than this are freed in slices.
const FREED_AT_ONCE: usize = 256;

pub(crate) const TOO_MANY_CHANGES: &str = "ERR Too many documents have changed during the query. Load fewer fields, or send it in a transaction";

/// The values that shards copy for a view before they change them.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Keeping {
    /// Most queries end before a document of their reply changes.
    #[default]
    Nothing,
    /// Small values, while they take little memory.
    Cheap,
    All,
}

/// A copy that counts towards [`MAX_COPY_BYTES`].
pub(crate) struct Counted<T> {
    pub copy: T,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl<T> Counted<T> {
    fn new(copy: T, bytes: usize, totals: &Totals) -> Arc<Self> {
        totals.copy_bytes.fetch_add(bytes, Relaxed);
        Arc::new(Counted {
            copy,
            bytes,
            total: totals.copy_bytes.clone(),
        })
    }
}

impl<T> Drop for Counted<T> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

/// The former value of a key.
pub(crate) enum Original {
    Whole(Fetch),
    /// Only the single values of a query's rows, for each of its legs. [`Load::All`] is missing.
    Columns(Result<Vec<Vec<Value>>>),
}

/// A key with the version of its value, which is 0 if the index does not cover it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyVersion {
    pub(crate) version: u64,
    pub(crate) key_hash: u64,
}

/// The first document that a query has yet to examine. Each leg scans all ids in ascending order.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ScanPlace {
    leg: usize,
    id: u32,
}

struct Changed {
    document: Arc<Counted<Arc<FormerDocument>>>,
    /// The place of the scan at the time of the change.
    scan: ScanPlace,
}

#[derive(Default)]
pub(super) struct Copies {
    scan: ScanPlace,
    changed: Vec<Changed>,
    /// Memory of its copies, some of which other views share.
    bytes: usize,
    keeping: Keeping,
    /// The keys of the rows that earlier attempts of the query were loading.
    likely_keys: BTreeSet<Vec<u8>>,
    originals: BTreeMap<KeyVersion, Arc<Counted<Original>>>,
}

impl Copies {
    /// True if it may get a further copy of this many `bytes`, while all copies of the server should stay within `limit`.
    fn has_room(&self, bytes: usize, limit: usize, totals: &Totals) -> bool {
        self.bytes + bytes <= OWN_BYTES || totals.copy_bytes.load(Relaxed) + bytes <= limit
    }

    fn add_original(&mut self, version: KeyVersion, original: Arc<Counted<Original>>) {
        self.bytes += original.bytes;
        self.originals.insert(version, original);
    }

    /// Frees about `count` of them. Returns true if none is left.
    pub(super) fn release_some(&mut self, count: usize) -> bool {
        (0..count).any(|_| self.changed.pop().is_none() && self.originals.pop_last().is_none())
    }
}

/// The state of the index at which a view has begun.
#[derive(Clone, Copy)]
pub(crate) struct Beginning {
    pub revision: u64,
    pub documents: usize,
    /// True if it has indexed fields that have expired at the view's time.
    pub has_expired_fields: bool,
    /// No document of the view has a later version.
    pub last_version: u64,
    /// True if no update was waiting. Until a later version exists, all keys then have the values of the view.
    pub is_current: bool,
}

pub(crate) struct ReadView {
    plan: Arc<Plan>,
    /// The time for expiry.
    pub now: UnixMillis,
    /// It begins once the index has the updates up to this position.
    position: AtomicU64,
    beginning: OnceLock<Beginning>,
    used_parts: OnceLock<UsedParts>,
    copies: Mutex<Copies>,
    /// True if there was no room for a changed document.
    has_overflowed: AtomicBool,
}

impl ReadView {
    pub(crate) fn position(&self) -> u64 {
        self.position.load(SeqCst)
    }

    pub(crate) fn set_position(&self, position: u64) {
        self.position.store(position, SeqCst);
    }

    pub(crate) fn beginning(&self) -> Option<&Beginning> {
        self.beginning.get()
    }

    /// Begins at these contents, unless it has begun.
    pub(super) fn begin(&self, contents: &Contents, index: &SharedIndex) {
        self.beginning.get_or_init(|| Beginning {
            revision: contents.documents.revision,
            documents: contents.documents.len(),
            has_expired_fields: contents.alarms.due(self.now).next().is_some(),
            // An update is in the inbox before its version counts, so the inbox is read second.
            last_version: index.last_version(),
            is_current: !index.has(super::totals::Chore::Updates),
        });
    }

    pub(crate) fn used_parts(&self) -> &UsedParts {
        self.used_parts.get_or_init(|| {
            let plan = &self.plan;
            let mut used = UsedParts {
                words: matches!(plan.output, Output::Spelling(_)),
                ..UsedParts::default()
            };
            for field in plan.searched_fields() {
                used.fields.insert(field as u32);
                used.words |= plan.index.definition.fields[field].is_text();
            }
            for load in self.loads() {
                match load {
                    Load::Field(field, _) => _ = used.fields.insert(*field as u32),
                    Load::MatchedTerms => used.words = true,
                    _ => {}
                }
            }
            let mut patterns = plan.legs.iter().flat_map(|leg| &leg.filter.patterns);
            used.suffixes = patterns.any(|pattern| pattern.has_suffixes);
            used
        })
    }

    fn loads(&self) -> impl Iterator<Item = &Load> {
        self.plan.legs.iter().flat_map(|leg| &leg.loads)
    }

    /// Notes that the scan of a leg has examined the ids below `id`. The index must still be locked.
    pub(crate) fn note_scan(&self, leg: usize, id: u32) {
        self.copies.lock().scan = ScanPlace { leg, id };
    }

    /// Number of the documents that have changed so far. Fails if there was no room for one.
    pub(crate) fn changes(&self) -> Result<usize> {
        if self.has_overflowed.load(Relaxed) {
            return Err(TOO_MANY_CHANGES.into());
        }
        Ok(self.copies.lock().changed.len())
    }

    /// Of these `changes`, the documents among `ids` that have changed before the scan of a leg reached them. The view must be open.
    pub(crate) fn missed(
        &self,
        leg: usize,
        ids: &Range<u32>,
        changes: Range<usize>,
    ) -> Vec<Arc<FormerDocument>> {
        let is_missed = |changed: &&Changed| {
            let id = changed.document.copy.id;
            ids.contains(&id) && ScanPlace { leg, id } >= changed.scan
        };
        self.copies.lock().changed[changes]
            .iter()
            .filter(is_missed)
            .map(|changed| changed.document.copy.clone())
            .collect()
    }

    pub(crate) fn original(&self, version: KeyVersion) -> Option<Arc<Counted<Original>>> {
        self.copies.lock().originals.get(&version).cloned()
    }

    fn has_yet_to_examine(&self, contents: &Contents, id: u32) -> bool {
        let leg = self.plan.legs.len() - 1;
        self.beginning().is_some_and(|beginning| {
            contents
                .documents
                .is_unchanged_since(id, beginning.revision)
        }) && ScanPlace { leg, id } >= self.copies.lock().scan
    }

    fn columns_of(&self, value: ValueRef<'_>) -> Result<Vec<Vec<Value>>> {
        let plan = &self.plan;
        let document =
            Document::for_index(&plan.index.definition, value, self.now).ok_or(TOO_MANY_CHANGES)?;
        let of_leg = |leg: &crate::plan::Leg| {
            leg.loads
                .iter()
                .map(|load| match load {
                    Load::All => Ok(Value::Missing),
                    _ => plan.loader(leg).of_document(load, document),
                })
                .collect()
        };
        plan.legs.iter().map(of_leg).collect()
    }
}

/// Copies a document of the index for the views that still need it. Returns the work.
pub(super) fn copy_before_update(
    views: &[Arc<ReadView>],
    contents: &Contents,
    key: &[u8],
    totals: &Totals,
) -> usize {
    let Some(id) = contents.documents.keys.find(key) else {
        return 0;
    };
    let work = 30 * views.len();
    let views = Vec::from_iter(
        views
            .iter()
            .filter(|view| view.has_yet_to_examine(contents, id)),
    );
    if views.is_empty() {
        return work;
    }
    let document = contents.copy_document(
        id,
        &Vec::from_iter(views.iter().map(|view| view.used_parts())),
    );
    let bytes = document.bytes() + REFERENCE_BYTES * views.len();
    let document = Counted::new(Arc::new(document), bytes, totals);
    for view in views {
        let copies = &mut *view.copies.lock();
        if copies.has_room(0, MAX_COPY_BYTES, totals) {
            copies.bytes += bytes;
            copies.changed.push(Changed {
                document: document.clone(),
                scan: copies.scan,
            });
        } else {
            view.has_overflowed.store(true, Relaxed);
        }
    }
    work + 2 * bytes
}

/// The views of one index.
#[derive(Default)]
pub(super) struct ReadViews {
    open: Mutex<Vec<Arc<ReadView>>>,
    /// Number of those that keep originals.
    keeping: AtomicUsize,
}

impl ReadViews {
    pub(super) fn all(&self) -> Vec<Arc<ReadView>> {
        self.open.lock().clone()
    }

    pub(super) fn keep_originals(&self) -> bool {
        self.keeping.load(SeqCst) > 0
    }
}

/// Keeps a view open. Tasks that are on shards may refer to the view for longer.
pub(crate) struct OpenView {
    pub view: Arc<ReadView>,
    index: Arc<SharedIndex>,
}

impl OpenView {
    /// A view that can't begin before it has got a [position](ReadView::set_position).
    pub(crate) fn new(index: &Arc<SharedIndex>, plan: &Arc<Plan>, now: UnixMillis) -> OpenView {
        let view = Arc::new(ReadView {
            plan: plan.clone(),
            now,
            position: u64::MAX.into(),
            beginning: OnceLock::new(),
            used_parts: OnceLock::new(),
            copies: Mutex::default(),
            has_overflowed: false.into(),
        });
        index.views.open.lock().push(view.clone());
        OpenView {
            view,
            index: index.clone(),
        }
    }

    /// Lets the shards keep the whole values of these keys, even if they are large.
    pub(crate) fn prefer(&self, keys: BTreeSet<Vec<u8>>) {
        self.view.copies.lock().likely_keys = keys;
    }

    /// Lets the shards keep at least these originals from now on.
    pub(crate) fn keep(&self, wanted: Keeping) {
        let keeping = &mut self.view.copies.lock().keeping;
        if *keeping < wanted
            && self.view.loads().any(Load::may_need_document)
            && std::mem::replace(keeping, wanted) == Keeping::Nothing
        {
            self.index.views.keeping.fetch_add(1, SeqCst);
            self.index.totals.keeping_views.fetch_add(1, SeqCst);
        }
    }
}

impl Drop for OpenView {
    fn drop(&mut self) {
        let SharedIndex { views, totals, .. } = &*self.index;
        let mut open = views.open.lock();
        if let Some(at) = open.iter().rposition(|view| Arc::ptr_eq(view, &self.view)) {
            open.swap_remove(at);
        }
        drop(open);
        let copies = std::mem::take(&mut *self.view.copies.lock());
        if copies.keeping != Keeping::Nothing {
            views.keeping.fetch_sub(1, SeqCst);
            totals.keeping_views.fetch_sub(1, SeqCst);
        }
        if copies.changed.len() + copies.originals.len() > FREED_AT_ONCE {
            totals.garbage.push(Garbage::Copies(copies));
        }
    }
}

/// The views of one index that need the present value of a key, which is about to change. A view that gets no copy notices that if
/// it loads the document.
pub struct Keepers<'a> {
    views: Vec<Arc<ReadView>>,
    key: &'a [u8],
    version: KeyVersion,
    totals: Arc<Totals>,
}

impl<'a> Keepers<'a> {
    /// None if no view needs the value.
    pub(super) fn of(index: &SharedIndex, key: &'a [u8], version: KeyVersion) -> Option<Self> {
        let needs_copy = |view: &&Arc<ReadView>| {
            let copies = view.copies.lock();
            copies.keeping != Keeping::Nothing
                && view
                    .beginning()
                    .is_none_or(|beginning| version.version <= beginning.last_version)
                && !copies.originals.contains_key(&version)
        };
        let views = Vec::from_iter(index.views.open.lock().iter().filter(needs_copy).cloned());
        (!views.is_empty()).then(|| Keepers {
            views,
            key,
            version,
            totals: index.totals.clone(),
        })
    }

    /// True if a view gets a copy of this many `bytes`. A copy `is_spare` if it is of use only if the document is in the reply.
    fn admits(&self, view: &ReadView, bytes: usize, is_spare: bool) -> bool {
        let copies = view.copies.lock();
        let limit = match copies.keeping {
            Keeping::All if !is_spare || copies.likely_keys.contains(self.key) => MAX_COPY_BYTES,
            Keeping::All => MAX_COPY_BYTES / 2,
            Keeping::Cheap if bytes <= MAX_CHEAP_VALUE_BYTES => MAX_CHEAP_BYTES,
            Keeping::Cheap | Keeping::Nothing => return false,
        };
        copies.has_room(bytes, limit, &self.totals)
    }

    /// Gives the views a value of this many `bytes` that is in memory.
    pub fn keep(mut self, value: ValueRef<'_>, bytes: usize) {
        for view in std::mem::take(&mut self.views) {
            let wants_whole =
                bytes <= SMALL_VALUE_BYTES || view.loads().any(|load| *load == Load::All);
            if wants_whole && self.admits(&view, bytes, true) {
                self.views.push(view);
            } else if self.admits(&view, 0, false) {
                let columns = view.columns_of(value);
                let bytes: usize = columns.iter().flatten().flatten().map(Value::size).sum();
                let original = Counted::new(
                    Original::Columns(columns),
                    bytes + 2 * REFERENCE_BYTES,
                    &self.totals,
                );
                view.copies.lock().add_original(self.version, original);
            }
        }
        self.keep_fetched(bytes, || {
            let copy = Fetch::default();
            copy.finish(Ok(value.to_owned()));
            copy
        });
    }

    /// Gives the views a whole value of this many `bytes`, which may come from a disk.
    pub fn keep_fetched(self, bytes: usize, fetch: impl FnOnce() -> Fetch) {
        let views = Vec::from_iter(
            self.views
                .iter()
                .filter(|view| self.admits(view, bytes, false)),
        );
        if !views.is_empty() {
            let bytes = bytes + REFERENCE_BYTES * (2 + views.len());
            let original = Counted::new(Original::Whole(fetch()), bytes, &self.totals);
            for view in views {
                view.copies
                    .lock()
                    .add_original(self.version, original.clone());
            }
        }
    }
}
