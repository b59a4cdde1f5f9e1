//! A client that sends commands of many kinds to any node, so that the faults also meet those. It checks only that the replies are
//! well formed, and it leaves the queues alone.

use std::time::Duration;

use engine::random::Random;
use runtime::thread::sleep;

use super::connection::Connection;
use super::{Shared, now};
use crate::seeds::one_of;
use crate::simulation::groups::events::Traffic;
use crate::simulation::groups::plan::{GROUP, Layout};

/// Time between two connections.
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(1);
/// Length of the word `LARGE`.
const LARGE_BYTES: usize = 6000;

/// Each entry has the commands of one connection. `KEY` begins a key in the slot of a queue, and all keys soon end again.
const WRITES: &[&str] = &[
    "SET KEY1 LARGE PX 1500",
    "SET KEY1 LARGE PX 1500; WAIT 1 300",
    "SET KEY2 1 PX 500; WAITAOF 0 1 300",
    "SET KEY2 1 PX 500; WAITAOF 1 0 300",
    "MULTI; INCR KEY3; PEXPIRE KEY3 900; EXEC",
    "MULTI; HSET KEY4 a 1; HPEXPIRE KEY4 700 FIELDS 1 a; EXEC",
    "MULTI; XADD KEY5 * a 1; PEXPIRE KEY5 900; EXEC",
    "MULTI; RPUSH KEY6 1; PEXPIRE KEY6 900; EXEC; BLPOP KEY6 0.3; BLPOP KEY6 0.3",
    "EVAL return(redis.call('set',KEYS[1],1,'px',800)) 1 KEY7",
    "SELECT 3; SET KEY8 1 PX 500",
    "MSET {b}9 1 {c}9 1; DEL {b}9 {c}9",
    "FT.CREATE index ON HASH PREFIX 1 none SCHEMA a TAG; FT.SEARCH index *; FT.DROPINDEX index",
    "FUNCTION FLUSH; SCRIPT FLUSH",
];
const READS: &[&str] = &[
    // The other sections describe the real machine, which would change the bytes of a run.
    "INFO replication persistence keyspace; ROLE; CLIENT LIST",
    "XREAD BLOCK 300 STREAMS KEY5 $",
    "DBSIZE; KEYS *; RANDOMKEY",
    "WATCH KEY3; GET KEY3; MULTI; GET KEY2; EXEC",
    "PUBLISH other 1; PUBSUB NUMSUB other; PUBSUB CHANNELS",
    "READONLY; MGET {b}1 {c}1; GET KEY1",
];
const FOR_CLUSTERS: &[&str] = &[
    "CLUSTER NODES; CLUSTER SLOTS; CLUSTER SHARDS",
    "CLUSTER INFO; CLUSTER LINKS; CLUSTER MYSHARDID; CLUSTER GETSLOTMIGRATIONS",
    "CLUSTER COUNTKEYSINSLOT 3300; CLUSTER GETKEYSINSLOT 3300 5; CLUSTER SAVECONFIG",
];
const FOR_SENTINELS: &[&str] = &[
    "INFO sentinel; ROLE; SENTINEL MYID; SENTINEL MASTERS",
    "SENTINEL MASTER GROUP; SENTINEL REPLICAS GROUP; SENTINEL SENTINELS GROUP",
    "SENTINEL CKQUORUM GROUP; SENTINEL INFO-CACHE; SENTINEL PENDING-SCRIPTS",
    "SENTINEL SET GROUP parallel-syncs 2; SENTINEL CONFIG GET *; SENTINEL FLUSHCONFIG",
    // A second group, whose primary does not exist, shares the epochs and the file with the first.
    "SENTINEL MONITOR spare 10.0.0.9 6379 2; SENTINEL SET spare down-after-milliseconds 500 failover-timeout 2000 quorum 2",
    "SENTINEL SET spare auth-user nodes auth-pass secret rename-command CONFIG SETTINGS; SENTINEL RESET spare",
    "SENTINEL GET-MASTER-ADDR-BY-NAME spare; SENTINEL FAILOVER spare; SENTINEL REMOVE spare",
    "SENTINEL CONFIG SET announce-port 26379 loglevel notice; SENTINEL DEBUG; SENTINEL HELP",
];

pub(crate) fn stand_by(shared: &Shared) {
    let (plan, dice) = (&shared.plan, &mut Random::new(shared.plan.seed ^ 1));
    loop {
        sleep(PAUSE);
        let node = dice.below(plan.nodes() as u64) as usize;
        let is_server = node < plan.servers.len();
        let kinds = match dice.below(6) {
            _ if !is_server => FOR_SENTINELS,
            0 if plan.layout == Layout::Cluster => FOR_CLUSTERS,
            2.. if shared.traffic.get() == Traffic::Busy => WRITES,
            _ => READS,
        };
        let address = match dice.below(2) {
            0 if is_server => shared.plainest_address(node),
            _ => shared.address(node),
        };
        let queue = &plan.queues()[dice.below(plan.queues().len() as u64) as usize];
        let Ok(mut connection) = Connection::open(address, TIMEOUT) else {
            continue;
        };
        for command in one_of(dice, kinds).split("; ") {
            let words = command
                .split(' ')
                .map(|word| match word.strip_prefix("KEY") {
                    Some(number) if number != "S" => format!("{{{}}}{number}", queue.key),
                    _ if word == "LARGE" => "x".repeat(LARGE_BYTES),
                    _ if word == "GROUP" => GROUP.to_owned(),
                    _ => word.to_owned(),
                });
            if kinds == WRITES {
                shared.history.borrow_mut().other_writes.push(now());
            }
            if connection.ask(&Vec::from_iter(words).join(" ")).is_err() {
                break;
            }
        }
    }
}
