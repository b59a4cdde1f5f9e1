//! Cases for the commands of the repertoire: random arguments on random data, between reads of their keys.

use std::collections::BTreeSet;
use std::path::Path;

use super::{Findings, Frame};
use crate::differential::call::Call;
use crate::differential::episode::{Episode, Writer};
use crate::differential::mismatch::Mismatch;
use crate::differential::repertoire::{Repertoire, Row};
use crate::differential::{Duel, Options, state};
use crate::real::Reply;

/// Number of random commands that make the data of an episode.
const PREPARING_CALLS: usize = 40;
/// Number of episodes after which a command that has only got errors counts as having no case.
const MAX_EPISODES: usize = 40;

pub(super) fn compare(redis: &Path, cores: u16, seed: u64, findings: &mut Findings) {
    let mut options = Options {
        shards: cores,
        is_spread: true,
        program: Some(redis.into()),
        ..Options::default()
    };
    let mut duel = Duel::start(&options);
    let mut numbers = 0..;
    for only_newer in [false, true] {
        options.only_newer = only_newer;
        let repertoire = Repertoire::of_both(&mut duel, &options, &mut BTreeSet::new());
        for (index, group) in repertoire.groups.iter().enumerate() {
            for row in group.rows.iter().filter(|row| row.in_transactions()) {
                for number in numbers.by_ref().take(MAX_EPISODES) {
                    let episode = Episode::of_group(&repertoire, index, seed, number);
                    let case = Case {
                        repertoire: &repertoire,
                        episode: &episode,
                        group: group.name,
                        row,
                    };
                    if case.play(&mut duel, findings) {
                        break;
                    }
                }
            }
        }
    }
}

struct Case<'a> {
    repertoire: &'a Repertoire,
    episode: &'a Episode,
    group: &'a str,
    row: &'a Row,
}

/// A command under test, and the place of its reply.
struct Subject {
    call: Call,
    frame: Frame,
    request: usize,
    element: usize,
}

impl Case<'_> {
    /// Returns false if another episode is needed, as the command has not succeeded in both frames.
    fn play(&self, duel: &mut Duel, findings: &mut Findings) -> bool {
        let mut writer = Writer::new(self.episode, self.repertoire);
        let mut calls: Vec<Call> = (0..PREPARING_CALLS)
            .flat_map(|_| writer.random_calls(false))
            .collect();
        let mut subjects = Vec::new();
        for declared in [&self.episode.keys[..], &[]] {
            for frame in [Frame::Transaction, Frame::Script] {
                let own = writer.of_row(self.row);
                let observers = state::observers(self.episode, self.group, own[0].keys);
                let inner = [&observers[..], &own, &observers].concat();
                calls.extend(findings.frame(frame, &inner, declared));
                subjects.push(Subject {
                    call: own[0].clone(),
                    frame,
                    request: calls.len() - 1,
                    element: observers.len(),
                });
            }
        }
        let played = duel.play_fresh(self.episode, &calls);
        if let Some(mismatch) = Mismatch::of(self.episode, &calls, &played) {
            assert!(!mismatch.is_silence(), "{mismatch}");
            findings.faults.push(mismatch.to_string());
            return true;
        }
        subjects.retain(|subject| {
            let reply = played
                .ours(subject.request)
                .and_then(|reply| reply.elements().get(subject.element));
            reply.is_some_and(|reply| !matches!(reply, Reply::Error(_)))
        });
        let has_succeeded = |frame| subjects.iter().any(|subject| subject.frame == frame);
        let is_covered = has_succeeded(Frame::Transaction) && has_succeeded(Frame::Script);
        if is_covered {
            findings.cover(&subjects[0].call);
        }
        is_covered
    }
}
