//! One change of a search index, from a client's command to its reply.

use engine::time::SteadyMillis;

use super::Version;

/// Longest pause before the next attempt, in milliseconds. The pauses double up to it.
const LONGEST_PAUSE: i64 = 64;

const REPLACED: &str = "ERR The index was replaced while its documents were being deleted";
const NO_AGREEMENT: &str = "TRYAGAIN The index was not changed, as the primaries did not agree on their indexes in time. If \
    that lasts, their logs say why";

/// The servers that a change concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Only this one.
    Server,
    /// All primaries of a cluster.
    Cluster,
}

/// A command that the caller sends. With [`Extent::Server`] each goes to this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Ask all primaries for their versions, and for the owners that they know.
    Survey,
    /// Check the change here, if this node has the `expected` version.
    Check {
        /// None for any.
        expected: Option<Version>,
    },
    /// Let each shard of all primaries delete some documents.
    Purge {
        /// Identifies the index.
        scope: u64,
        /// Number of documents for each shard.
        count: u64,
    },
    /// Make the change on the owner of the first slot. It must not be sent twice.
    Decide {
        /// The version that it needs.
        base: Version,
    },
    /// Make the change on all primaries.
    Spread {
        /// The version that it needs.
        base: Version,
    },
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The version that each server had when the request arrived.
    Versions(Vec<Version>),
    /// A primary knows other owners of slots than this node, so the survey may have missed one.
    OtherOwners,
    /// The change is valid.
    Checked {
        /// The version before it.
        base: Version,
        /// The version after it.
        next: Version,
        /// The scope of the index, if its documents have to be deleted.
        scope: Option<u64>,
    },
    /// A batch of documents is deleted.
    Purged {
        /// True if documents are left.
        has_more: bool,
    },
    /// An error, with its code.
    Error(String),
}

/// The caller's next step after an answer: another request, or the reply to the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Send the next [`Change::request`] at this time.
    ContinueAt(SteadyMillis),
    /// Reply to the client, with OK or with this error.
    End(Result<(), String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Surveying,
    Checking {
        expected: Option<Version>,
    },
    Purging {
        scope: u64,
    },
    Deciding {
        base: Version,
        next: Version,
    },
    Spreading {
        base: Version,
        next: Version,
    },
    /// A primary has not taken the change, and has to catch up.
    Confirming {
        next: Version,
    },
}

/// The deletion of the documents that go with an index.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    scope: u64,
    batches: u64,
    is_complete: bool,
}

/// State of a change.
#[derive(Clone, Debug)]
pub struct Change {
    extent: Extent,
    stage: Stage,
    deletion: Option<Deletion>,
    /// Milliseconds for which the change waits for the primaries to agree.
    patience: i64,
    /// The start of that time.
    waits_since: SteadyMillis,
    /// The next pause, in milliseconds.
    pause: i64,
}

impl Change {
    /// Begins a change that waits up to `patience` milliseconds for the primaries to agree.
    pub fn new(extent: Extent, patience: i64, now: SteadyMillis) -> Change {
        Change {
            extent,
            stage: Change::first_stage(extent),
            deletion: None,
            patience,
            waits_since: now,
            pause: 0,
        }
    }

    fn first_stage(extent: Extent) -> Stage {
        match extent {
            Extent::Server => Stage::Checking { expected: None },
            Extent::Cluster => Stage::Surveying,
        }
    }

    /// The servers that it concerns.
    pub fn extent(&self) -> Extent {
        self.extent
    }

    /// True while it needs the primaries to keep their version. The deletion of documents does not,
    /// and may take long.
    pub fn competes(&self) -> bool {
        self.extent == Extent::Cluster && !matches!(self.stage, Stage::Purging { .. })
    }

    /// The next command to send.
    pub fn request(&self) -> Request {
        match self.stage {
            Stage::Surveying | Stage::Confirming { .. } => Request::Survey,
            Stage::Checking { expected } => Request::Check { expected },
            Stage::Purging { scope } => Request::Purge {
                scope,
                count: self.batch_size(),
            },
            Stage::Deciding { base, .. } => Request::Decide { base },
            Stage::Spreading { base, .. } => Request::Spread { base },
        }
    }

    /// Small batches keep other clients going. They grow, so that no writer can keep a drop from
    /// ending. In a cluster each costs a round trip.
    fn batch_size(&self) -> u64 {
        let batches = self.deletion.map_or(0, |deletion| deletion.batches);
        match self.extent {
            Extent::Server => 6 + batches / 8192,
            Extent::Cluster => 64 + batches / 256,
        }
    }

