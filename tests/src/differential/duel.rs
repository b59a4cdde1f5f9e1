//! The two servers under comparison, and a connection to each.

use std::io::Result;
use std::net::SocketAddr;
use std::process::Command;

use super::call::Call;
use super::episode::Episode;
use super::known_newer::STRICTER;
use super::mismatch::Mismatch;
use super::promise::{Both, Promise, Verdict, is_queued, judge};
use super::reference::Reference;
use super::{Options, Outcome};
use crate::real::{Client, Reply, Server};

/// Number of commands that are sent before replies are read.
const BATCH: usize = 64;

/// Darter and redis-server, with a connection to each.
pub struct Duel {
    ours: Side,
    theirs: Side,
    reference: Reference,
}

struct Side {
    server: Server,
    client: Client,
}

impl Side {
    fn new(server: Server) -> Self {
        let client = Client::connect(server.address()).expect("the server accepts connections");
        Side { server, client }
    }

    fn reconnect(&mut self) -> Result<()> {
        self.client = Client::connect(self.server.address())?;
        Ok(())
    }
}

/// Result of running a sequence of commands.
pub(super) struct Played {
    /// Replies of both servers to the commands that were sent.
    replies: Vec<(Reply, Reply)>,
    /// Index of the first command with different replies.
    pub(super) mismatch: Option<usize>,
    /// Known differences that occurred.
    known: Vec<&'static str>,
    /// Reason why a server stopped answering.
    pub(super) silence: Option<String>,
}

impl Played {
    /// Darter's reply to the command at `index`, if that was compared.
    pub(super) fn ours(&self, index: usize) -> Option<&Reply> {
        self.replies.get(index).map(|(ours, _)| ours)
    }

    /// Replies of both servers to the command at `index`, as text.
    pub(super) fn texts(&self, index: usize) -> (String, String) {
        let silence = || self.silence.clone().unwrap_or_default();
        match self.replies.get(index) {
            Some((ours, theirs)) => (ours.to_string(), theirs.to_string()),
            None => (silence(), silence()),
        }
    }
}

impl Duel {
    /// Starts Darter and a redis-server.
    ///
    /// # Panics
    /// If a server does not start.
    pub fn start(options: &Options) -> Self {
        let debug = [
            "--enable-debug-command",
            "yes",
            "--repl-diskless-sync-delay",
            "0",
        ];
        let mut theirs = Side::new(reference_server(
            options,
            &[&debug[..], &["--appendonly", "no"]].concat(),
        ));
        let reference = Reference::of(&mut theirs.client);
        let version: &[&str] = if reference.is_newer() {
            &[]
        } else {
            &["--redis-version", "7.2.4"]
        };
        let cores = options.shards.to_string();
        let layout: &[&str] = if options.is_spread {
            &["--serving-cores", &cores]
        } else {
            &[]
        };
        let ours = Side::new(Server::with_options(
            options.shards,
            &[&debug, version, layout].concat(),
        ));
        Duel {
            ours,
            theirs,
            reference,
        }
    }

    /// Addresses of Darter and of the redis-server.
    pub(super) fn addresses(&self) -> [SocketAddr; 2] {
        [self.ours.server.address(), self.theirs.server.address()]
    }

    /// Version of the redis-server.
    pub(super) fn reference(&self) -> Reference {
        self.reference
    }

    /// True for each server, Darter first, if it has the command `name`.
    ///
    /// # Panics
    /// If a server does not answer.
    pub(super) fn know(&mut self, name: &str) -> (bool, bool) {
        let known = |side: &mut Side| {
            let reply = side.client.ask(&format!("COMMAND INFO {name}"));
            let reply = reply.expect("the server answers");
            reply.elements().first().is_some_and(|row| !row.is_null())
        };
        (known(&mut self.ours), known(&mut self.theirs))
    }

    /// Runs `calls` on empty servers and adds the results to `outcome`.
    pub(super) fn play_episode(
        &mut self,
        episode: &Episode,
        calls: &[Call],
        outcome: &mut Outcome,
    ) -> Option<Mismatch> {
        let played = self.play_fresh(episode, calls);
        outcome.commands += played.replies.len() as u64;
        for (call, (ours, _)) in calls.iter().zip(&played.replies) {
            match ours {
                Reply::Error(_) => outcome.errors += 1,
                _ => *outcome.answered.entry(call.name()).or_default() += 1,
            }
        }
        for reason in &played.known {
            *outcome.known.entry(reason).or_default() += 1;
        }
        Mismatch::of(episode, calls, &played)
    }

    /// Runs `calls` on empty servers with the settings of `episode`, over new connections.
    pub(super) fn play_fresh(&mut self, episode: &Episode, calls: &[Call]) -> Played {
        let mut played = Played {
            replies: Vec::new(),
            mismatch: None,
            known: Vec::new(),
            silence: None,
        };
        let result = self
            .prepare(episode)
            .and_then(|()| self.play(calls, &mut played));
        if let Err(error) = result {
            let of = |side: &mut Side| {
                if side.server.is_alive() {
                    "alive"
                } else {
                    "dead"
                }
            };
            let state = format!(
                "ours is {}, theirs {}",
                of(&mut self.ours),
                of(&mut self.theirs)
            );
            played.silence = Some(format!("{error} ({state})"));
            played.mismatch = Some(played.replies.len().min(calls.len().saturating_sub(1)));
        }
        played
    }

