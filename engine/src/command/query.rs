//! Queries in transactions and scripts, where nothing else may run between their steps.

use crate::time::UnixMillis;
use search::{Access, Budget, Next, Patience, Query, Scene, Task};

use crate::shard::Shard;
use crate::shard::context::ShardContext;
use crate::shard::indexes::Disk;

/// The budget of such a step. After it the query checks its timeout.
pub(crate) const LOCKED_STEP: usize = 5_000_000;

/// The surroundings of a query on the core of `shard`.
pub(crate) fn scene<'a>(shard: &'a Shard, access: Access<'a>, now: UnixMillis) -> Scene<'a> {
    let indexes = &shard.indexes;
    Scene {
        access,
        now,
        steady: (indexes.host.clock)(),
        stamp: indexes.next_stamp(),
        cluster: indexes.slots.as_ref().map(|_| &*indexes.registry),
    }
}

/// Advances a query until it has a task for the shards. Returns None at its end.
pub(crate) fn next_task(query: &mut Query, shard: &Shard) -> Option<Box<Task>> {
    let access = Access {
        settled: &|| u64::MAX,
        patience: Patience::Transaction,
    };
    loop {
        match query.advance(
            &scene(shard, access, UnixMillis(0)),
            &mut Budget::new(LOCKED_STEP),
        ) {
            Next::Again | Next::Pause => {}
            Next::Task(task) => return Some(task),
            Next::Ask { .. } => query.fail(
                "CROSSSLOT A query of several nodes can't be a part of a transaction or a script"
                    .into(),
            ),
            Next::Finish => return None,
        }
    }
}

/// Appends the reply of a query to `out`.
pub(crate) fn finish(query: Box<Query>, shard: &Shard, out: &mut Vec<u8>) {
    query.finish(
        &shard.indexes.host.cursors,
        (shard.indexes.host.clock)(),
        out,
    );
}

/// Runs a whole query on a shard that holds all partitions.
pub(super) fn run_at_once(
    mut query: Box<Query>,
    context: &mut ShardContext<'_>,
    out: &mut Vec<u8>,
) {
    let (now, shard) = (context.now(), context.shard());
    while let Some(mut task) = next_task(&mut query, shard) {
        shard.step(&mut task, now, Disk::Blocks, &mut Budget::new(LOCKED_STEP));
        query.put_task(*task);
    }
    finish(query, shard, out);
}
