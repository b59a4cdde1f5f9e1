//! A command that moves a large value waits for the snapshot, and one that borrows it does not. Neither saves the value in one piece.

use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::key::partition::Partitioning;
use engine::key::placement::Placement;
use engine::keyspace::entry::{Entry, EntryMut};
use engine::keyspace::key::HashSeed;
use engine::keyspace::walk::Sink;
use engine::limits::Limits;
use engine::order::block::Client;
use engine::order::core::{Core, Request};
use engine::order::{LinkDirectory, ShardId, Stamp, Tag};
use engine::shard::waiting::Descriptor;
use engine::shard::{DbIndex, Shard};

/// A snapshot that has not got to any value yet.
struct NotBegun;

impl Sink for NotBegun {
    fn entry(&mut self, _: EntryMut<'_>) {
        panic!("the value is saved in one piece");
    }

    fn is_long(&self, _: Entry<'_>) -> bool {
        true
    }

    fn piece(&mut self, _: EntryMut<'_>) -> bool {
        panic!("a command saves the value");
    }

    fn end(self: Box<Self>) {}
}

/// A snapshot that never gets to the end of its first value.
struct Endless;

impl Sink for Endless {
    fn entry(&mut self, _: EntryMut<'_>) {}

    fn is_long(&self, _: Entry<'_>) -> bool {
        true
    }

    fn piece(&mut self, _: EntryMut<'_>) -> bool {
        true
    }

    fn end(self: Box<Self>) {}
}

/// Submits a command, and runs the requests that it has for its own core.
fn submit(core: &mut Core, line: &str) {
    let request = Request {
        client: Client {
            connection: 1,
            place: 0,
        },
        caller: Default::default(),
        db: DbIndex(0),
        socket: Descriptor::NONE,
        must_travel: false,
        now: Default::default(),
    };
    let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
    let command = table().top(words.as_args().at(0)).expect(line);
    core.submit(request, command, &words.as_args(), &mut Vec::new());
    let sender = core.me();
    let mut blocks = Vec::new();
    core.take_requests(|to, block| blocks.extend((to == sender).then_some(block)));
    for block in blocks {
        core.run_block(
            Tag {
                stamp: Stamp(1),
                sender,
                place: 0,
            },
            block,
            request.now,
        );
    }
}

#[test]
fn only_commands_that_move_a_value_wait_for_the_snapshot() {
    server::commands::register(&data_commands::rows());
    let placement = Placement::even(2);
    let holder = placement.of_key(b"b");
    assert_eq!((holder, placement.of_key(b"a")), (ShardId(0), ShardId(1)));
    let members = Vec::from_iter((0..1000).map(|number| format!("m{number}"))).join(" ");
    for (call, waits) in [
        ("SINTER b #", false),
        ("SINTERCARD 2 b #", false),
        ("ZDIFF 2 # b", false),
        ("SUNIONSTORE # b", false),
        ("RENAME b #", true),
        ("MOVE b 1", true),
        ("COPY b #", false),
        ("SISMEMBER b #", false),
    ] {
        for other in ["{b}near", "a"] {
            let shard = Shard::new(HashSeed(1), 2, Limits::default());
            let links = LinkDirectory::new(Partitioning::even(2));
            let mut core = Core::new(holder, placement.clone(), shard, links);
            submit(&mut core, &format!("SADD b {members}"));
            core.shard().begin_snapshot(|_| Box::new(NotBegun));
            submit(&mut core, &call.replace('#', other));
            assert_eq!(
                core.has_snapshot_reservations(),
                waits,
                "{call} with {other}"
            );
        }
    }
}

#[test]
fn no_command_waits_for_a_snapshot_that_waits_for_a_lent_value() {
    server::commands::register(&data_commands::rows());
    let shard = Shard::new(HashSeed(1), 1, Limits::default());
    let links = LinkDirectory::new(Partitioning::even(2));
    let mut core = Core::new(ShardId(0), Placement::even(2), shard, links);
    let members = Vec::from_iter((0..1000).map(|number| format!("m{number}"))).join(" ");
    for key in ["b", "{b}moved"] {
        submit(&mut core, &format!("SADD {key} {members}"));
    }
    core.shard().begin_snapshot(|_| Box::new(Endless));
    // This puts `b` first into the snapshot's queue.
    submit(&mut core, "SINTERCARD 1 b");
    core.walk_some(Default::default());
    submit(&mut core, "RENAME {b}moved a");
    core.walk_some(Default::default());
    assert!(core.has_snapshot_reservations());
    submit(&mut core, "SINTER b a");
    core.walk_some(Default::default());
    assert!(!core.has_snapshot_reservations());
}
