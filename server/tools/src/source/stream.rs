//! Backup source: the replication stream, with a snapshot and the commands after it.

use super::link::{Link, Position, Request, unwritten};
use super::recorder::Recorder;
use super::{Brought, Failure, Source, origin};
use crate::now;
use crate::progress::ProgressLine;
use crate::reach::client::{Client, Credentials};
use crate::reach::identity::{Identity, Role};
use crate::reach::location::Address;
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use persistence::aof::folder::Folder;
use persistence::aof::manifest::Manifest;
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::moment::Moment;
use persistence::snapshot::reader::{Record, SnapshotReader};
use std::time::Duration;
use storage::log::json_source::{ANNOTATION, Author};

/// Backup source that copies a snapshot, and may record the replication stream after it.
pub(super) struct Stream<'a> {
    pub(super) credentials: &'a Credentials,
    /// Time for which it records.
    pub(super) follow: Duration,
}

/// Names of the files on the server.
struct Names {
    snapshot: String,
    log: Folder,
}

impl Stream<'_> {
    /// Copies only a snapshot, into the file `name`.
    fn pour_snapshot(
        &self,
        mut client: Client,
        mut origin: Origin,
        name: &str,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure> {
        let server = client.identify()?;
        let address = client.address().clone();
        let began = now();
        let mut link = Link::open(client, Request::SnapshotOnly)?;
        let asked = now();
        receive(&mut link, draft, name, progress)?;
        let mut made = asked;
        // Without INFO the link may have joined an earlier snapshot, and only the header tells its time. That save is over now, so
        // the next one has all writes from before the command.
        if server.is_none() {
            if time_of(draft, name, asked) < began {
                drop(link);
                draft.take_last().map_err(unwritten)?;
                link = Link::open(
                    Client::connect(&address, self.credentials)?,
                    Request::SnapshotOnly,
                )?;
                made = now();
                receive(&mut link, draft, name, progress)?;
            }
            made = time_of(draft, name, made);
        }
        (origin.replication_id, origin.replication_offset) =
            link.start.map(|start| (start.id, start.offset)).unzip();
        Ok(Brought {
            origin,
            made,
            fault: None,
        })
    }

    /// The present end of the server's stream. None if the server can't be asked, or has lost its own primary.
    fn offset_of(&self, server: &Identity, address: &Address) -> Option<u64> {
        let mut client = server.reconnect(address, self.credentials).ok()?;
        let now = Identity::of(&mut client).ok()??;
        now.offset.filter(|_| now.role != Role::DetachedReplica)
    }
}

impl Source for Stream<'_> {
    fn pour(
        &mut self,
        mut client: Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure> {
        // A user for replication may be allowed no other command.
        let mut origin = origin(&mut client).unwrap_or_default();
        let names = names(&mut client);
        if self.follow.is_zero() {
            return self.pour_snapshot(client, origin, &names.snapshot, draft, progress);
        }
        let server = client.identify()?;
        let address = client.address().clone();
        let mut link = Link::open(client, Request::SnapshotAndStream)?;
        let asked = now();
        let (base, increment) = (names.log.base_name(1, true), names.log.increment_name(1));
        let inside = |name: &str| names.log.file(name).display().to_string();
        receive(&mut link, draft, &inside(&base), progress).map_err(|why| {
            format!("{why}. With --for, the writes during the copy must fit the server's client-output-buffer-limit for replicas")
        })?;
        origin.recorded_from = Some(now().to_string());
        let mut file = draft.create(&inside(&increment)).map_err(unwritten)?;
        let header = Header::read(draft, &inside(&base)).unwrap_or_default();

        file.write(&header.preface).map_err(unwritten)?;
        draft.reserve().map_err(unwritten)?;
        let start = link.start.clone().or(header.position);
        let offset = start.as_ref().map_or(0, |start| start.offset);
        let server_offset = || self.offset_of(&server.filter(|_| start.is_some())?, &address);
        let recording = Recorder::new(file, offset, asked).follow(
            &mut link,
            self.follow,
            server_offset,
            progress,
        )?;
        drop(link);
        draft.release_reserve().map_err(unwritten)?;
        draft.keep_whole_writes(recording.file).map_err(unwritten)?;
        let mut manifest = Manifest::default();
        manifest.replace_base(base, 1, 0);
        manifest.push_increment(increment, 1);
        let path = names.log.manifest_path().display().to_string();
        draft
            .write(&path, manifest.text().as_bytes())
            .map_err(unwritten)?;
        (origin.replication_id, origin.replication_offset) =
            start.map(|start| (start.id, recording.offset)).unzip();
        // The data can only be restored for a server that reads logs.
        origin.appendonly = true;
        Ok(Brought {
            origin,
            made: recording.until,
            fault: recording.fault,
        })
    }
}

