//! Client connections: the state that a core keeps for each of them, and the processing of their requests.

pub(crate) mod admitted;
pub(crate) mod batch;
pub mod blocked;
pub(crate) mod budgets;
pub(crate) mod census;
pub mod client_memory;
pub(crate) mod core_state;
pub(crate) mod database_number;
mod dealing;
pub mod dispatch;
mod expectation;
mod gate_set;
pub(crate) mod gates;
pub mod handover;
mod http;
pub mod input;
mod late_pop;
pub mod lifecycle;
pub(crate) mod output;
pub mod pause;
pub(crate) mod pending;
pub mod registry;
pub(crate) mod relocation;
pub(crate) mod reply_coalescing;
mod runs;
mod shared_output;
pub(crate) mod socket;
pub mod transaction;
pub(crate) mod turns;
pub(crate) mod unblock;
pub mod users;

use crate::core::context::CoreContext;
use crate::core::modules::{Module, earlier};
use crate::forwarding::client_state::ClientForwarding;
use crate::monitoring::client_state::ClientMonitoring;
use crate::monitoring::loads::count_clients;
use crate::pubsub::client_state::ClientPubsub;
use crate::replication::client_state::ClientReplication;
use crate::tracking::addresses::Listing;
use crate::tracking::tracked::Tracked;
use acl::user::User;
use blocked::Blocked;
use client_memory::ClientSize;
use cluster::client_modes::ClientCluster;
use config::topic::memory::OutputBufferLimits;
use dealing::{Mobility, Review};
use engine::command::table::CommandId;
use engine::order::ShardId;
use engine::order::block::Client;
use engine::order::pipeline::Pipeline;
use engine::order::runs::RunReplies;
use engine::resp::outgoing::Outgoing;
use engine::resp::reply::Protocol;
use engine::session::client::options::ClientOptions;
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::shard::tracking::Origin;
use engine::time::SteadyMillis;
use gate_set::GateSet;
use input::ClientInput;
use output::ClientOutput;
use pending::PendingCommand;
use relocation::Relocation;
use reports::records::identity::ClientIdentity;
use runtime::net::{ConnId, PeerAddr};
use socket::ClientSocket;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;
use transaction::ClientTransaction;
use users::Login;

/// Ends pauses and waits in time, and enforces the limits of clients.
pub(crate) const MODULE: Module = Module {
    background: |core| core.end_pause_in_time(),
    periodic: |core| {
        core.sessions.run_client_tasks(&mut core.context);
        core.close_slow_readers();
        core.drop_abandoned_waits();
        core.sessions.batch.release_unused();
        output::forget_reply_accounts(&core.context);
        core.review_clients(Review::Periodic);
        let now = core.context.steady;
        count_clients(&mut core.context, |client| client.is_dormant(now));
        core.context.connections.forget_dormant(now);
    },
    before_clients: |core| {
        core.end_waits_in_time();
        core.deal_due_clients();
    },
    after_clients: |core| core.limit_clients(),
    has_work: |core| {
        core.context.ready_count() > 0 && !core.context.is_paused()
            || core.sessions.departures.is_imminent()
            || core.sessions.dealing.has_new_layout
    },
    deadline: |core| {
        let deadlines = [
            core.sessions.pause.end(core.context.steady),
            core.sessions.deadlines.first(),
            core.sessions.departures.first_overdue(),
            core.sessions
                .dealing
                .next_attempt(core.context.steady, &core.balance.layout),
            core.context.outgoing.coalescing.first_overdue(),
        ];
        deadlines.into_iter().fold(None, earlier)
    },
    client_closed: |core, client| {
        core.forget_wait(client);
        core.sessions.forget_memory(&core.context, client);
        if let Some(admission) = client.socket.admission {
            core.context.process.client_gone(admission);
        }
        client.mobility.end(&core.context.process.balance.seats);
        transaction::watch::end_watch(&mut core.context, client);
    },
    is_needed: |core| core.sessions.has_orphans() || core.reconfigured.listeners.is_accepting,
    activate: |core, first| {
        core.sessions.pause = first.sessions.pause;
        core.sessions
            .preparing_pause
            .clone_from(&first.sessions.preparing_pause);
    },
    reassigned: |core| {
        // Each core ends a pause by its own clock, whatever it has just copied from core 0.
        core.sessions.keep_expired(&mut core.context);
        core.sessions.dealing.has_new_layout = !core.context.connections.is_empty();
    },
    ..Module::IDLE
};

