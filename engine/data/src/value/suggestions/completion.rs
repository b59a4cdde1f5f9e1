//! Finds the best completions. It opens the nodes of the tree by the best rank that they may hold, until none can improve the result.

use std::collections::{BTreeMap, BinaryHeap};

use super::tree::{Summary, name_at};
use super::{SEPARATOR, Suggestion, Suggestions, folded, suggestion};
use crate::nearest::Near;
use crate::typos::{TypoSearch, Typos, Verdict};

/// Better suggestions are less.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'a> {
    negated_score: Near,
    name: &'a [u8],
    id: u32,
}

pub(super) struct Completion<'a> {
    all: &'a Suggestions,
    typos: Typos,
    typed_len: usize,
    /// The start of the names whose whole text was typed.
    whole: Vec<u8>,
    /// A name matches if it begins with one of these. They ascend, and none begins with another.
    starts: Vec<Vec<u8>>,
}

/// As in Redis, a typo and each further byte lower the score.
fn lowered(score: f32, edits: usize, further_bytes: usize) -> f32 {
    let score = (f64::from(score) * (-2.0 * edits as f64).exp()) as f32;
    (f64::from(score) / (1.0 + further_bytes as f64).sqrt()) as f32
}

/// True if `name` comes after all names that begin with `start`.
fn is_beyond(name: &[u8], start: &[u8]) -> bool {
    name[..name.len().min(start.len())] > *start
}

/// The shortest starts of texts that are near enough to the typed word.
fn similar_starts(all: &Suggestions, typos: &Typos) -> Vec<Vec<u8>> {
    let mut search = TypoSearch::new(typos);
    let mut starts = Vec::new();
    let mut rest = all.from(b"");
    while let Some((small, _)) = rest.next() {
        if typos.in_prefix(small).is_none() {
            match search.judge(small) {
                Verdict::End => break,
                Verdict::SkipTo(next) if next > small => rest = all.from(next),
                _ => {}
            }
            continue;
        }
        let ends_match =
            |len: &usize| small[*len] & 0xc0 != 0x80 && typos.in_prefix(&small[..*len]).is_some();
        let start = &small[..(0..small.len()).find(ends_match).unwrap_or(small.len())];
        starts.push(start.to_vec());
        let [others @ .., last] = start else { break };
        rest = all.from(&[others, &[last + 1]].concat());
    }
    starts
}

impl<'a> Completion<'a> {
    pub(super) fn new(all: &'a Suggestions, typed: &[u8], allows_typo: bool) -> Self {
        let typos = Typos::new(folded(typed), allows_typo.into());
        Completion {
            all,
            typed_len: typed.len(),
            whole: [typos.word(), &[SEPARATOR]].concat(),
            starts: if allows_typo {
                similar_starts(all, &typos)
            } else {
                vec![typos.word().into()]
            },
            typos,
        }
    }

