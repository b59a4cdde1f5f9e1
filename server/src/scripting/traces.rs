//! Side effects of scripts on the server's statistics: number and results of their calls, ACL denials, and lines for MONITOR.
//!
//! Invariant: a run that is rolled back leaves none of them. Each script therefore collects its own, which are published when
//! it has ended.

use super::runaway::ScriptWarning;
use crate::monitoring::monitor::{Observers, ScriptCommand};
use acl::log::Denied;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::table::CommandId;
use engine::profile::request_len;
use engine::random::Random;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::DbIndex;
use engine::shard::tracking::Origin;
use reports::http::{KeySampler, KeyUse};
use reports::records::audit::{self, AuditedCall, Within};
use reports::records::identity::ClientIdentity;
use reports::records::monitor;
use runtime::clock::since_epoch;

/// Maximum number of distinct ACL denials recorded per script.
const MOST_DENIED: usize = 128;

/// Number of distinct calls of one script that the audit log gets. Without a limit, an endless script would fill the memory.
const MAX_AUDITED: usize = 1024;

/// Bytes of the calls of one script that MONITOR gets, for the same reason.
const MAX_MONITORED_BYTES: usize = 16 << 20;

/// Result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded.
    Done,
    /// It ran and replied with an error.
    Failed(CountedBy),
    /// It was refused before it ran.
    Rejected(CountedBy),
}

/// The way in which an error is counted in the error statistics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CountedBy {
    /// By this beginning of an error reply, which ends after the code.
    Reply(Box<[u8]>),
    /// By the script's own reply, which repeats the error and is counted with the client's command.
    Script,
}

impl CountedBy {
    /// The rest of the reply may quote arguments, so a loop would add a record with each call.
    fn code_of(reply: &[u8]) -> Self {
        let space = reply.iter().position(|byte| *byte == b' ');
        CountedBy::Reply(space.map_or(&b"-ERR "[..], |at| &reply[..=at]).into())
    }
}

/// An ACL denial in a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeniedTo {
    /// The client that runs the script, if there is one.
    pub client: Option<Origin>,
    /// The denied command, key or channel.
    pub what: Denied,
}

/// Calls of one command with the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Calls {
    /// The command; None if it does not exist.
    pub command: Option<CommandId>,
    /// Result of each of these calls.
    pub outcome: Outcome,
    /// Number of calls.
    pub times: u64,
}

/// The reports on one script that may name its client.
#[derive(Default)]
pub(super) struct Observed {
    /// The client that runs the script, if there is one.
    pub(super) client: Option<Origin>,
    pub(super) monitored: Vec<ScriptCommand>,
    monitored_bytes: usize,
    /// The audited calls in their order, without repetitions.
    pub(super) audited: Vec<(AuditedCall, audit::Outcome)>,
    /// True if there were more than [`MAX_AUDITED`].
    pub(super) has_further_audited: bool,
    /// Samples of the keys that the script has used, for an analysis of the status page.
    pub(super) key_uses: Vec<KeyUse>,
    sampler: Option<KeySampler>,
    /// Set if the script is slow, or was ended.
    pub(super) warning: Option<ScriptWarning>,
}

/// Side effects that are still to be published.
#[derive(Default)]
pub struct Traces {
    /// Calls by command and result.
    pub calls: Vec<Calls>,
    /// ACL denials with their number.
    pub denied: Vec<(DeniedTo, u64)>,
    /// Reports for MONITOR and the log.
    pub(super) observed: Vec<Observed>,
    /// The audited call whose reply comes next, with the client of its script.
    unanswered: Option<Box<(Option<Origin>, AuditedCall)>>,
}