/// Reason why the next commands of a connection are held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Hold {
    /// They are not held.
    #[default]
    None,
    /// A session command waits for answers of other cores, as CLIENT LIST does.
    Answer,
    /// Commands are paused by CLIENT PAUSE, a shutdown or a failover.
    Pause,
    /// A write waits because the disk does not keep up with the append-only file.
    Disk,
    /// A write waits until values have moved to the tier.
    Memory,
    /// Data has been loading for less than 100 ms. Commands wait for its end instead of getting a LOADING error. They also wait
    /// while a restarted primary finds out whether its replicas have more data.
    Load,
    /// A write waits because MIGRATE is moving its key to another server.
    WriteBlock,
    /// A command waits until the claim to its slot is durable, or until the cluster bus has room for its message.
    Cluster,
    /// A command on a slot that is being moved waits until it is known whether its keys are here.
    OpenSlot,
    /// A command of `plain-port` waits until earlier ones are answered by other servers.
    Forwarding,
    /// PING waits because another core hangs.
    HangingCore,
    /// A command is blocked until a key is ready, replicas acknowledge, data is durable, or the process ends.
    Blocked,
    /// Back-pressure: the client has to read replies first, as too many bytes of them are unsent.
    Output,
    /// Too many commands of the connection are running on other cores.
    UnderWay,
    /// The last command may take a later place in the order, where no later one may precede it: a script that may be undone and run
    /// again, a query, or SCAN.
    Restartable,
    /// Earlier commands must be answered first: a command that the journal's horizon does not wait for, or any command before one
    /// that has a timeout, or that reads or changes the state of the server.
    Earlier,
    /// The command waits for its turn in the order: for another client's transaction, or for the messages of other cores.
    Turn,
    /// The shards are asked whether a blocking pop that is late may run.
    LatePop,
    /// The client moves to another core, once its earlier commands are answered.
    Handover,
    /// The connection is about to be closed. Further input is ignored.
    Closing,
}

impl Hold {
    /// True if the hold ends by an external event, such as a write of another client, and so may last for any time.
    pub(crate) fn is_for_others(self) -> bool {
        matches!(
            self,
            Hold::Pause
                | Hold::Disk
                | Hold::Memory
                | Hold::Load
                | Hold::WriteBlock
                | Hold::Cluster
                | Hold::Forwarding
                | Hold::HangingCore
                | Hold::Blocked
        )
    }
}

/// State of a client's connection, kept by the core that serves it.
///
/// The first fields are the context that every module may use. Each later field is the state of one module, and only that
/// module reads and writes what is in it. Rare state is boxed, as a server may have many thousand idle clients.
pub struct Connection {
    /// Handle of the connection on its core.
    pub conn: ConnId,
    /// Core that serves the connection.
    pub core: ShardId,
    /// Number that CLIENT ID returns.
    pub id: u64,
    /// Addresses and times of the socket.
    pub(crate) socket: ClientSocket,
    /// ACL user. Changed by [`Connection::set_user`].
    pub(crate) login: Login,
    /// Protocol version chosen by HELLO. Changed by `Connection::set_protocol`.
    pub protocol: Protocol,
    /// Database chosen by SELECT.
    pub db: DbIndex,
    /// Reason why the next commands are held.
    pub hold: Hold,
    /// Last command, including its subcommand, for CLIENT LIST.
    pub last_command: Option<CommandId>,
    /// Unanswered commands, in order.
    pub pipeline: Pipeline,
    /// Replies ready to be sent.
    pub out: Outgoing,
    /// Gates that are active because of this client's state.
    gates: GateSet,
    /// Received bytes that have not run yet.
    pub(crate) input: ClientInput,
    /// Delivery of the output, its delays and limits.
    pub(crate) output: ClientOutput,
    /// The last command that was answered later.
    pub(crate) pending: PendingCommand,
    /// State of the blocked command, if there is one.
    pub blocked: Option<Blocked>,
    /// Memory use when it was last measured.
    client_size: ClientSize,
    /// Relation to the cores that serve active clients.
    mobility: Mobility,
    /// Set while the pushes for a moving client go to two cores.
    relocation: Option<Box<Relocation>>,
    /// MULTI, EXEC and WATCH.
    pub(crate) transaction: ClientTransaction,
    /// Names and modes set by CLIENT.
    pub(crate) options: ClientOptions,
    /// Subscriptions to channels.
    pub(crate) pubsub: ClientPubsub,
    /// State of CLIENT TRACKING, if it is on.
    pub(crate) tracked: Option<Box<Tracked>>,
    /// Its entry among the addresses for invalidations.
    pub(crate) listing: Listing,
    /// Acknowledgement of the client's writes, and its link if it is a replica.
    pub(crate) replication: ClientReplication,
    /// Mode set by MONITOR, and the counts for `client-stats`.
    pub(crate) monitoring: ClientMonitoring,
    /// Modes set by READONLY and ASKING.
    pub(crate) cluster: ClientCluster,
    /// Set for a client of `plain-port`, and for a link that carries commands of such clients.
    pub(crate) forwarding: ClientForwarding,
    /// Set for a client of `memcached-port`.
    pub(crate) memcached: Option<Box<memcached::Codec>>,
}

