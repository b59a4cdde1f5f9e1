//! A simulated core: the tick of a server, divided into the smallest steps that other cores can notice.
//!
//! ```text
//!   reap ─> read the clock ─> wait for each flag ─> drain ring by ring ─> run block by block ─> serve command by command
//!        ─> collect ─> raise the flag ─> stamp ─> publish ring by ring ─> lower the flag ─> replies leave
//! ```

use engine::order::block::{Block, OpKind};
use engine::order::borrowing::LoanRole;
use engine::order::core::Core;
use engine::order::core::Replies;
use engine::order::direct::Lenders;
use engine::order::{LogicalTime, ShardId, Stamp, Tag};
use engine::random::Random;
use engine::shard::waiting::WaiterId;
use engine::shard::watch::WatcherId;

use super::client::{Client, NOW};
use super::disk::Disk;
use super::eviction::{Eviction, relieve, take_evictions};
use super::fault::Fault;
use super::history::Moment;
use super::loans::{self, Others};
use super::log::Log;
use super::mesh::{Envelope, Mesh};
use super::{snapshot, tier_faults};

/// Next step of a core.
pub(super) enum Phase {
    Reap,
    ReadClock,
    WaitForFlags { reading: Stamp, others: Vec<usize> },
    Drain { senders: Vec<usize> },
    Run,
    Serve,
    Borrow(loans::Step),
    Collect,
    RaiseFlag { stamp: Option<Stamp> },
    ReadStamp,
    Publish { stamp: Stamp, receivers: Vec<usize> },
    Reply,
}

/// A simulated core with its engine.
pub(super) struct SimCore {
    me: usize,
    pub engine: Core,
    pub time: LogicalTime,
    phase: Phase,
    /// Visible blocks that were not run yet: stamp, sender, place, block.
    inbox: Vec<(Stamp, usize, usize, Block)>,
    /// Requests and answers for each core that wait for the next flush.
    outbox: Vec<(Vec<Block>, Vec<Block>)>,
    /// True if the last flush did not fit into the rings.
    blocked: bool,
    evictions: Vec<Eviction>,
    /// Answers that a loan has taken out of the rings, with their senders.
    pub answers: Vec<(usize, Block)>,
    /// The core that has borrowed this one. It runs no step meanwhile.
    pub lent_to: Option<usize>,
    /// True while it borrows others, and all have taken the same time.
    pub has_loan_time: bool,
    /// Number of its deliveries.
    pub deliveries: usize,
    /// Number of its direct commands.
    pub direct_commands: u64,
    disk: Option<Disk>,
}

/// Context for a step of a core.
pub(super) struct Surroundings<'w> {
    pub mesh: &'w mut Mesh,
    pub others: Others<'w>,
    /// Chance that a tick borrows the receivers of its requests, in percent.
    pub loans: u64,
    pub clients: &'w mut [Client],
    pub names: &'w [String],
    pub dice: &'w mut Random,
    pub log: &'w mut Log,
    pub fault: Fault,
    /// Chance that a blocked client stops waiting in a step: 1 in this number.
    pub patience: u64,
    pub now: Moment,
}

impl SimCore {
    pub(super) fn new(me: usize, cores: usize, mut engine: Core, has_tier: bool) -> Self {
        SimCore {
            disk: has_tier.then(|| Disk::install(engine.shard())),
            me,
            engine,
            time: LogicalTime::default(),
            phase: Phase::Reap,
            inbox: Vec::new(),
            outbox: (0..cores).map(|_| Default::default()).collect(),
            blocked: false,
            evictions: Vec::new(),
            answers: Vec::new(),
            lent_to: None,
            has_loan_time: false,
            deliveries: 0,
            direct_commands: 0,
        }
    }

    /// True if it has nothing to run or to send.
    pub(super) fn is_idle(&self) -> bool {
        self.work().is_none()
    }

