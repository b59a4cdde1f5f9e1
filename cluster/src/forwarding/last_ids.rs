//! The meaning of `$` in a blocked XREAD that a cluster puts off.
//!
//! `$` stands for the last entry at the time of the command. While MIGRATE has moved only some of its streams, no node can run the command,
//! and the node that finally does would skip the entries that were added meanwhile. Each single stream has an owner all the time, though.
//! So after the first such refusal, a job for each stream reads its last entry, whose ID then replaces `$`.

use engine::resp::command::write_words;
use engine::resp::elements::{bulk, element_len, elements};

use super::clients::Client;
use super::jobs::Job;
use super::receiving::Outcome;
use super::wire::last_request;
use super::{Command, Goal, JobKind};
use crate::slots::Slot;

impl Client {
    /// Puts the jobs that read the last IDs before a blocked job that has been refused. Returns false if it needs none.
    pub(super) fn ask_for_last_ids(&mut self, number: u64) -> bool {
        let is_alone = self.parts.is_none() && self.jobs.numbers() == (number..number + 1);
        let job = self.jobs.get(number);
        let Some(job) = job.filter(|job| is_alone && job.lacks_last_ids()) else {
            return false;
        };
        if std::mem::replace(&mut job.has_asked_for_ids, true) {
            return false;
        }
        let (_, words) = last_request(&job.request);
        let questions = Vec::from_iter(streams_without_id(&words).map(|(later_words, key)| {
            let mut request = Vec::new();
            write_words(&mut request, &[b"XREAD", b"STREAMS", key, b"+"]);
            let command = Command {
                place: job.place,
                request,
                goal: Goal::Slot(Slot::of(key)),
                kind: JobKind::LastId { later_words },
                writes: false,
            };
            Job::new(command, job.since)
        }));
        let has_questions = !questions.is_empty();
        for question in questions {
            self.jobs.push_first(question);
        }
        has_questions
    }

    /// Handles the end of such a job. After an error `$` stays, and the blocked job gets that error itself.
    pub(super) fn take_last_id(&mut self, later_words: usize, outcome: &Outcome<'_>) {
        let Some(id) = outcome.origin.and_then(|_| last_id(outcome.bytes())) else {
            return;
        };
        let blocked = self.jobs.numbers().end - 1;
        self.jobs.change_request(blocked, |requests| {
            let (earlier, mut words) = last_request(requests);
            *words.iter_mut().nth_back(later_words)? = id;
            let mut changed = earlier.to_vec();
            write_words(&mut changed, &words);
            Some(changed)
        });
    }
}

/// The keys of an XREAD whose ID is `$`, each with the number of words that follow this ID.
fn streams_without_id<'a>(words: &[&'a [u8]]) -> impl Iterator<Item = (usize, &'a [u8])> {
    let position = |name: &[u8]| words.iter().position(|it| it.eq_ignore_ascii_case(name));
    let streams = match (position(b"xread"), position(b"streams")) {
        (Some(0), Some(at)) => &words[at + 1..],
        _ => &[],
    };
    let (keys, ids) = streams.split_at(streams.len() / 2);
    let from_the_end = keys.iter().rev().zip(ids.iter().rev()).enumerate();
    from_the_end.filter_map(|(later_words, (key, id))| (*id == b"$").then_some((later_words, *key)))
}

/// The ID after which the new entries of a stream follow, by the reply to `XREAD STREAMS key +` in either protocol. None for an error.
fn last_id(reply: &[u8]) -> Option<&[u8]> {
    if matches!(reply, b"*-1\r\n" | b"_\r\n") {
        return Some(b"0-0");
    }
    let in_resp3 = || reply.strip_prefix(b"%1\r\n");
    let stream = reply.strip_prefix(b"*1\r\n*2\r\n").or_else(in_resp3)?;
    let entries = &stream[element_len(stream)?..];
    bulk(elements(elements(entries).next()?).next()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn streams(command: &str) -> Vec<(usize, &[u8])> {
        let words = Vec::from_iter(command.split(' ').map(str::as_bytes));
        streams_without_id(&words).collect()
    }

    #[test]
    fn only_the_ids_of_an_xread_count() {
        assert_eq!(
            streams("xread block 0 streams streams $ c $ 7 $"),
            [(0, &b"c"[..]), (2, b"streams")]
        );
        assert_eq!(streams("BLPOP streams xread $ $"), []);
    }

    #[test]
    fn the_last_id_is_found_in_both_protocols() {
        let stream = "$3\r\nlog\r\n*1\r\n*2\r\n$3\r\n5-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n";
        for header in ["*1\r\n*2\r\n", "%1\r\n"] {
            let reply = [header, stream].concat();
            assert_eq!(last_id(reply.as_bytes()), Some(&b"5-1"[..]));
        }
        assert_eq!(last_id(b"_\r\n"), Some(&b"0-0"[..]));
        assert_eq!(last_id(b"-WRONGTYPE no stream\r\n"), None);
    }

    proptest! {
        #[test]
        fn any_reply_can_be_read(reply in "(%1\r\n|\\*1\r\n\\*2\r\n)([*$][0-3]\r\n|[a-z]{0,3}\r\n){0,9}") {
            last_id(reply.as_bytes());
        }
    }
}
