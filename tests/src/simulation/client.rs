//! A simulated client, with its connection as the server manages it.

use engine::command::args::OwnedArgs;
use engine::command::table::{CommandId, table};
use engine::order::block::Client as ClientPlace;
use engine::order::borrowing::{Borrowed, Intake};
use engine::order::core::{Core, Queued, Request, Submitted, Watching};
use engine::order::direct::Lenders;
use engine::order::pipeline::Pipeline;
use engine::order::prepared::Prepared;
use engine::order::{ExecReply, Outcome, Stamp, UnblockReason};
use engine::random::Random;
use engine::resp::elements::element_len;
use engine::resp::outgoing::Outgoing;
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::shard::waiting::{Descriptor, WaiterId};
use engine::shard::watch::WatcherId;
use engine::time::UnixMillis;

use super::command::{Command, Operation};
use super::cross_shard_run::{CrossShardRun, Ending, is_program};
use super::fault::Fault;
use super::history::{Event, Moment};

/// Wall-clock time of every run.
pub(super) const NOW: UnixMillis = UnixMillis(1_000_000);

/// A simulated client and its connection.
///
/// Invariant: answered <= served <= reaped <= sent.
pub(super) struct Client {
    /// Core that serves the client.
    pub core: usize,
    number: u64,
    program: Vec<Operation>,
    /// Largest number of operations in progress.
    window: usize,
    asked: Vec<Moment>,
    answers: Vec<(Moment, Vec<u8>)>,
    /// Number of operations that the core has received.
    reaped: usize,
    served: usize,
    pipeline: Pipeline,
    watching: Option<Watching>,
    /// Its operations that hold locks across several steps.
    cross_shard_run: Vec<CrossShardRun>,
    /// Place of an unanswered program in the pipeline. Later operations wait for it.
    alone: Option<u32>,
    /// Number of programs that ran on one shard and were rolled back.
    pub undone: usize,
    /// Blocking command in progress, and its place in the pipeline.
    blocked: Option<(WaiterId, u32)>,
    /// Blocking operations, with the time at which they were first seen waiting.
    arrivals: Vec<(usize, Moment)>,
    /// True if it disconnected while it was blocked.
    is_gone: bool,
    /// True if it must stop waiting, because nothing else is in progress.
    pub is_due: bool,
    /// Number of blocked commands that were served, and of those that were not.
    pub waits: (usize, usize),
    out: Outgoing,
}

impl Client {
    pub(super) fn new(number: u64, core: usize, program: Vec<Operation>, window: usize) -> Self {
        Client {
            core,
            number,
            program,
            window,
            asked: Vec::new(),
            answers: Vec::new(),
            reaped: 0,
            served: 0,
            pipeline: Pipeline::default(),
            watching: None,
            cross_shard_run: Vec::new(),
            alone: None,
            undone: 0,
            blocked: None,
            arrivals: Vec::new(),
            is_gone: false,
            is_due: false,
            waits: (0, 0),
            out: Outgoing::default(),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_gone || self.answers.len() == self.program.len()
    }

    /// Describes the unanswered operations, and why no more are sent.
    pub(super) fn missing(&self) -> String {
        let asked = &self.program[self.answers.len()..self.asked.len()];
        let asked: Vec<String> = asked.iter().map(Operation::to_string).collect();
        let served = self.served - self.answers.len();
        let (blocked, alone) = (self.blocked, self.alone);
        format!("{asked:?}, of which {served} run, blocked {blocked:?}, alone {alone:?}")
    }

    /// Sends some operations, as far as the window allows.
    pub(super) fn send(&mut self, dice: &mut Random, now: Moment) {
        let room = self
            .window
            .saturating_sub(self.asked.len() - self.answers.len());
        let most = room.min(self.program.len() - self.asked.len());
        for _ in 0..dice.below(most as u64 + 1) {
            self.asked.push(now);
        }
    }

    /// True if only a blocked command is unanswered, and the client would send nothing before its reply.
    pub(super) fn is_stuck(&self) -> bool {
        self.blocked.is_some() && self.served == self.answers.len() + 1
    }

    /// Keys for which it waits: those of TAKE and LOOK, or the source of SHIFT.
    pub(super) fn waits_for(&self) -> Vec<usize> {
        let keys = self.program[self.served - 1].awaited_keys();
        keys.unwrap_or_default().to_vec()
    }

    /// Ends waiting in one of several ways: disconnect, CLIENT UNBLOCK or timeout.
    pub(super) fn give_up(&mut self, core: &mut Core, dice: &mut Random) {
        let Some((waiter, _)) = self.blocked else {
            return;
        };
        self.is_due = false;
        match dice.below(4) {
            0 if self.is_stuck() => {
                core.leave(waiter, UnblockReason::Disconnected);
                self.is_gone = true;
                if let Some(watching) = self.watching.take() {
                    core.submit_unwatch(&watching);
                }
            }
            1 => drop(core.leave(waiter, UnblockReason::Unblocked)),
            2 => core.time_out(waiter),
            _ => drop(core.leave(waiter, UnblockReason::Timeout)),
        }
    }

    /// Records the time at which a blocked command is first seen in the queue.
    pub(super) fn record_waiting(&mut self, core: &Core, now: Moment) {
        let operation = self.served.wrapping_sub(1);
        let is_known = self
            .arrivals
            .last()
            .is_some_and(|(last, _)| *last == operation);
        if let Some((waiter, _)) = self.blocked
            && !is_known
            && core.stands_in_line(waiter)
        {
            self.arrivals.push((operation, now));
        }
    }

    /// True while a command is blocked, or may be.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocked.is_some() && !self.is_gone
    }

