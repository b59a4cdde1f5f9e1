//! Runs the cases of the file. Their commands may subscribe, change the protocol or close a connection, so each run has
//! connections of its own, and reads all that they get.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use engine::command::flags::Flags;
use engine::command::table::table;

use super::file::{Case, File};
use super::{Findings, Frame, command_of};
use crate::differential::call::Call;
use crate::differential::promise::{Both, Verdict, judge};
use crate::differential::reference::Reference;
use crate::real::crowd::connect;
use crate::real::{Client, Reply, Server};

const DEBUG: [&str; 2] = ["--enable-debug-command", "yes"];
/// Time after which a missing reply counts as [`SILENT`].
const PATIENCE: Duration = Duration::from_secs(10);
const SILENT: &str = "(silent)";
/// The argument of the PING that ends an exchange.
const END: &str = "end-of-exchange";

/// All that the two clients of a case have received.
struct Received {
    own: Vec<Reply>,
    other: Vec<Reply>,
}

pub(super) fn compare(redis: &Path, cores: u16, file: &File, findings: &mut Findings) {
    let start_redis =
        |options: &[&str]| Server::run(Command::new(redis), &[&DEBUG, options].concat());
    let start_darter = |cores: u16, options: &[&str]| {
        let layout = ["--save", "", "--serving-cores", &cores.to_string()];
        Server::with_options(cores, &[&DEBUG[..], &layout, options].concat())
    };
    let darter = start_darter(cores, &[]);
    let one_core = start_darter(1, &[]);
    let redis = start_redis(&[]);
    let reference = Reference::of(&mut connect(redis.address()));
    for case in &file.cases {
        findings.cover(&case.call);
        let setting = &case.setting;
        let inner = [
            &setting.observers[..],
            std::slice::from_ref(&case.call),
            &setting.observers,
        ]
        .concat();
        for frame in [Frame::Transaction, Frame::Script] {
            let calls = findings.frame(frame, &inner, &[]);
            let play = |server: &Server, calls: &[Call]| play(server, &file.reset, case, calls);
            let play_unframed =
                |server: &Server| framed(frame, play(server, &unframed(frame, &inner)));
            let ours = match &setting.options {
                Some(options) => play(&start_darter(cores, options), &calls),
                None => play(&darter, &calls),
            };
            let theirs = match (&setting.options, setting.is_unframed) {
                (Some(options), true) => play_unframed(&start_darter(1, options)),
                (Some(options), false) => play(&start_redis(options), &calls),
                (None, true) => play_unframed(&one_core),
                (None, false) => play(&redis, &calls),
            };
            if frame == Frame::Transaction && is_refused(case, &theirs.own) != case.is_refused {
                findings.faults.push(format!(
                    "{}: the reference contradicts the keyword: {}",
                    case.call,
                    theirs.text()
                ));
            } else if !agree(reference, &calls, &inner, &ours, &theirs) {
                findings.faults.push(format!(
                    "{} in a {frame:?}\n  ours:   {}\n  theirs: {}",
                    case.call,
                    ours.text(),
                    theirs.text()
                ));
            }
        }
    }
}

fn agree(
    reference: Reference,
    calls: &[Call],
    inner: &[Call],
    ours: &Received,
    theirs: &Received,
) -> bool {
    let mut pairs = ours.own.iter().zip(&theirs.own).enumerate();
    ours.other == theirs.other
        && !ours.own.contains(&Reply::Error(SILENT.into()))
        && ours.own.len() == theirs.own.len()
        && pairs.all(|(at, (ours, theirs))| {
            let complies = |call| {
                judge(reference, call, Both { ours, theirs }, None, inner) != Verdict::Different
            };
            ours == theirs || calls.get(at).is_some_and(complies)
        })
}

/// True if a transaction has answered the case's command with an error, at once or in EXEC.
fn is_refused(case: &Case, replies: &[Reply]) -> bool {
    let before = case.setting.observers.len();
    let executed = replies
        .get(2 * before + 2)
        .and_then(|exec| exec.elements().get(before));
    [replies.get(1 + before), executed]
        .iter()
        .any(|reply| matches!(reply, Some(Reply::Error(_))))
}

/// The commands of a frame as single requests. A command that scripts can't call gets a script for that error.
fn unframed(frame: Frame, inner: &[Call]) -> Vec<Call> {
    let mut calls = inner.to_vec();
    for call in &mut calls {
        if frame == Frame::Script
            && table()
                .row(command_of(call))
                .flags
                .contains(Flags::NOSCRIPT)
        {
            let head = ["EVAL", "return redis.pcall(unpack(ARGV))", "0"];
            call.words.splice(..0, head.map(Vec::from));
        }
    }
    calls
}

/// Arranges the replies to single requests as a frame does.
fn framed(frame: Frame, single: Received) -> Received {
    let mut own = Vec::new();
    if frame == Frame::Transaction {
        own.push(Reply::Simple("OK".into()));
        own.resize(1 + single.own.len(), Reply::Simple("QUEUED".into()));
    }
    own.push(Reply::Array(Some(single.own)));
    Received { own, ..single }
}

fn play(server: &Server, reset: &[Call], case: &Case, calls: &[Call]) -> Received {
    let prepared = |calls: &[Call]| {
        let mut client = connect(server.address());
        client.set_patience(PATIENCE);
        for reply in exchange(&mut client, calls) {
            assert!(
                !matches!(reply, Reply::Error(_)),
                "before {}: {reply}",
                case.call
            );
        }
        client
    };
    let mut own = prepared(&[reset, &case.setting.given].concat());
    let mut other = prepared(&case.setting.other);
    let received = Received {
        own: exchange(&mut own, calls),
        other: exchange(&mut other, &[]),
    };
    // The next case could begin before the server has noticed a closed connection.
    for mut client in [own, other] {
        exchange(&mut client, &[Call::plain("RESET")]);
    }
    received
}

/// Sends `calls`, and returns all that arrives until they are answered. A closed or silent connection is a last error.
fn exchange(client: &mut Client, calls: &[Call]) -> Vec<Reply> {
    for call in calls {
        client.queue_words(&call.words);
    }
    let mut next = client
        .queue_words(&["PING", END])
        .send()
        .and_then(|()| client.read());
    let end = Reply::Bulk(Some(END.into()));
    let mut replies = Vec::new();
    loop {
        match next {
            Ok(reply) if reply.leaves().contains(&&end) => return replies,
            Ok(reply) => replies.push(reply),
            Err(error) => {
                let end = if error.kind() == ErrorKind::WouldBlock {
                    SILENT
                } else {
                    "(closed)"
                };
                replies.push(Reply::Error(end.into()));
                return replies;
            }
        }
        next = client.read();
    }
}

impl Received {
    fn text(&self) -> String {
        let list = |replies: &[Reply]| Reply::Array(Some(replies.to_vec()));
        format!(
            "{}, and the other client {}",
            list(&self.own),
            list(&self.other)
        )
    }
}