impl Connection {
    /// Creates the state of a new connection.
    pub fn new(
        conn: ConnId,
        core: ShardId,
        id: u64,
        peer: PeerAddr,
        local: PeerAddr,
        now: SteadyMillis,
        default_user: Arc<User>,
    ) -> Self {
        let authenticated = default_user.is_open();
        let mut connection = Connection {
            conn,
            core,
            id,
            memcached: None,
            forwarding: ClientForwarding::default(),
            socket: ClientSocket {
                traffic: socket::Traffic::default(),
                descriptor: -1,
                is_tls: false,
                admission: None,
                peer,
                local,
                since: now,
                last_active: now,
            },
            protocol: Protocol::Resp2,
            db: DbIndex(0),
            login: Login::new(default_user, authenticated),
            pubsub: ClientPubsub::default(),
            tracked: None,
            replication: ClientReplication::default(),
            monitoring: ClientMonitoring::default(),
            cluster: ClientCluster::default(),
            options: ClientOptions::default(),
            transaction: ClientTransaction::default(),
            gates: GateSet::UNKNOWN,
            hold: Hold::None,
            blocked: None,
            last_command: None,
            pipeline: Pipeline::default(),
            out: Outgoing::default(),
            output: ClientOutput::default(),
            client_size: ClientSize::default(),
            mobility: Mobility::default(),
            relocation: None,
            listing: Listing::None,
            pending: PendingCommand::default(),
            input: ClientInput::default(),
        };
        connection.update_gates();
        connection
    }

    /// A connection for a command that has no client, or whose client has gone. It never enters the registry.
    pub(crate) fn without_socket(context: &CoreContext, conn: ConnId) -> Self {
        let user = context.users.users.default_user().clone();
        let nowhere = || PeerAddr::Unix(std::path::Path::new("").into());
        Connection::new(
            conn,
            context.me(),
            0,
            nowhere(),
            nowhere(),
            context.steady,
            user,
        )
    }

    /// Identifies the connection among those of all cores.
    #[inline]
    pub fn origin(&self) -> Origin {
        Origin {
            core: self.core.0,
            connection: self.conn.bits(),
        }
    }

    /// The facts by which reports name the client.
    #[cold]
    pub(crate) fn identity(&self) -> ClientIdentity {
        ClientIdentity::new(
            self.id,
            &self.socket.peer,
            self.login.user().name(),
            &self.options,
        )
    }

    /// Keeps the client on this core for good, as its [`Connection::origin`] is stored elsewhere.
    pub(crate) fn pin(&mut self) {
        self.mobility.is_pinned = true;
    }

    /// Changes the ACL user. `authenticated` is true if the client has logged in or needs no password.
    pub(crate) fn set_user(&mut self, user: Arc<User>, authenticated: bool) {
        let was_authenticated = self.login.was_authenticated || self.login.is_authenticated();
        self.login = Login::new(user, authenticated);
        self.login.was_authenticated = was_authenticated;
        self.update_gates();
    }

    /// Changes the protocol version.
    pub(crate) fn set_protocol(&mut self, protocol: Protocol) {
        self.protocol = protocol;
        self.update_gates();
    }

    /// Returns the properties of the client that shards need to run its next command.
    #[inline]
    pub(crate) fn caller(&mut self, limits: &OutputBufferLimits) -> Caller {
        let bound = self.next_bound(limits);
        let mut caller = Caller::speaking(self.protocol)
            .from_connection(self.origin())
            .importing(self.options.is_import_source())
            .of_plain_port(self.forwarding.takes_part());
        caller.no_touch = self.options.no_touch();
        caller.tracks = self.tracked.as_ref().is_some_and(|own| own.remembers());
        caller.bound = bound;
        caller.user = self
            .login
            .is_checked()
            .then(|| self.login.user().ticket())
            .flatten();
        caller
    }