    /// Delivers some of the sent operations to the core.
    pub(super) fn reap(&mut self, dice: &mut Random) {
        self.reaped += dice.below((self.asked.len() - self.reaped) as u64 + 1) as usize;
    }

    /// True if an operation was received but not run.
    pub(super) fn is_waiting(&self) -> bool {
        let is_held = self.blocked.is_some() || self.alone.is_some();
        self.served < self.reaped && !is_held && !self.is_gone
    }

    /// Runs the next received operation.
    pub(super) fn serve(
        &mut self,
        core: &mut Core,
        logical: Stamp,
        names: &[String],
        fault: Fault,
        lenders: Option<&mut Lenders<'_>>,
    ) {
        let operation = self.program[self.served].clone();
        self.served += 1;
        let request = Request {
            client: ClientPlace {
                connection: self.number,
                place: self.pipeline.next_place(),
            },
            caller: Caller::default(),
            db: DbIndex(0),
            socket: Descriptor::NONE,
            must_travel: match fault {
                Fault::LocalJumpsAhead => false,
                // Sends all operations as messages, because `cores` injects faults only into messages.
                Fault::LocksIgnored | Fault::NotUndone => true,
                _ => self.pipeline.must_travel(logical),
            },
            now: NOW,
        };
        match operation {
            Operation::Run(command) => {
                let reads = core.shard_ref().tier_figures().reads;
                self.run(core, request, logical, &command.words(names), lenders);
                self.alone.take_if(|_| {
                    fault == Fault::ScriptOvertaken && core.shard_ref().tier_figures().reads > reads
                });
            }
            Operation::Watch(keys) => self.watch(
                core,
                request,
                logical,
                keys.iter().map(|key| names[*key].as_bytes()).collect(),
            ),
            Operation::Unwatch => {
                if let Some(watching) = self.watching.take() {
                    core.submit_unwatch(&watching);
                }
                self.pipeline.answer_now(b"+OK\r\n".into(), &mut self.out);
            }
            Operation::Exec(commands) => {
                let queue: Vec<Queued> = queue_of(&commands, names);
                let watching = self.watching.take();
                match queue.iter().any(is_program) {
                    true => self.run_across_shards(core, request, queue, watching, Ending::Exec),
                    false => core.submit_exec(request, queue, watching),
                }
                self.pipeline.travel(logical, any_command(), false);
            }
            Operation::StandStill(commands) => {
                let queue = queue_of(&commands, names);
                self.run_across_shards(core, request, queue, None, Ending::look(names));
                self.pipeline.travel(logical, any_command(), false);
            }
        }
    }

