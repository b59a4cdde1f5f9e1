//! Invalidations that are sent before the reply to a blocked read, and so again after it.
//!
//! A shard may have served the read already, which the client's core can't know. The client would then cache an outdated reply.

use super::delivery::{Cause, Stale};
use crate::sessions::Connection;
use engine::command::flags::Flags;
use engine::command::table::table;
use std::collections::BTreeSet;

/// The invalidations that concern the blocked read of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Overtaking {
    /// The words of the command that no invalidation has named.
    words: BTreeSet<Box<[u8]>>,
    /// The keys that were invalidated while the read was blocked.
    keys: Vec<Box<[u8]>>,
    has_flush: bool,
}

impl Connection {
    /// Remembers an invalidation if it concerns a blocked read.
    pub(super) fn note_overtaking(&mut self, stale: &Stale) {
        let (Some(blocked), Some(tracked)) = (&self.blocked, &mut self.tracked) else {
            return;
        };
        let command = self.pipeline.command(blocked.place());
        if !command.is_some_and(|id| table().row(id).flags.contains(Flags::READONLY)) {
            return;
        }
        let args = self.pending.args();
        let overtaking = tracked.overtaking.get_or_insert_with(|| {
            Box::new(Overtaking {
                words: args.iter().map(Box::from).collect(),
                ..Overtaking::default()
            })
        });
        match stale {
            Stale::Keys(keys) => {
                for key in keys.iter() {
                    let named = overtaking.words.take(key);
                    overtaking.keys.extend(named);
                }
            }
            Stale::Everything => overtaking.has_flush = true,
        }
    }

    /// Sends these invalidations again. The read has its reply, and the client is blocked no more.
    pub(crate) fn repeat_overtaking(&mut self) {
        let tracked = self.tracked.as_mut();
        let Some(overtaking) = tracked.and_then(|tracked| tracked.overtaking.take()) else {
            return;
        };
        if overtaking.has_flush {
            self.push_stale(&Stale::Everything, Cause::Foreign);
        } else if !overtaking.keys.is_empty() {
            self.push_stale(&Stale::keys(overtaking.keys), Cause::Foreign);
        }
    }
}
