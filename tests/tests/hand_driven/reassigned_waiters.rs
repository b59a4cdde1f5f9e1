//! The engine's part in a reassignment, during which all cores stand still, takes no look at waiting clients.

use darter_tests::instructions::with_counter;
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::key::partition::Partitioning;
use engine::key::placement::Placement;
use engine::keyspace::key::HashSeed;
use engine::limits::Limits;
use engine::order::block::Client;
use engine::order::core::{Core, Request, Submitted};
use engine::order::reassignment::reassign;
use engine::order::{LinkDirectory, ShardId};
use engine::shard::waiting::Descriptor;
use engine::shard::watch::WatcherId;
use engine::shard::{DbIndex, Shard};

const CORES: u16 = 64;
/// `#` stands for a client's number.
const WAITS: [&str; 4] = [
    "blpop jobs 0",
    "brpop a b c d own:# 0",
    "blmove jobs own:# left left 0",
    "xread block 0 streams news news:# $ $",
];

fn placement(holders: u16) -> Placement {
    Placement::new(Partitioning::even(CORES), holders, &[])
}

/// Cores of which the first has all keys, and so many clients in each kind of wait, and as many with a watch.
fn cores_with(clients: u64) -> Vec<Core> {
    server::commands::register(&data_commands::rows());
    let links = LinkDirectory::new(Partitioning::even(CORES));
    let shard = || Shard::new(HashSeed(1), 1, Limits::default());
    let core = |id| Core::new(id, placement(1), shard(), links.clone());
    let mut cores: Vec<Core> = ShardId::first(CORES).map(core).collect();
    for connection in 0..clients {
        let request = Request {
            client: Client {
                connection,
                place: 0,
            },
            caller: Default::default(),
            db: DbIndex(0),
            socket: Descriptor::NONE,
            must_travel: false,
            now: Default::default(),
        };
        let number = connection.to_string();
        for line in WAITS.map(|line| line.replace('#', &number)) {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            let command = table().top(words.as_args().at(0)).expect(&line);
            let submitted = cores[0].submit(request, command, &words.as_args(), &mut Vec::new());
            assert!(matches!(submitted, Submitted::Waiting(_)), "{line}");
        }
        let watcher = WatcherId {
            core: 0,
            connection,
        };
        cores[0]
            .shard()
            .watch
            .watch(watcher, DbIndex(0), number.as_bytes(), false);
    }
    cores
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_partitions_and_not_their_waiters() {
    with_counter(
        "work_follows_the_partitions_and_not_their_waiters",
        |count| {
            let [few, many] = [1, 2500].map(|clients| {
                let mut cores = cores_with(clients);
                let mut cores: Vec<&mut Core> = cores.iter_mut().collect();
                let before = count();
                for holders in [CORES, CORES / 2, 1] {
                    reassign(
                        &mut cores,
                        &placement(holders),
                        &ShardId::first(holders).collect(),
                    );
                }
                count() - before
            });
            assert!(many < few + few / 100, "{few} and {many} instructions");
        },
    );
}
