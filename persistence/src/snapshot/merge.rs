//! Joins parts of several snapshots of database 0 into one, as for the nodes of a cluster. It also takes keys from DUMP.

use engine::ordered::{ColdSort, OrderedMap};
use std::io::{self, Read, Write};

use engine::search::schema::{Definition, WordLists};
use engine::time::UnixMillis;

use super::LoadFault;
use super::header::Header;
use super::reader::{Portion, RawKey, Record, SnapshotReader};
use super::stream::SnapshotStream;
use crate::rdb::format::{Version, opcode};
use crate::rdb::writer::Writer;
use crate::rdb::{payload, values};

/// Number of bytes to write at once.
const BLOCK: usize = 1 << 20;

/// Gets the source of each new library. Returns false if it shares its name or a function with a library that it has admitted.
pub type AdmitLibrary = Box<dyn FnMut(&[u8]) -> bool>;

/// A snapshot that is being put together.
pub struct Merge<W> {
    out: SnapshotStream<W>,
    version: Version,
    /// The sources of the function libraries, by their first lines, which have their names.
    libraries: OrderedMap<Vec<u8>, Vec<u8>>,
    admit_library: AdmitLibrary,
    indexes: OrderedMap<Vec<u8>, Definition>,
    /// The words of all snapshots, which are written as one record at the end.
    dictionaries: WordLists,
    left_out: Vec<String>,
}

impl<W: Write> Merge<W> {
    /// Begins a snapshot that can hold the values of all these versions.
    pub fn begin(
        out: W,
        versions: &[Version],
        now: UnixMillis,
        admit_library: AdmitLibrary,
    ) -> io::Result<Self> {
        // From version 12 on, Redis has types that Valkey's format lacks.
        let rank = |it: &Version| (*it >= Version::V12 && !it.is_valkey(), *it);
        let version = versions
            .iter()
            .copied()
            .max_by_key(rank)
            .unwrap_or(Version::V10);
        let mut header = Header::empty(version);
        header.aux.push(("ctime", now.seconds().to_string()));
        let mut out = SnapshotStream::begin(out, &header, true)?;
        out.append(&[opcode::SELECT_DB, 0])?;
        Ok(Merge {
            out,
            version,
            libraries: OrderedMap::new(),
            admit_library,
            indexes: OrderedMap::new(),
            dictionaries: WordLists::default(),
            left_out: Vec::new(),
        })
    }

    /// Adds the functions of a snapshot, and its wanted keys. `progress` gets the bytes read so far.
    ///
    /// # Errors
    /// It can't be loaded, or the output fails.
    pub fn add(
        &mut self,
        mut reader: SnapshotReader<impl Read>,
        is_wanted: impl Fn(&[u8]) -> bool,
        mut progress: impl FnMut(u64),
    ) -> Result<(), LoadFault> {
        let mut bytes = Vec::new();
        loop {
            match reader.next_record()? {
                Record::Key(key) if is_wanted(&key.key) => self.key(&key, &mut bytes)?,
                Record::Key(_) | Record::Aux(..) => {}
                Record::Dropped(what, _) => self.left_out.push(what),
                Record::Indexes(all) => self.indexes(all, &mut bytes),
                Record::Dictionaries(all) => self.dictionaries.merge(&all),
                Record::Function(source) => self.library(source, &mut bytes),
                Record::End => return Ok(self.out.append(&bytes)?),
            }
            if bytes.len() >= BLOCK {
                self.out.append(&bytes)?;
                bytes.clear();
                progress(reader.offset());
            }
        }
    }

    /// Adds function libraries, search indexes and their dictionaries.
    pub fn add_definitions(
        &mut self,
        libraries: Vec<Vec<u8>>,
        indexes: Vec<Definition>,
        dictionaries: &WordLists,
    ) -> io::Result<()> {
        self.dictionaries.merge(dictionaries);
        let mut bytes = Vec::new();
        self.indexes(indexes, &mut bytes);
        for source in libraries {
            self.library(source, &mut bytes);
        }
        self.out.append(&bytes)
    }

    /// Selects the database of the following keys.
    pub fn select(&mut self, db: u32) -> io::Result<()> {
        let mut bytes = vec![opcode::SELECT_DB];
        Writer::new(&mut bytes, self.version, true).number(db.into());
        self.out.append(&bytes)
    }

    /// Adds a key with the payload of DUMP.
    pub fn add_dumped(
        &mut self,
        key: &[u8],
        expiry: Option<UnixMillis>,
        dumped: &[u8],
    ) -> Result<(), LoadFault> {
        let typed = payload::verify(dumped, payload::Check::Whole)?;
        let layout = typed
            .first()
            .and_then(|code| payload::layout_of(*code, payload::version_of(dumped)))
            .ok_or(LoadFault::Signature)?;
        let raw = RawKey {
            db: 0,
            expiry,
            usage: None,
            key: key.into(),
            layout,
            value: &typed[1..],
            portion: Portion::Whole,
            offset: 0,
        };
        let mut bytes = Vec::new();
        self.key(&raw, &mut bytes)?;
        Ok(self.out.append(&bytes)?)
    }

    fn key(&self, raw: &RawKey<'_>, bytes: &mut Vec<u8>) -> Result<(), LoadFault> {
        let mut writer = Writer::new(bytes, self.version, true);
        let type_at = raw.write_head(&mut writer);
        if raw.layout.since() > self.version.max(Version::V12) {
            bytes[type_at] =
                values::write_within_version(raw.decode()?.as_ref(), &mut writer).code();
        } else {
            writer.raw(raw.value);
        }
        Ok(())
    }

    fn indexes(&mut self, mut all: Vec<Definition>, bytes: &mut Vec<u8>) {
        let differing = all.iter().filter(|index| {
            let known = self.indexes.get(&index.name);
            known.is_some_and(|known| known.without_epsilons() != index.without_epsilons())
        });
        self.left_out.extend(differing.map(|it| {
            format!(
                "another node's version of the index `{}`",
                it.name.escape_ascii()
            )
        }));
        all.retain(|it| !self.indexes.contains_key(&it.name));
        values::module::indexes::write(&all, &mut Writer::new(bytes, self.version, true));
        self.indexes
            .extend(all.into_iter().map(|it| (it.name.clone(), it)));
    }

    fn library(&mut self, source: Vec<u8>, bytes: &mut Vec<u8>) {
        let line = source
            .split(|it| *it == b'\n')
            .next()
            .unwrap_or_default()
            .trim_ascii();
        match self.libraries.get(line) {
            Some(known) if *known == source => {}
            Some(_) => self.left_out.push(format!(
                "another node's version of the library `{}`",
                line.escape_ascii()
            )),
            None => {
                if !(self.admit_library)(&source) {
                    self.left_out.push(format!(
                        "the library `{}`, as another node's library has its name or one of its functions",
                        line.escape_ascii()
                    ));
                    return;
                }
                let mut writer = Writer::new(bytes, self.version, true);
                writer.raw(&[opcode::FUNCTION]);
                writer.string(&source);
                self.libraries.insert(line.to_vec(), source);
            }
        }
    }

    /// Ends the snapshot. Returns a description of each thing that it could not take.
    pub fn finish(mut self) -> io::Result<Vec<String>> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, self.version, true);
        values::module::indexes::write_dictionaries(&self.dictionaries, &mut writer);
        self.out.append(&bytes)?;
        self.out.finish()?;
        self.left_out.cold_sort();
        self.left_out.dedup();
        Ok(self.left_out)
    }
}