/// The fields of a snapshot's header that tell its time, and describe the replication stream after it.
#[derive(Default)]
struct Header {
    /// The start of the AOF: the database in which the stream continues, and the source of its JSON writes. A replica passes on the
    /// stream of its primary, which does not select the database again.
    preface: Vec<u8>,
    position: Option<Position>,
    made: Option<Moment>,
}

impl Header {
    /// None if the snapshot is unreadable, which its check then reports.
    fn read(draft: &Draft<'_>, name: &str) -> Option<Header> {
        let disk = draft.disk();
        let snapshot = &draft.folder().join(name);
        let (source, size) = (disk.open(snapshot).ok()?, disk.size(snapshot).ok()?);
        let mut reader = SnapshotReader::new(source, size, u32::MAX, false).ok()?;
        let mut preface = Vec::new();
        let mut author = Author::default();
        let mut id = None;
        let mut made = None;
        let mut offset = None;
        while let Ok(Record::Aux(name, text)) = reader.next_record() {
            let text = String::from_utf8_lossy(&text);
            author.take(&name, &text, reader.version());
            match &name[..] {
                b"repl-stream-db" if text != "0" && !text.starts_with('-') => {
                    let words: OwnedArgs = [b"SELECT", text.as_bytes()].into_iter().collect();
                    encode(&words.as_args(), &mut preface);
                }
                b"ctime" => made = text.parse().ok().map(Moment),
                b"repl-id" => id = Some(text.into_owned()),
                b"repl-offset" => offset = text.parse().ok(),
                _ => {}
            }
        }
        if author.of_stream() != author.of_aof() {
            preface.extend(format!("{ANNOTATION}{}\r\n", author.of_stream().name()).as_bytes());
        }
        let position = id.zip(offset).map(|(id, offset)| Position { id, offset });
        Some(Header {
            preface,
            position,
            made,
        })
    }
}

/// The time of a snapshot that had begun by the time `asked`.
fn time_of(draft: &Draft<'_>, name: &str, asked: Moment) -> Moment {
    let made = Header::read(draft, name).and_then(|header| header.made);
    made.map_or(asked, |made| made.min(asked))
}

fn names(client: &mut Client) -> Names {
    let mut name = |parameter, default: &str| {
        client
            .parameter(parameter)
            .ok()
            .filter(|name| !name.is_empty())
            .unwrap_or(default.to_owned())
    };
    let snapshot = name("dbfilename", "dump.rdb");
    let folder = name("appenddirname", "appendonlydir");
    let log = Folder::new(folder, &name("appendfilename", "appendonly.aof"));
    Names { snapshot, log }
}

/// Receives the snapshot.
fn receive(
    link: &mut Link,
    draft: &mut Draft<'_>,
    name: &str,
    progress: &mut ProgressLine,
) -> Result<(), String> {
    let mut file = draft.create(name).map_err(unwritten)?;
    link.receive_snapshot(&mut file, &mut |done, length| match length {
        Some(length) => progress.show("snapshot", done, length),
        None => progress.show_server("snapshot"),
    })?;
    draft.keep(file).map_err(unwritten)
}