    /// None if the suggestion does not match.
    fn rank(&self, id: u32) -> Option<Rank<'a>> {
        let entry @ (name, _) = self.all.roster.get(id)?;
        let (
            small,
            Suggestion {
                text, mut score, ..
            },
        ) = suggestion(entry);
        let edits = self.typos.in_prefix(small)?;
        if small == self.typos.word() {
            score = i32::MAX as f32;
        }
        let score = lowered(score, edits, text.len().abs_diff(self.typed_len));
        Some(Rank {
            negated_score: Near::new(-score, 0),
            name,
            id,
        })
    }

    /// A rank that no suggestion of the summary beats. None if none of them matches.
    fn bound(&self, summary: &Summary) -> Option<Rank<'a>> {
        let first = name_at(&self.all.roster, summary.first);
        let last = name_at(&self.all.roster, summary.last);
        let may_have = |start: &[u8]| last >= start && !is_beyond(first, start);
        let passed = self.starts.partition_point(|start| is_beyond(first, start));
        self.starts.get(passed).filter(|start| may_have(start))?;
        let word = self.typos.word();
        let min_len = usize::from(summary.min_len);
        let max_score = summary
            .max_scores
            .into_iter()
            .fold(f32::NEG_INFINITY, f32::max);
        let score = if may_have(&self.whole) {
            f32::INFINITY
        } else if max_score >= 0.0 {
            let edits = if may_have(word) { 0 } else { 1 };
            (min_len..)
                .zip(summary.max_scores)
                .map(|(len, score)| lowered(score, edits, len.saturating_sub(self.typed_len)))
                .fold(0.0, |best, score| if score > best { score } else { best })
        } else if summary.max_len < u16::MAX {
            // Typos and further bytes raise a negative score.
            let edits = if first.starts_with(word) && last.starts_with(word) {
                0
            } else {
                1
            };
            let further_bytes = self
                .typed_len
                .abs_diff(summary.max_len.into())
                .max(self.typed_len.abs_diff(min_len));
            lowered(max_score, edits, further_bytes)
        } else {
            0.0
        };
        Some(Rank {
            negated_score: Near::new(-score, 0),
            name: first,
            id: summary.first,
        })
    }

    pub(super) fn best(&self, count: usize) -> Vec<Suggestion<'a>> {
        let mut best = BinaryHeap::new();
        let mut open = BTreeMap::new();
        let mut node = &self.all.tree;
        loop {
            for (place, summary) in node.summaries.iter().enumerate() {
                match node.children.get(place) {
                    Some(child) => open.extend(self.bound(summary).map(|bound| (bound, child))),
                    None => best.extend(self.rank(summary.first)),
                }
                if best.len() > count {
                    best.pop();
                }
            }
            match open.pop_first() {
                Some((bound, next)) if best.len() < count || Some(&bound) < best.peek() => {
                    node = next
                }
                _ => break,
            }
        }
        let scored = |rank: Rank<'_>| {
            let (_, found) = suggestion(self.all.roster.get(rank.id)?);
            Some(Suggestion {
                score: -rank.negated_score.distance(),
                ..found
            })
        };
        best.into_sorted_vec()
            .into_iter()
            .filter_map(scored)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    fn word(random: &mut Random, max_len: u64) -> Vec<u8> {
        let letters = ['a', 'A', 'b', 'z', 'ä', '語'];
        String::from_iter((0..random.below(max_len + 1)).map(|_| letters[random.below(6) as usize]))
            .into()
    }

    #[test]
    #[cfg_attr(miri, ignore)]
    fn completions_are_the_best_of_all_while_the_dictionary_grows_and_shrinks() {
        let random = &mut Random::new(1);
        let odd = [0.0, -0.0, -1.0, f32::NAN, f32::NEG_INFINITY];
        for kind in 0..4 {
            let mut all = Suggestions::default();
            let texts = Vec::from_iter((0..3000).map(|_| word(random, 8)));
            for (turn, text) in texts.iter().chain(&texts).enumerate() {
                let number = random.unit() as f32;
                let score = [1.0, 1.0 / number, -number, odd[turn % odd.len()]][kind];
                if turn < texts.len() {
                    all.put(Suggestion {
                        text,
                        score,
                        payload: b"",
                    });
                } else {
                    all.remove(text);
                }
                if turn % 25 == 0 {
                    let completion = Completion::new(&all, &word(random, 4), turn % 2 == 0);
                    let count = [0, 1, 5, 9999][random.below(4) as usize];
                    let mut ranks = Vec::from_iter(
                        (0..texts.len() as u32).filter_map(|id| completion.rank(id)),
                    );
                    ranks.sort_unstable();
                    let found = completion.best(count);
                    assert_eq!(
                        Vec::from_iter(found.iter().map(|found| super::super::name_of(found.text))),
                        Vec::from_iter(ranks.iter().take(count).map(|rank| rank.name))
                    );
                }
            }
            assert!(all.tree.summaries.is_empty());
        }
    }
}