    /// Names the first kind of work that the core has.
    pub(super) fn work(&self) -> Option<&'static str> {
        let has_mail =
            |(requests, answers): &(Vec<_>, Vec<_>)| !requests.is_empty() || !answers.is_empty();
        if !self.inbox.is_empty() || !self.answers.is_empty() {
            Some("received messages")
        } else if self.engine.has_outgoing() || self.outbox.iter().any(has_mail) {
            Some("messages to send")
        } else if self.engine.has_finished() {
            Some("outcomes for its clients")
        } else if self.engine.has_paused() {
            Some("a paused command")
        } else {
            self.disk.as_ref()?.work(&self.engine)
        }
    }

    fn is_reading(&self) -> bool {
        self.disk.as_ref().is_some_and(Disk::is_reading)
    }

    /// True if it can be borrowed.
    pub(super) fn is_between_ticks(&self) -> bool {
        let has_begun = !matches!(self.phase, Phase::Reap | Phase::ReadClock);
        !has_begun && !self.blocked && self.lent_to.is_none()
    }

    /// True between the end of its work and the end of its flush.
    pub(super) fn is_flushing(&self) -> bool {
        use Phase::{Collect, Publish, RaiseFlag, ReadStamp};
        matches!(
            self.phase,
            Collect | RaiseFlag { .. } | ReadStamp | Publish { .. }
        )
    }

    /// Ends its part as a lender; a flush follows. Returns its number.
    pub(super) fn get_back(&mut self) -> usize {
        self.engine.set_loan(LoanRole::None);
        (self.lent_to, self.phase) = (None, Phase::Collect);
        self.me
    }

    /// Takes the logical time of a loan, and empties its rings.
    pub(super) fn take_time(&mut self, reading: Stamp, mesh: &mut Mesh) {
        self.engine.begin_tick(self.time.take(reading));
        (0..self.outbox.len()).for_each(|sender| self.empty_ring(sender, mesh));
    }

    fn empty_ring(&mut self, sender: usize, mesh: &mut Mesh) {
        while let Some(envelope) = mesh.take(sender, self.me) {
            let answers = envelope.answers.into_iter();
            self.answers.extend(answers.map(|block| (sender, block)));
            for (place, block) in envelope.requests.into_iter().enumerate() {
                self.inbox.push((envelope.stamp, sender, place, block));
            }
        }
    }

    /// Runs one step.
    pub(super) fn step(&mut self, around: &mut Surroundings<'_>) {
        if self.lent_to.is_some() {
            return;
        }
        let phase = std::mem::replace(&mut self.phase, Phase::Reap);
        self.phase = match phase {
            Phase::Reap => self.reap(around),
            Phase::ReadClock => self.read_clock(around),
            Phase::WaitForFlags { reading, others } => self.wait_for_flags(reading, others, around),
            Phase::Drain { senders } => self.drain(senders, around),
            Phase::Run => self.run_next(around),
            Phase::Serve => self.serve(around),
            Phase::Borrow(step) => loans::step(self, step, around),
            Phase::Collect => self.collect(around),
            Phase::RaiseFlag { stamp } => {
                around.mesh.flushing[self.me] = true;
                match stamp {
                    None => Phase::ReadStamp,
                    Some(stamp) => Phase::Publish {
                        stamp,
                        receivers: self.receivers(around),
                    },
                }
            }
            Phase::ReadStamp => {
                let stamp = self.time.stamp(Stamp(around.mesh.clock));
                match around.fault {
                    Fault::StampBeforeFlag => Phase::RaiseFlag { stamp: Some(stamp) },
                    _ => Phase::Publish {
                        stamp,
                        receivers: self.receivers(around),
                    },
                }
            }
            Phase::Publish { stamp, receivers } => self.publish(stamp, receivers, around),
            Phase::Reply => self.reply(around),
        };
        for core in around.others.lenders().chain([self]) {
            let gone = take_evictions(core.engine.shard(), around.names, around.now);
            core.evictions.extend(gone);
        }
    }

    /// Keys that it has evicted since the last call.
    pub(super) fn take_evictions(&mut self) -> Vec<Eviction> {
        std::mem::take(&mut self.evictions)
    }

    fn own_clients<'c>(
        &self,
        clients: &'c mut [Client],
    ) -> impl Iterator<Item = &'c mut Client> + use<'c> {
        let me = self.me;
        clients.iter_mut().filter(move |client| client.core == me)
    }

    fn reap(&mut self, around: &mut Surroundings<'_>) -> Phase {
        self.own_clients(around.clients)
            .for_each(|client| client.reap(around.dice));
        Phase::ReadClock
    }

    fn read_clock(&mut self, around: &mut Surroundings<'_>) -> Phase {
        let reading = Stamp(around.mesh.clock);
        if !self.time.may_take(reading) {
            return Phase::ReadClock;
        }
        let others = match around.fault {
            Fault::NoFlagWait => Vec::new(),
            _ => self.shuffled(around, |core, me| core != me),
        };
        Phase::WaitForFlags { reading, others }
    }

    fn wait_for_flags(
        &mut self,
        reading: Stamp,
        mut others: Vec<usize>,
        around: &mut Surroundings<'_>,
    ) -> Phase {
        if others
            .pop_if(|other| !around.mesh.flushing[*other])
            .is_some()
            || !others.is_empty()
        {
            return Phase::WaitForFlags { reading, others };
        }
        let time = self.time.take(reading);
        self.engine.begin_tick(time);
        Phase::Drain {
            senders: self.shuffled(around, |_, _| true),
        }
    }

    fn drain(&mut self, mut senders: Vec<usize>, around: &mut Surroundings<'_>) -> Phase {
        let Some(sender) = senders.pop() else {
            return Phase::Run;
        };
        self.empty_ring(sender, around.mesh);
        for (_, answers) in std::mem::take(&mut self.answers) {
            self.take_answers(answers, around);
        }
        Phase::Drain { senders }
    }

    pub(super) fn take_answers(&mut self, answers: Block, around: &mut Surroundings<'_>) {
        let clients = &mut *around.clients;
        self.engine.take_answers(Box::new(answers), &mut |replies| {
            let Replies::One(client, reply) = replies else {
                unreachable!("these clients submit each command alone")
            };
            clients[client.connection as usize].answer(client.place, &reply);
        });
        self.take_finished(around);
    }

    fn take_finished(&mut self, around: &mut Surroundings<'_>) {
        for (client, outcome) in self.engine.take_finished() {
            around.clients[client.connection as usize].finish(
                &mut self.engine,
                client.place,
                outcome,
                &mut around.others,
            );
        }
    }

    fn run_next(&mut self, around: &mut Surroundings<'_>) -> Phase {
        if !self.run_first(around.fault) {
            return Phase::Serve;
        }
        self.take_own_answers(around);
        Phase::Run
    }

    /// Runs the next block whose stamp is below the logical time. Returns false if there is none.
    pub(super) fn run_first(&mut self, fault: Fault) -> bool {
        let ignores_stamps = fault == Fault::StampsNotCompared;
        let below = |stamp: Stamp| ignores_stamps || stamp < self.time.now();
        let visible = self
            .inbox
            .iter()
            .enumerate()
            .filter(|(_, (stamp, ..))| below(*stamp));
        let first = match ignores_stamps {
            true => visible.map(|(index, _)| index).next(),
            false => visible
                .min_by_key(|(_, (stamp, sender, place, _))| (*stamp, *sender, *place))
                .map(|(index, _)| index),
        };
        let Some(index) = first else {
            return false;
        };
        let (stamp, sender, place, block) = self.inbox.remove(index);
        if fault == Fault::ColdRetried && tier_faults::fetch_for(self.engine.shard(), &block) {
            self.inbox.push((self.time.now(), sender, place, block));
            return true;
        }
        let tag = Tag {
            stamp,
            sender: ShardId(sender as u16),
            place: place as u32,
            time: NOW,
        };
        let is_reading = self.is_reading();
        tier_faults::run_block(&mut self.engine, tag, block, fault, is_reading);
        true
    }

    /// Processes answers of this core to itself, except for some that are sent through the mesh, which is also allowed.
    fn take_own_answers(&mut self, around: &mut Surroundings<'_>) {
        while around.fault == Fault::None
            && around.dice.below(8) > 0
            && let Some(block) = self.engine.next_local_answers()
        {
            self.take_answers(*block, around);
        }
    }

    /// Runs one operation of one client.
    fn serve(&mut self, around: &mut Surroundings<'_>) -> Phase {
        let logical = self.time.now();
        let (names, fault) = (around.names, around.fault);
        if fault == Fault::ReapedLate {
            self.own_clients(around.clients)
                .for_each(|client| client.reap(around.dice));
        }
        for client in self.own_clients(around.clients) {
            client.record_waiting(&self.engine, around.now);
            if client.is_blocked() && (client.is_due || around.dice.below(around.patience) == 0) {
                client.give_up(&mut self.engine, around.dice);
            }
        }
        let mut waiting: Vec<&mut Client> = self
            .own_clients(around.clients)
            .filter(|client| client.is_waiting())
            .collect();
        if waiting.is_empty() || self.blocked {
            self.take_finished(around);
            let has_time = self.has_loan_time;
            let may_borrow = around.loans > 0 && !self.blocked;
            return if fault == Fault::RepliesBeforeFlush {
                self.reply_at_once(around)
            } else if has_time || (may_borrow && around.dice.below(100) < around.loans) {
                Phase::Borrow(loans::Step::Take { has_time })
            } else {
                Phase::Collect
            };
        }
        // The server stops taking commands at a request for locks.
        if around.loans > 0 && self.engine.errand().is_some() && around.dice.below(3) == 0 {
            let has_time = self.has_loan_time;
            return Phase::Borrow(loans::Step::Take { has_time });
        }
        let index = around.dice.below(waiting.len() as u64) as usize;
        if fault == Fault::None
            && around.dice.below(150) < around.loans
            && waiting[index].awaits_loan(&mut self.engine, names)
        {
            let has_time = self.has_loan_time;
            return Phase::Borrow(loans::Step::Take { has_time });
        }
        relieve(&mut self.engine, NOW, fault == Fault::LockedEvicted);
        // Faults are injected into requests, which a direct command would pass by.
        let may_be_direct = self.has_loan_time && fault == Fault::None && around.dice.below(4) > 0;
        let mut lenders = Lenders::new(&mut around.others, &mut self.engine);
        waiting[index].serve(
            &mut self.engine,
            logical,
            names,
            fault,
            may_be_direct.then_some(&mut lenders),
        );
        self.direct_commands += lenders.commands;
        Phase::Serve
    }

    fn reply_at_once(&mut self, around: &mut Surroundings<'_>) -> Phase {
        self.own_clients(around.clients)
            .for_each(|client| client.take_replies(around.now));
        Phase::Collect
    }

    fn collect(&mut self, around: &mut Surroundings<'_>) -> Phase {
        if let Some(disk) = &mut self.disk {
            disk.step(&mut self.engine, around.dice, around.fault);
        }
        if self.engine.has_paused() && around.dice.below(3) == 0 {
            self.engine.postpone_paused();
            self.engine.go_on_paused(NOW);
            self.take_finished(around);
        }
        if around.fault == Fault::LogPassesStall {
            let below = if self.is_reading() {
                self.engine.logged_own()
            } else {
                self.engine.logged_below()
            };
            around
                .log
                .ship_below(below, self.me, &mut self.engine, around.now);
        } else if matches!(
            around.fault,
            Fault::None | Fault::AnsweredUntold | Fault::ReusedBeforeScan
        ) {
            snapshot::go_on(&mut self.engine, around.dice);
            around.log.end_tick(self.me, &mut self.engine, around.now);
        }
        self.take_own_answers(around);
        let outbox = &mut self.outbox;
        let fault = around.fault;
        self.engine
            .take_requests(|to, block| outbox[to.index()].0.push(with_fault(*block, fault)));
        self.engine
            .take_returns(|to, block| outbox[to.index()].1.push(*block));
        let receivers = self.receivers(around);
        self.blocked = receivers
            .iter()
            .any(|receiver| !around.mesh.has_room(self.me, *receiver));
        match (receivers.is_empty(), self.blocked, fault) {
            (true, ..) => Phase::Reply,
            (_, true, _) => Phase::Reap,
            (_, _, Fault::StampBeforeFlag) => Phase::ReadStamp,
            _ => Phase::RaiseFlag { stamp: None },
        }
    }

    fn publish(
        &mut self,
        stamp: Stamp,
        mut receivers: Vec<usize>,
        around: &mut Surroundings<'_>,
    ) -> Phase {
        let Some(receiver) = receivers.pop() else {
            around.mesh.flushing[self.me] = false;
            self.engine.flushed();
            return Phase::Reply;
        };
        let (requests, answers) = std::mem::take(&mut self.outbox[receiver]);
        around.mesh.publish(
            self.me,
            receiver,
            Envelope {
                stamp,
                requests,
                answers,
            },
        );
        Phase::Publish { stamp, receivers }
    }

    fn reply(&mut self, around: &mut Surroundings<'_>) -> Phase {
        self.own_clients(around.clients)
            .for_each(|client| client.take_replies(around.now));
        Phase::Reap
    }

    /// Receivers of the next flush, in random order.
    fn receivers(&self, around: &mut Surroundings<'_>) -> Vec<usize> {
        let wanted = |core: usize, _| {
            let (requests, answers) = &self.outbox[core];
            !requests.is_empty() || !answers.is_empty()
        };
        self.shuffled(around, wanted)
    }

    fn shuffled(
        &self,
        around: &mut Surroundings<'_>,
        wanted: impl Fn(usize, usize) -> bool,
    ) -> Vec<usize> {
        let mut cores: Vec<usize> = (0..self.outbox.len())
            .filter(|core| wanted(*core, self.me))
            .collect();
        for last in (1..cores.len()).rev() {
            cores.swap(last, around.dice.below(last as u64 + 1) as usize);
        }
        cores
    }
}

