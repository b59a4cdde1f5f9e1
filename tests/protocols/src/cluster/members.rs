//! Servers with `replicas-before-reply 1`: the rules of [`replication::members`] on the links of
//! [`super::copies`], and files as `appendfsync always` leaves them.

use cluster::machine::{Event, Machine, Member};
use engine::time::SteadyMillis;
use replication::ReplicationOffset;
use replication::lifecycle::REUNION;
use replication::members::{MemberId, Membership, Origin, Refusal, Term, Welcome};

use super::copies::{Link, REST};
use super::fault::Fault;
use super::server::{Copying, Role, Server};
use super::world::World;

/// A server as a member.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub(super) membership: Membership,
    session: Option<Session>,
    /// Number of times that it has closed the links of its replicas.
    dismissals: u32,
    started: i64,
    outdated_until: i64,
    /// Writes whose clients wait, with their offsets.
    unanswered: Vec<(u64, u32)>,
    /// The part of the data that would survive a power cut.
    synced: (u64, Option<Origin>),
}

/// The link of a replica after its handshake.
#[derive(Clone, Copy, Debug)]
struct Session {
    number: u64,
    /// The primary, with its life and its dismissals.
    to: (usize, u32, u32),
    promised: Term,
    welcome: Option<Welcome>,
    has_arrived: bool,
}

/// The way in which a server ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Shutdown,
    Kill,
    PowerCut,
    /// Only nodes.conf is left.
    DataLoss,
}

impl MemberState {
    pub(super) fn new(membership: Membership) -> Self {
        MemberState {
            membership,
            session: None,
            dismissals: 0,
            started: 0,
            outdated_until: 0,
            unanswered: Vec::new(),
            synced: (1, None),
        }
    }
}

impl Server {
    fn end(&self) -> ReplicationOffset {
        ReplicationOffset(self.data.offset())
    }

    fn name(&self) -> String {
        self.id().map(|id| id.to_string()).unwrap_or_default()
    }

    fn as_member(&mut self) -> &mut MemberState {
        self.member
            .as_mut()
            .expect("all servers of the run are members")
    }

    /// Makes all data durable.
    pub(super) fn sync(&mut self) {
        if let Some(member) = &mut self.member {
            member.synced = (self.data.offset(), member.membership.origin());
        }
    }

    /// Lets the client of the last write wait for the replicas.
    pub(super) fn hold_reply(&mut self, number: u32) {
        if let Some(member) = &mut self.member {
            self.data.flush();
            member.unanswered.push((self.data.offset(), number));
        }
    }

    /// Begins or ends the time as the primary of the members, after a change of `role`.
    pub(super) fn take_role(&mut self, now: i64) {
        let end = self.end();
        let Some(member) = &mut self.member else {
            return;
        };
        match (
            self.role == Role::Primary,
            member.membership.leading().is_some(),
        ) {
            (true, false) => member.membership.lead(1, end, SteadyMillis(now)),
            (false, true) => member.membership.resign(),
            _ => return,
        }
        member.unanswered.clear();
        (member.dismissals, member.outdated_until) = (member.dismissals + 1, 0);
    }
}

impl World {
    pub(super) fn new_membership(&mut self) -> Membership {
        Membership::new(MemberId(self.dice.next_u64()))
    }

    /// Begins the work of a member that has loaded its data.
    pub(super) fn resume_member(&mut self, server: usize) {
        if let Some(member) = &mut self.servers[server].member {
            member.started = self.now;
            if self.servers[server].role == Role::Primary {
                let server = &mut self.servers[server];
                server.data.begin(self.dice.next_u64());
                let end = server.end();
                let membership = &mut server.as_member().membership;
                if membership.leading().is_none() {
                    membership.resume_leading(1, end, SteadyMillis(self.now));
                }
            }
            self.servers[server].take_role(self.now);
            self.report_member(server);
        }
    }

    pub(super) fn leave_members(&mut self, server: usize) {
        self.say(|_| format!("{server} leaves its group"));
        self.servers[server].as_member().membership = self.new_membership();
        self.servers[server].take_role(self.now);
    }

    /// Leaves an ending server with what it will find at its next start.
    pub(super) fn stop_member(&mut self, server: usize, stop: Stop) {
        self.say(|_| format!("{server}: {stop:?}"));
        self.end_session(server);
        let (new, history) = (self.new_membership(), self.dice.next_u64());
        let it = &mut self.servers[server];
        it.stops.push(stop);
        match stop {
            Stop::Shutdown | Stop::Kill => it.sync(),
            Stop::PowerCut => {}
            Stop::DataLoss => it.as_member().synced = (1, None),
        }
        let MemberState {
            membership, synced, ..
        } = it.as_member().clone();
        it.data.truncate(synced.0);
        if stop == Stop::DataLoss {
            it.data.begin(history);
        }
        let me = membership.me();
        let next = match synced.1.clone().filter(|it| it.roster.has_server_of(me)) {
            Some(origin) if stop == Stop::Shutdown => {
                Membership::restored(me, membership.promised(), origin)
            }
            Some(origin) => {
                Membership::restored(me.after_restart(new.me()), Term::default(), origin)
            }
            None => new,
        };
        it.member = Some(MemberState {
            synced,
            ..MemberState::new(next)
        });
    }