    /// Handles the answer to [`Change::request`].
    pub fn take(&mut self, answer: Answer, now: SteadyMillis) -> Progress {
        match (self.stage, answer) {
            (Stage::Surveying, Answer::Versions(found)) => match agreed(&found) {
                Some(version) => self.enter(
                    Stage::Checking {
                        expected: Some(version),
                    },
                    now,
                ),
                None => self.begin_again(now),
            },
            (Stage::Surveying, Answer::OtherOwners) => self.begin_again(now),
            (Stage::Confirming { .. }, Answer::OtherOwners) => self.await_laggards(now),
            (Stage::Checking { .. }, Answer::Checked { base, next, scope }) => {
                self.take_check(base, next, scope, now)
            }
            (Stage::Checking { .. }, Answer::Versions(_)) => self.begin_again(now),
            (Stage::Purging { .. }, Answer::Purged { has_more }) => self.take_batch(has_more, now),
            // The check tells whether the index is gone, or a node has lost it in a restart.
            (Stage::Purging { .. }, Answer::Error(why)) if why.contains("Unknown Index name") => {
                self.begin_again(now)
            }
            (Stage::Deciding { base, .. }, Answer::Versions(found)) if found != [base] => {
                self.begin_again(now)
            }
            (Stage::Deciding { base, next }, Answer::Versions(_)) => match self.extent {
                Extent::Server => Progress::End(Ok(())),
                Extent::Cluster => self.enter(Stage::Spreading { base, next }, now),
            },
            (Stage::Spreading { base, next }, Answer::Versions(found)) => {
                let after = |version| if version == base { next } else { version };
                self.waits_since = now;
                self.confirm(next, &Vec::from_iter(found.into_iter().map(after)), now)
            }
            (Stage::Confirming { next }, Answer::Versions(found)) => {
                self.confirm(next, &found, now)
            }
            (_, Answer::Error(why)) => self.fail(why),
            _ => self.fail("ERR A primary has sent a malformed reply".to_owned()),
        }
    }

    fn enter(&mut self, stage: Stage, now: SteadyMillis) -> Progress {
        self.stage = stage;
        Progress::ContinueAt(now)
    }

    fn take_check(
        &mut self,
        base: Version,
        next: Version,
        scope: Option<u64>,
        now: SteadyMillis,
    ) -> Progress {
        let stage = match (scope, self.deletion) {
            (None, _) => Stage::Deciding { base, next },
            (Some(scope), None) => {
                self.deletion = Some(Deletion {
                    scope,
                    batches: 0,
                    is_complete: false,
                });
                Stage::Purging { scope }
            }
            // Invariant 3.
            (Some(scope), Some(deletion)) if scope != deletion.scope => {
                return Progress::End(Err(REPLACED.to_owned()));
            }
            (Some(_), Some(deletion)) if deletion.is_complete => Stage::Deciding { base, next },
            (Some(scope), Some(_)) => Stage::Purging { scope },
        };
        self.enter(stage, now)
    }

    /// All documents go before the index does, since a node that catches up deletes none.
    fn take_batch(&mut self, has_more: bool, now: SteadyMillis) -> Progress {
        if let Some(deletion) = &mut self.deletion {
            deletion.batches += 1;
            deletion.is_complete = !has_more;
        }
        self.waits_since = now;
        if !has_more {
            self.stage = Change::first_stage(self.extent);
        }
        Progress::ContinueAt(now)
    }

    /// Replies once all primaries have the change (invariant 2).
    fn confirm(&mut self, next: Version, found: &[Version], now: SteadyMillis) -> Progress {
        // A later change has needed a common version. If a primary still has `next`, it was that one.
        let is_later = |version: &Version| version.changes > next.changes;
        let has_it = |version: &Version| *version == next || is_later(version);
        self.stage = Stage::Confirming { next };
        if found.contains(&next) && found.iter().all(has_it) {
            Progress::End(Ok(()))
        } else if found.iter().all(is_later) {
            self.fail("later changes hide the outcome".to_owned())
        } else if agreed(found).is_some() {
            // A failover or a flush has undone it on all primaries.
            self.begin_again(now)
        } else {
            self.await_laggards(now)
        }
    }

    fn await_laggards(&mut self, now: SteadyMillis) -> Progress {
        if self.is_overdue(now) {
            self.fail("a primary has not taken it in time".to_owned())
        } else {
            self.rest(now)
        }
    }

    fn begin_again(&mut self, now: SteadyMillis) -> Progress {
        self.stage = Change::first_stage(self.extent);
        if self.is_overdue(now) {
            return Progress::End(Err(NO_AGREEMENT.to_owned()));
        }
        self.rest(now)
    }

    fn is_overdue(&self, now: SteadyMillis) -> bool {
        now.0 - self.waits_since.0 > self.patience
    }

    fn rest(&mut self, now: SteadyMillis) -> Progress {
        let end = SteadyMillis(now.0 + self.pause);
        self.pause = (2 * self.pause).clamp(1, LONGEST_PAUSE);
        Progress::ContinueAt(end)
    }

    fn fail(&self, why: String) -> Progress {
        let may_be_made = match self.stage {
            Stage::Surveying | Stage::Checking { .. } | Stage::Purging { .. } => false,
            Stage::Deciding { .. } => why.starts_with("UNCERTAIN"),
            Stage::Spreading { .. } | Stage::Confirming { .. } => true,
        };
        Progress::End(Err(if may_be_made {
            format!(
                "UNCERTAIN The change may have been made. All primaries will have it, or none: {why}"
            )
        } else {
            why
        }))
    }
}

/// The version of all servers, if they have the same.
fn agreed(found: &[Version]) -> Option<Version> {
    let (first, others) = found.split_first()?;
    others
        .iter()
        .all(|version| version == first)
        .then_some(*first)
}