/// Applies an injected fault to a block of requests.
fn with_fault(mut block: Block, fault: Fault) -> Block {
    match fault {
        Fault::LocksIgnored => {
            let mut groups = block.groups.iter();
            let mut in_group = 0;
            for op in &mut block.ops {
                match op.kind {
                    OpKind::Group(_) => in_group = groups.next().map_or(0, |group| group.size),
                    OpKind::Run(command) if in_group == 0 => op.kind = OpKind::RunHeld(command),
                    _ => in_group = in_group.saturating_sub(1),
                }
            }
        }
        Fault::UnlockBeforeApply => block
            .ops
            .sort_by_key(|op| !matches!(op.kind, OpKind::Unlock(_))),
        Fault::LeavesUnheard => {
            for op in &mut block.ops {
                if let OpKind::Leave(waiter) = op.kind {
                    let (core, connection) = (u16::MAX, waiter.0);
                    op.kind = OpKind::Unwatch(WatcherId { core, connection });
                }
            }
        }
        Fault::UndoUnheard => {
            for op in &mut block.ops {
                if let OpKind::Undo(transaction) = op.kind {
                    op.kind = OpKind::LinkBarrier(WaiterId(transaction.0));
                }
            }
        }
        Fault::WaitBehindUnlock => block
            .ops
            .sort_by_key(|op| matches!(op.kind, OpKind::Enqueue { .. })),
        Fault::NoLocksKept => {
            for group in &mut block.groups {
                group.keep_for = None;
            }
        }
        _ => {}
    }
    block
}