    /// Identifies the reply place of the next command, for a reply that comes later.
    #[inline]
    pub fn next_client(&self) -> Client {
        Client {
            connection: self.conn.bits(),
            place: self.pipeline.next_place(),
        }
    }

    /// Memory use in bytes.
    pub fn memory(&self) -> usize {
        size_of::<Self>() + self.buffers() + self.state()
    }

    /// Size of the buffers in bytes. An `out` of up to 16 KiB does not count, as the core lends that
    /// buffer and small replies are sent soon. A larger one counts in full, as it will while unsent.
    fn buffers(&self) -> usize {
        const USUAL: usize = 16 << 10;
        let out = Some(self.out.len()).filter(|len| *len > USUAL);
        self.input.memory() + out.unwrap_or(0) + self.output.unsent + self.pipeline.held()
    }

    fn state(&self) -> usize {
        self.pubsub.memory()
            + self.tracked.as_ref().map_or(0, |own| own.memory())
            + self.transaction.memory()
            + self.waiter().map_or(0, |_| self.pending.memory_of_wait())
            + self.options.memory()
            + self.forwarding.memory()
            + self.memcached.as_ref().map_or(0, |codec| codec.memory())
    }

    /// Time since the last data transfer in either direction.
    pub(crate) fn idle(&self, now: SteadyMillis) -> Duration {
        now.since(self.socket.last_active)
    }

    /// True if the `timeout` setting does not apply: the client is a replica, uses MONITOR or Pub/Sub, or waits for an external
    /// event or for the server.
    pub(crate) fn may_be_silent(&self) -> bool {
        self.is_replica()
            || self.monitoring.is_on()
            || self.pubsub.is_subscribed()
            || self.hold.is_for_others()
            || self.forwarding.is_link()
            || self.forwarding.has_jobs()
            || self.awaits_server()
    }

    /// True if the client's next reply depends on the server alone, for example on another client's slow command.
    pub(crate) fn awaits_server(&self) -> bool {
        let is_held = !matches!(self.hold, Hold::None | Hold::Closing);
        self.output.unsent == 0
            && (is_held
                || !self.pipeline.is_idle()
                || !self.out.is_empty()
                || self.input.goes_on_soon())
    }

    /// Adds the reply of the command at `place` of the pipeline. If the connection was held and may continue now, returns
    /// the reason of the hold, which the caller has to end.
    #[inline(always)]
    pub(crate) fn take_reply(&mut self, place: u32, reply: Cow<'_, [u8]>) -> Option<Hold> {
        self.output.expectation.learn(reply.len());
        if self.monitoring.awaits_outcome() {
            crate::monitoring::audit::log_reply(self, place, &reply);
        }
        self.pipeline.answer(place, reply, &mut self.out);
        self.ended_hold()
    }

    /// As [`Connection::take_reply`], for the replies to a run.
    #[inline]
    pub(crate) fn take_replies(&mut self, replies: &RunReplies<'_>) -> Option<Hold> {
        let lens = replies.spans.iter().map(|span| span.len as usize);
        let count = replies.count() as u16;
        self.output
            .expectation
            .learn_many(count, lens.fold(0, usize::max));
        self.pipeline.answer_run(replies, &mut self.out);
        self.ended_hold()
    }

    /// Reason of the hold, if the replies that have arrived allow the connection to continue.
    #[inline(always)]
    fn ended_hold(&self) -> Option<Hold> {
        let goes_on = match self.hold {
            Hold::UnderWay => !self.output.expectation.is_full(2 * self.pipeline.depth()),
            Hold::Earlier | Hold::Restartable => self.pipeline.is_idle(),
            _ => false,
        };
        goes_on.then_some(self.hold)
    }

    /// Sends `reply` after the replies of all unanswered commands, unless CLIENT REPLY has switched replies off.
    pub fn reply_now(&mut self, reply: &[u8]) {
        if self.options.has_replies() {
            self.pipeline.answer_now(reply.into(), &mut self.out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each of 10,000 idle clients takes this much, so a new field has to be worth it. Rare state belongs in a box.
    #[test]
    fn an_idle_client_takes_little_memory() {
        const MOST: usize = 832;
        assert!(
            size_of::<Connection>() <= MOST,
            "{} bytes",
            size_of::<Connection>()
        );
    }
}