    /// Passes a server's state as a member to its state machine.
    pub(super) fn report_member(&mut self, server: usize) {
        let it = &self.servers[server];
        if let Some(state) = it
            .member
            .as_ref()
            .filter(|_| self.fault != Fault::MembersUnknown)
        {
            let member = Member {
                report: state.membership.report(it.end(), String::new()),
                roster: state.membership.roster().cloned(),
                lacks_list: state.membership.lacks_list(),
                can_confirm: state.membership.can_confirm(),
                is_outdated: self.now < state.outdated_until,
                wanted_fence: state
                    .membership
                    .wanted_fence()
                    .filter(|_| self.fault != Fault::FenceAssumed),
                is_guest: false,
            };
            self.feed(server, Event::Member(Some(member)));
            let server = &mut self.servers[server];
            if let Some(mut advice) = server.machine.as_ref().map(Machine::advice) {
                if self.fault == Fault::FenceAssumed {
                    advice.fence = server.as_member().membership.wanted_fence();
                }
                server.as_member().membership.advise(advice);
            }
        }
    }

    /// Lets a primary list its members, and answer its clients.
    pub(super) fn lead_members(&mut self, server: usize) {
        self.end_session(server);
        let it = &mut self.servers[server];
        let Some(member) = &mut it.member else { return };
        let (membership, data) = (&mut member.membership, &mut it.data);
        if !it.is_paused && (!membership.is_alone() || self.now - member.started >= REUNION) {
            let was_candidate = membership.awaits_election();
            member.dismissals += u32::from(membership.step(1, SteadyMillis(self.now), |notice| {
                ReplicationOffset(data.put_notice(notice))
            }));
            if was_candidate && !membership.awaits_election() {
                member.outdated_until = 0;
            }
        }
        let confirmed = membership.leading().map_or(0, |it| it.confirmed().0);
        let is_due = |it: &mut (u64, u32)| it.0 <= confirmed || self.fault == Fault::ReplyEarly;
        for (_, number) in Vec::from_iter(member.unanswered.extract_if(.., is_due)) {
            self.servers[server].sync();
            self.acknowledge(number);
        }
    }

    pub(super) fn end_session(&mut self, replica: usize) {
        if let Some(session) = self.servers[replica]
            .member
            .as_mut()
            .and_then(|it| it.session.take())
        {
            self.servers[session.to.0]
                .as_member()
                .membership
                .leave(session.number, SteadyMillis(self.now));
        }
    }

    /// The next step of a replica with an accepted link. Returns the state of its copy.
    pub(super) fn copy_as_member(
        &mut self,
        replica: usize,
        primary: usize,
        state: Copying,
    ) -> Copying {
        let to = (
            primary,
            self.servers[primary].life,
            self.servers[primary].as_member().dismissals,
        );
        let next = match self.servers[replica].as_member().session {
            Some(session) if session.to == to => self.continue_session(replica, session, state),
            _ => self.shake_hands(replica, to).unwrap_or_else(|refusal| {
                self.say(|_| format!("{replica} does not follow {primary}: {refusal}"));
                self.servers[replica].link = Link::Resting {
                    until: self.now + REST,
                };
                Copying::Waiting
            }),
        };
        self.lead_members(primary);
        next
    }

    fn shake_hands(&mut self, replica: usize, to: (usize, u32, u32)) -> Result<Copying, Refusal> {
        self.end_session(replica);
        let (now, number) = (self.now, self.now as u64 * 64 + replica as u64);
        let [own, other] = self
            .servers
            .get_disjoint_mut([replica, to.0])
            .expect("it follows another server");
        let (is_included, end, copy, name) = (
            own.data.continues_in(&other.data),
            own.end(),
            other.end(),
            own.name(),
        );
        let own = own.as_member();
        let hello = own
            .membership
            .hello(own.membership.me().after_copy(), end, other.name());
        let other = other.as_member();
        let voted = other
            .membership
            .greet(&hello, SteadyMillis(now))
            .and_then(|welcome| {
                own.membership.join(welcome.as_ref())?;
                let votes =
                    welcome.is_none_or(|it| other.membership.accepted(&hello, &it, is_included));
                votes.then_some(welcome).ok_or(Refusal::OlderData)
            });
        if voted == Err(Refusal::OlderData) {
            other.outdated_until = now + REUNION;
        }
        let welcome = voted?;
        let state = if is_included {
            own.membership.go_on(welcome.as_ref());
            Copying::Synced { received_at: now }
        } else {
            own.membership
                .exchange_data(end, welcome.as_ref(), copy, hello.spare)?;
            Copying::Loading {
                until: now + self.dice.below(500) as i64,
            }
        };
        other.membership.expect(own.membership.me(), number, &name);
        own.session = Some(Session {
            number,
            to,
            promised: hello.promised,
            welcome,
            has_arrived: false,
        });
        Ok(state)
    }

    fn continue_session(&mut self, replica: usize, session: Session, state: Copying) -> Copying {
        let (most, syncs) = (1 + self.dice.below(20) as usize, self.chance(30));
        let [own, other] = self
            .servers
            .get_disjoint_mut([replica, session.to.0])
            .expect("it follows another server");
        match state {
            Copying::Loading { until } if self.now < until => return state,
            Copying::Loading { .. } => {
                own.data.load(&other.data);
                own.as_member().membership.go_on(session.welcome.as_ref());
                own.sync();
            }
            _ => {
                let from = own.data.offset();
                own.data.follow(&other.data, most);
                for notice in own.data.notices_from(from) {
                    own.as_member().membership.learn(notice);
                }
            }
        }
        if syncs {
            own.sync();
        }
        let (me, primary) = (
            own.as_member().membership.me(),
            &mut other.as_member().membership,
        );
        if !session.has_arrived {
            primary.arrive(me, session.number, session.promised, &own.name());
        }
        primary.acknowledge(me, own.end());
        own.as_member().session = Some(Session {
            has_arrived: true,
            ..session
        });
        Copying::Synced {
            received_at: self.now,
        }
    }
}