    fn prepare(&mut self, episode: &Episode) -> Result<()> {
        let is_older = self.reference.is_before_72();
        for (side, is_older) in [(&mut self.ours, false), (&mut self.theirs, is_older)] {
            side.reconnect()?;
            // Expired keys are deleted only when they are accessed. Otherwise the result would depend on the time of background
            // deletion.
            side.client
                .queue("FLUSHALL")
                .queue("DEBUG SET-ACTIVE-EXPIRE 0");
            side.client.queue(&format!("HELLO {}", episode.protocol));
            for (name, value) in episode
                .settings
                .iter()
                .filter(|(name, _)| !is_older || !name.starts_with("set-max-listpack"))
            {
                side.client.queue_words(&["CONFIG", "SET", name, value]);
            }
            for reply in side.client.flush()?.iter() {
                if let Reply::Error(text) = reply {
                    return Err(std::io::Error::other(format!(
                        "a setting is refused: {text}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Runs commands until the first mismatch.
    fn play(&mut self, calls: &[Call], played: &mut Played) -> Result<()> {
        let mut first = 0;
        let mut queued = Vec::new();
        while first < calls.len() {
            let batch = &calls[first..first + batch_length(&calls[first..])];
            let (ours, theirs) = self.exchange(batch)?;
            for (index, (our, their)) in ours.iter().zip(&theirs).enumerate() {
                let at = |index: usize| {
                    let (ours, theirs) = (ours.get(index)?, theirs.get(index)?);
                    Some(Both { ours, theirs })
                };
                let both = Both {
                    ours: our,
                    theirs: their,
                };
                match judge(self.reference, &batch[index], both, at(index + 1), &queued) {
                    Verdict::Same => {}
                    Verdict::Known(STRICTER) => {
                        played.known.push(STRICTER);
                        return Ok(());
                    }
                    Verdict::Known(reason) => played.known.push(reason),
                    Verdict::Different => {
                        played
                            .replies
                            .extend(ours.into_iter().zip(theirs).take(index + 1));
                        played.mismatch = Some(first + index);
                        return Ok(());
                    }
                }
                match batch[index].name().as_str() {
                    _ if is_queued(our) => queued.push(batch[index].clone()),
                    "EXEC" | "DISCARD" => queued.clear(),
                    _ => {}
                }
            }
            let last = batch.len() - 1;
            if matches!(batch[last].promise, Promise::Popped)
                && !self.make_equal(&batch[last], &ours[last], &theirs[last])?
            {
                played.mismatch = Some(first + last);
            }
            played.replies.extend(ours.into_iter().zip(theirs));
            if played.mismatch.is_some() {
                return Ok(());
            }
            first += batch.len();
        }
        Ok(())
    }

    fn exchange(&mut self, calls: &[Call]) -> Result<(Vec<Reply>, Vec<Reply>)> {
        for side in [&mut self.ours, &mut self.theirs] {
            for call in calls {
                side.client.queue_words(&call.words);
            }
            side.client.send()?;
        }
        let theirs = self.theirs.client.flush()?;
        let ours = self.ours.client.flush()?;
        Ok((ours, theirs))
    }

    /// Removes from each server the members that the other one popped. Returns false if some of them did not exist.
    fn make_equal(&mut self, call: &Call, ours: &Reply, theirs: &Reply) -> Result<bool> {
        let popped = |reply: &Reply| -> Vec<Vec<u8>> {
            let bytes = |leaf: &Reply| match leaf {
                Reply::Bulk(Some(bytes)) => Some(bytes.clone()),
                _ => None,
            };
            reply.leaves().into_iter().filter_map(bytes).collect()
        };
        let (ours, theirs) = (popped(ours), popped(theirs));
        let mut all_there = true;
        for (side, gone, other) in [
            (&mut self.ours, &ours, &theirs),
            (&mut self.theirs, &theirs, &ours),
        ] {
            let missing: Vec<&[u8]> = other
                .iter()
                .filter(|member| !gone.contains(member))
                .map(|member| &member[..])
                .collect();
            if missing.is_empty() {
                continue;
            }
            let mut words = vec![&b"SREM"[..], call.word(1)];
            words.extend(&missing);
            side.client.queue_words(&words);
            let removed = side.client.flush()?[0].number();
            all_there &= removed == Some(missing.len() as i64);
        }
        Ok(all_there)
    }
}

/// Number of `calls` in the next batch. A command that needs a follow-up ends it, and one whose check needs the next reply is
/// sent together with the next command.
fn batch_length(calls: &[Call]) -> usize {
    let is_last = |call: &Call| matches!(call.promise, Promise::Popped);
    let most = calls.iter().take(BATCH).position(is_last);
    let mut length = most.map_or(calls.len().min(BATCH), |last| last + 1);
    while length < calls.len() && needs_next_reply(&calls[length - 1]) {
        length += 1;
    }
    length
}

fn needs_next_reply(call: &Call) -> bool {
    matches!(call.promise, Promise::Drawn { .. }) || call.name() == "DEBUG"
}

/// Starts a server of the kind that Darter is compared with.
pub(super) fn reference_server(options: &Options, flags: &[&str]) -> Server {
    match &options.program {
        Some(program) => Server::run(Command::new(program), flags),
        None => Server::reference(flags),
    }
}
