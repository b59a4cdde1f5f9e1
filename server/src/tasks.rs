//! Gives the long commands of a core their steps, such as queries, ARSCAN and TS.RANGE, and sends their questions to other nodes.
//! [`engine::command::task`] describes such a command.

use crate::core::ServerCore;
use crate::core::backoff::Backoff;
use crate::core::modules::Module;
use crate::forwarding::own_jobs::ask_primaries;
use cluster::forwarding::Reach;
use engine::command::route::Merge;
use engine::command::task::Question;
use std::time::Duration;

/// Least pause of a task that waits for a disk or for another core.
const MIN_PAUSE: Duration = Duration::from_micros(40);

pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        if core.cluster.is_some() {
            core.context.engine.time_out_questions();
            core.take_finished();
        }
    },
    before_clients: |core| {
        if core.context.engine.tasks.need_core() {
            continue_tasks(core)
        }
    },
    has_work: |core| {
        let tasks = &core.context.engine.tasks;
        tasks.are_ready() && !core.context.is_paused()
            || tasks.are_resting() && core.task_pause.end().is_none()
    },
    short_deadline: |core| {
        let end = core.task_pause.end();
        end.filter(|_| core.context.engine.tasks.are_resting())
    },
    client_closed: |core, client| core.context.engine.tasks.cancel(client.conn.bits()),
    is_needed: |core| core.context.engine.tasks.need_core(),
    ..Module::IDLE
};

#[inline(never)]
fn continue_tasks(core: &mut ServerCore) {
    if core.task_pause.take_if_over() {
        core.context.engine.tasks.wake();
    }
    if !core.context.is_paused() {
        core.context.engine.continue_tasks(core.context.now);
    }
    let questions = std::mem::take(&mut core.context.engine.tasks.questions);
    // A question that is refused again and again must not be repeated at once.
    let asks = !questions.is_empty();
    for (id, Question { words, asks_all }) in questions {
        let reach = if asks_all {
            Reach::Primaries
        } else {
            Reach::Owners
        };
        let take = move |core: &mut ServerCore, reply: &[u8]| {
            core.context.engine.take_replies_of_nodes(id, reply);
            core.take_finished();
        };
        ask_primaries(core, &words.as_args(), (Merge::Concat, reach), take);
    }
    if core.context.engine.tasks.are_resting() {
        core.task_pause.begin(MIN_PAUSE);
    } else if !asks {
        core.task_pause = Backoff::default();
    }
    core.take_finished();
}