impl Traces {
    /// True if nothing is recorded.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty() && self.denied.is_empty() && self.observed.is_empty()
    }

    /// Discards everything.
    pub fn clear(&mut self) {
        self.calls.clear();
        self.denied.clear();
        self.observed.clear();
        self.unanswered = None;
    }

    /// Moves everything from `other` to the end of this record.
    pub fn append(&mut self, other: &mut Traces) {
        self.calls.append(&mut other.calls);
        self.denied.append(&mut other.denied);
        self.observed.append(&mut other.observed);
    }

    /// Records a command that has run and its reply.
    pub fn called(&mut self, command: CommandId, reply: &[u8]) {
        let outcome = match reply.first() {
            Some(b'-') => Outcome::Failed(CountedBy::code_of(reply)),
            _ => Outcome::Done,
        };
        self.count(Some(command), outcome);
        if let Some(unanswered) = self.unanswered.take() {
            let (client, call) = *unanswered;
            self.audit(client, call, audit::Outcome::of_reply(reply));
        }
    }

    /// Records a command that was refused before it ran.
    pub fn rejected(&mut self, command: Option<CommandId>, error: &CommandError) {
        let mut reply = Vec::new();
        ReplyWriter::new(&mut reply, Protocol::Resp2).error(error.line());
        self.count(command, Outcome::Rejected(CountedBy::code_of(&reply)));
    }

    fn count(&mut self, command: Option<CommandId>, outcome: Outcome) {
        let mut calls = self.calls.iter();
        match calls.rposition(|calls| calls.command == command && calls.outcome == outcome) {
            Some(at) => {
                self.calls[at].times += 1;
                // `end_with_last_error` looks for the latest error from the end.
                if outcome != Outcome::Done {
                    self.calls[at..].rotate_left(1);
                }
            }
            None => self.calls.push(Calls {
                command,
                outcome,
                times: 1,
            }),
        }
    }

    /// Marks the last error as repeated by the script's own reply, so that it is counted once.
    pub fn end_with_last_error(&mut self) {
        let is_error = |calls: &Calls| match &calls.outcome {
            Outcome::Failed(counted) | Outcome::Rejected(counted) => *counted != CountedBy::Script,
            Outcome::Done => false,
        };
        let Some(at) = self.calls.iter().rposition(is_error) else {
            return;
        };
        let calls = &mut self.calls[at];
        let last = Calls {
            command: calls.command,
            outcome: match calls.outcome {
                Outcome::Rejected(_) => Outcome::Rejected(CountedBy::Script),
                _ => Outcome::Failed(CountedBy::Script),
            },
            times: 1,
        };
        calls.times -= 1;
        if calls.times == 0 {
            self.calls.remove(at);
        }
        self.calls.push(last);
    }

    /// Records an ACL denial.
    pub fn denied(&mut self, client: Option<Origin>, what: Denied) {
        let denied = DeniedTo { client, what };
        let mut known = self.denied.iter_mut();
        if let Some((_, times)) = known.find(|(other, _)| *other == denied) {
            *times += 1;
        } else if self.denied.len() < MOST_DENIED {
            self.denied.push((denied, 1));
        }
    }

    /// Records a call of the script of `client`, if one of the `observers` may want it.
    #[cold]
    pub(super) fn show(
        &mut self,
        observers: &Observers,
        client: Option<Origin>,
        command: CommandId,
        db: DbIndex,
        args: &Args<'_>,
    ) {
        if monitor::is_shown(command)
            && observers
                .filters
                .iter()
                .any(|filter| filter.admits_command(command, args))
        {
            let own = self.own_calls(client);
            if own.monitored_bytes <= MAX_MONITORED_BYTES {
                own.monitored_bytes += 2 * size_of::<ScriptCommand>() + request_len(args);
                let at = since_epoch();
                own.monitored.push(ScriptCommand {
                    command: Some(command),
                    db,
                    args: OwnedArgs::copy(args),
                    at,
                });
                if own.monitored_bytes > MAX_MONITORED_BYTES {
                    let args = OwnedArgs::from_iter([
                        &b"... (further calls of this script are not shown)"[..],
                    ]);
                    own.monitored.push(ScriptCommand {
                        command: None,
                        db,
                        args,
                        at,
                    });
                }
            }
        }
        if observers.samples_keys {
            let own = self.own_calls(client);
            let sampler = (own.sampler).get_or_insert_with(|| KeySampler::new(Random::new(0)));
            let call = &mut std::iter::once(*args);
            sampler.sample(&mut own.key_uses, call, &ClientIdentity::default);
        }
        if observers.audits && audit::is_audited(command) {
            let call = AuditedCall::new(command, db, args, Within::Script);
            self.unanswered = Some(Box::new((client, call)));
        }
    }

    /// Records a call for the audit log, unless the script comes from a primary or an AOF.
    #[cold]
    pub(super) fn audit(
        &mut self,
        client: Option<Origin>,
        call: AuditedCall,
        outcome: audit::Outcome,
    ) {
        if client.is_none() {
            return;
        }
        let (own, entry) = (self.own_calls(client), (call, outcome));
        if own.has_further_audited || own.audited.contains(&entry) {
            return;
        }
        if own.audited.len() < MAX_AUDITED {
            own.audited.push(entry);
        } else {
            own.has_further_audited = true;
        }
    }

    /// Records a warning about a script of `client`.
    pub(super) fn warn(&mut self, client: Option<Origin>, warning: ScriptWarning) {
        self.observed.push(Observed {
            client,
            warning: Some(warning),
            ..Observed::default()
        });
    }

    /// The entry of the running script. Each script has traces of its own, so there is at most one entry.
    fn own_calls(&mut self, client: Option<Origin>) -> &mut Observed {
        self.observed.resize_with(1, || Observed {
            client,
            ..Observed::default()
        });
        &mut self.observed[0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::table::table;

    #[test]
    fn calls_are_counted_by_result() {
        crate::commands::register(&data_commands::rows());
        let command = table().top(b"get").expect("there");
        let mut traces = Traces::default();
        traces.called(command, b"$-1\r\n");
        traces.called(command, b"-ERR other\r\n");
        traces.called(command, b"$1\r\na\r\n");
        traces.called(command, b"-ERR a\r\n");
        traces.end_with_last_error();
        let counted = |calls: Calls| (calls.outcome, calls.times);
        let counted: Vec<_> = traces.calls.into_iter().map(counted).collect();
        let here = CountedBy::Reply((*b"-ERR ").into());
        assert_eq!(
            counted,
            [
                (Outcome::Done, 2),
                (Outcome::Failed(here), 1),
                (Outcome::Failed(CountedBy::Script), 1),
            ]
        );
    }
}