    /// True if the next operation is a command that has asked for a loan of its shards.
    pub(super) fn awaits_loan(&self, core: &mut Core, names: &[String]) -> bool {
        let Operation::Run(command) = &self.program[self.served] else {
            return false;
        };
        let words = command.words(names);
        core.set_intake(Intake::UntilLocks);
        let awaits_loan = core.await_loan(table().row(id_of(&words)), &words.as_args());
        // Simulated cores draw their pace.
        core.set_intake(Intake::Batches);
        awaits_loan
    }

    /// Runs commands while holding all locks.
    fn run_across_shards(
        &mut self,
        core: &mut Core,
        request: Request,
        queue: Vec<Queued>,
        watching: Option<Watching>,
        ending: Ending,
    ) {
        let cross_shard_run = CrossShardRun::begin(core, request, queue, watching, ending);
        self.cross_shard_run.push(cross_shard_run);
    }

    fn run(
        &mut self,
        core: &mut Core,
        request: Request,
        logical: Stamp,
        words: &OwnedArgs,
        lenders: Option<&mut Lenders<'_>>,
    ) {
        let (command, args) = (id_of(words), words.as_args());
        let prepared = Prepared::new(table().registered(command), &args, core.shard_ref().seed());
        let mut reply = Vec::new();
        match core.submit_sharing(request, &prepared, &args, lenders, &mut reply) {
            Submitted::Done => self.pipeline.answer_now(reply.into(), &mut self.out),
            Submitted::Pending => drop(self.pipeline.travel(logical, command, false)),
            Submitted::Waiting(waiter) => {
                let place = self.pipeline.travel(logical, command, false);
                self.blocked = Some((waiter, place));
            }
            Submitted::PendingAlone => {
                self.alone = Some(self.pipeline.travel(logical, command, false))
            }
            Submitted::NeedsKeyLocks => {
                self.alone = Some(self.pipeline.travel(logical, command, false));
                let unit = Queued {
                    command: Some(command),
                    db: request.db,
                    args: words.clone(),
                };
                self.cross_shard_run
                    .push(CrossShardRun::begin_spread(core, request, unit));
            }
            Submitted::NeedsAllLocks => {
                self.pipeline.travel(logical, command, false);
                let unit = Queued {
                    command: Some(command),
                    db: request.db,
                    args: words.clone(),
                };
                self.run_across_shards(core, request, vec![unit], None, Ending::Program);
            }
        }
    }

    fn watch(&mut self, core: &mut Core, request: Request, logical: Stamp, keys: OwnedArgs) {
        let watcher = WatcherId {
            core: self.core as u16,
            connection: self.number,
        };
        let watching = self.watching.get_or_insert(Watching::new(watcher));
        core.submit_watch(request, watching, &keys.as_args());
        self.pipeline.travel(logical, any_command(), false);
    }

    /// Handles the reply to the operation at this place in the pipeline.
    pub(super) fn answer(&mut self, place: u32, reply: &[u8]) {
        if self.is_gone {
            return;
        }
        if self.blocked.take_if(|(_, at)| *at == place).is_some() {
            self.pipeline.served();
            let is_served = !reply.starts_with(b"*-1") && !reply.starts_with(b"-");
            self.waits.0 += usize::from(is_served);
            self.waits.1 += usize::from(!is_served);
        }
        self.alone.take_if(|at| *at == place);
        self.pipeline.answer(place, reply.into(), &mut self.out);
    }

