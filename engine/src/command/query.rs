//! Queries in transactions and scripts, where nothing else may run between their steps.

use search::{Budget, Next, Query, Task};

use crate::shard::Shard;
use crate::shard::context::ShardContext;
use crate::shard::indexes::Disk;

/// The budget of such a step. After it the query checks its timeout.
pub(crate) const LOCKED_STEP: usize = 5_000_000;

/// Advances a query until it has tasks for the shards. Returns none at its end.
#[expect(clippy::vec_box, reason = "each task travels to its shard in its box")]
pub(crate) fn next_tasks(query: &mut Query, shard: &Shard) -> Vec<Box<Task>> {
    loop {
        match query.advance((shard.indexes.host.clock)(), &mut Budget::new(LOCKED_STEP)) {
            Next::Again | Next::Pause => {}
            Next::Steps => return query.take_tasks(),
            Next::Ask(_) => query.fail(
                "CROSSSLOT A query of several nodes can't be a part of a transaction or a script"
                    .into(),
            ),
            Next::Finish => return Vec::new(),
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
    while let tasks = next_tasks(&mut query, shard)
        && !tasks.is_empty()
    {
        for mut task in tasks {
            shard.step(&mut task, now, Disk::Blocks, &mut Budget::new(LOCKED_STEP));
            query.put_task(task);
        }
    }
    finish(query, shard, out);
}