    /// Handles the end of a transaction.
    pub(super) fn finish(
        &mut self,
        core: &mut Core,
        place: u32,
        outcome: Outcome,
        borrowed: &mut dyn Borrowed,
    ) {
        let reply = match outcome {
            Outcome::Reply(reply) => reply,
            Outcome::Waited(_) => unreachable!("the simulation has no plain-port"),
            Outcome::Shared(_) | Outcome::Spliced(_) => {
                unreachable!("the simulation has no large strings")
            }
            Outcome::Refused(_) => unreachable!("the simulation has no slow scripts"),
            Outcome::Aborted => {
                self.cross_shard_run
                    .retain(|cross_shard_run| !cross_shard_run.is_at(place));
                b"*-1\r\n".to_vec()
            }
            Outcome::Executed(pieces) => {
                let mut reply = format!("*{}\r\n", pieces.len()).into_bytes();
                for piece in pieces {
                    let ExecReply::Reply(_, piece) = piece else {
                        unreachable!("only commands on data are queued here")
                    };
                    reply.extend_from_slice(&piece);
                }
                reply
            }
            Outcome::Granted(exclusive, pieces) => {
                let mut cross_shard_run = self.cross_shard_run.iter_mut();
                let cross_shard_run =
                    cross_shard_run.find(|cross_shard_run| cross_shard_run.holds(exclusive));
                return cross_shard_run
                    .expect("the request is still open")
                    .go_on(core, pieces, borrowed);
            }
            Outcome::Released(exclusive) => {
                let mut ended = self
                    .cross_shard_run
                    .extract_if(.., |cross_shard_run| cross_shard_run.holds(exclusive));
                ended
                    .next()
                    .expect("a command that ended has a reply")
                    .reply()
            }
            Outcome::Undone(exclusive) => {
                let mut ended = self
                    .cross_shard_run
                    .extract_if(.., |cross_shard_run| cross_shard_run.holds(exclusive));
                let unit = ended.next().and_then(CrossShardRun::into_spread);
                drop(ended);
                return self.begin_anew(core, place, unit.expect("the unit is uncommitted"));
            }
            Outcome::NeedsAllLocks(_, unit) | Outcome::NeedsManyValues(_, unit) => {
                return self.begin_anew(core, place, unit);
            }
        };
        self.answer(place, &reply);
    }

    /// Runs a program again after it was rolled back, now with all locks.
    fn begin_anew(&mut self, core: &mut Core, place: u32, unit: Queued) {
        self.undone += 1;
        let request = Request {
            client: ClientPlace {
                connection: self.number,
                place,
            },
            caller: Caller::default(),
            db: unit.db,
            socket: Descriptor::NONE,
            must_travel: true,
            now: NOW,
        };
        self.run_across_shards(core, request, vec![unit], None, Ending::Program);
    }

    /// Delivers the available replies to the client.
    pub(super) fn take_replies(&mut self, now: Moment) {
        let mut out = std::mem::take(&mut self.out);
        let mut rest: Vec<u8> = out.take_full().iter().flat_map(|it| it.to_vec()).collect();
        rest.append(&mut out.tail);
        while !rest.is_empty() {
            let len = element_len(&rest).expect("replies are complete");
            let behind = rest.split_off(len);
            self.answers.push((now, rest));
            rest = behind;
        }
        assert!(
            self.answers.len() <= self.served,
            "more replies than commands"
        );
    }

    /// Operations with their times and replies.
    pub(super) fn into_events(self) -> Vec<Event> {
        let replies = self
            .answers
            .into_iter()
            .map(|(answered, reply)| (answered, Some(reply)));
        let unknown = self.is_gone.then_some((Moment::MAX, None));
        let times = self.asked.into_iter().zip(replies.chain(unknown));
        let arrivals = self.arrivals;
        let arrived = |number| {
            let arrival = arrivals.iter().find(|(operation, _)| *operation == number);
            arrival.map(|(_, moment)| *moment)
        };
        let event = |(number, (operation, (asked, (answered, reply))))| Event {
            operation,
            asked,
            arrived: arrived(number),
            answered,
            reply,
        };
        let operations = self.program.into_iter().zip(times);
        operations.enumerate().map(event).collect()
    }
}

fn queue_of(commands: &[Command], names: &[String]) -> Vec<Queued> {
    let queued = |command: &Command| {
        let args = command.words(names);
        Queued {
            command: Some(id_of(&args)),
            db: DbIndex(0),
            args,
        }
    };
    commands.iter().map(queued).collect()
}

fn id_of(words: &OwnedArgs) -> CommandId {
    table()
        .resolve(&words.as_args())
        .unwrap_or_else(|_| panic!("a simulated command does not exist"))
}

/// A command ID for session commands in the pipeline, where any will do.
fn any_command() -> CommandId {
    table().top(b"get").expect("GET is a command")
}
