//! Clients that subscribe to the contenders' messages and keyspace events, and record what they receive.
//!
//! A subscriber has no thread. The scene lets it act between two steps of the machine, so the time of a message is exact.

use std::rc::Rc;

use engine::random::Random;

use super::SELECT_CONTENDED;
use super::link::{Link, last_line};
use super::scene::Scene;
use crate::seeds::one_of;
use crate::simulation::command::{Command, Mix, Operation};
use crate::simulation::history::{Event, Inbox, Moment, Received};
use crate::simulation::message::{CHANNELS, EVENTS, Message, Topic, Topics};
use crate::simulation::server_command::{ServerCommand, topic_name};

/// A subscriber with its connection and its observations.
pub(super) struct Subscriber {
    pub events: Vec<Event>,
    pub inbox: Inbox,
    link: Link,
    names: Rc<[String]>,
    mix: Mix,
    dice: Random,
    speaks_resp3: bool,
    /// The topics that can have messages in this run.
    choices: Vec<Topic>,
    /// The subscriptions after the commands that were sent so far.
    topics: Topics,
    /// Number of commands that it may still send while the contenders run.
    commands_left: u64,
}

impl Subscriber {
    /// Connects, and waits for the first subscriptions.
    pub(super) fn new(scene: &mut Scene) -> Self {
        let mut dice = Random::new(scene.dice.next_u64());
        let speaks_resp3 = dice.below(2) == 0;
        let link = scene.connect(if speaks_resp3 {
            &[SELECT_CONTENDED, "HELLO 3"]
        } else {
            &[]
        });
        let mut choices = Vec::new();
        if scene.plan.has_publishers {
            choices.extend([
                Topic::FirstChannel,
                Topic::SecondChannel,
                Topic::ShardChannel,
            ]);
            choices.extend([Topic::BothChannels; 3]);
        }
        if scene.plan.events.is_some() {
            choices.extend([Topic::FirstKey, Topic::SetEvents]);
            choices.extend([Topic::AllEvents; 4]);
        }
        let mut subscriber = Subscriber {
            events: Vec::new(),
            inbox: Inbox::default(),
            link,
            names: scene.names.clone(),
            mix: scene.plan.mix,
            commands_left: one_of(&mut dice, &[0, 6, 12]),
            dice,
            speaks_resp3,
            choices,
            topics: Topics::default(),
        };
        subscriber.prepare(scene);
        subscriber
    }

    fn prepare(&mut self, scene: &Scene) {
        let server = &scene.server;
        // A client moves to a serving core after 16 requests.
        let pings = one_of(&mut self.dice, &[0, 10, 16]);
        (0..pings).for_each(|_| self.link.send("PING"));
        (0..pings).for_each(|_| drop(server.run_until(|| self.link.try_reply())));
        // Some servers get their first subscriber while the contenders run.
        let begins_later = self.commands_left > 0 && self.dice.below(3) == 0;
        for _ in 0..if begins_later { 0 } else { 4 } {
            let topic = one_of(&mut self.dice, &self.choices);
            if !self.topics.contains(topic) {
                self.toggle(topic, server.machine.steps());
            }
        }
        server.run_until(|| {
            self.receive(server.machine.steps());
            (!self.awaits_reply()).then_some(())
        });
    }

    pub(super) fn awaits_reply(&self) -> bool {
        self.inbox.before_reply.len() < self.events.len()
    }

    /// May send a command. To be called when a contender has got a reply, as its messages may still be on their way.
    pub(super) fn act(&mut self, now: Moment) {
        if self.commands_left == 0 || self.dice.below(3) > 0 {
            return;
        }
        self.commands_left -= 1;
        match self.dice.below(4) {
            0 if self.speaks_resp3 => {
                let key = self.mix.key(&mut self.dice);
                self.send(Command::Get(key), now);
            }
            0 | 1 => self.send(Command::Server(ServerCommand::Ping), now),
            _ => {
                let topic = one_of(&mut self.dice, &self.choices);
                self.toggle(topic, now);
            }
        }
    }

    fn toggle(&mut self, topic: Topic, now: Moment) {
        let command = if self.topics.contains(topic) {
            self.topics.remove(topic);
            ServerCommand::Unsubscribe(topic)
        } else {
            self.topics.add(topic);
            ServerCommand::Subscribe(topic)
        };
        self.send(Command::Server(command), now);
    }

    fn send(&mut self, command: Command, now: Moment) {
        self.link.send_words(&command.words(&self.names));
        // The server sees the command in the next step at the earliest, so it follows all that was answered until now.
        self.events
            .push(Event::sent(Operation::Run(command), now + 1));
    }

    /// Records the messages and replies that have arrived.
    pub(super) fn receive(&mut self, now: Moment) {
        if !self.link.socket.has_received() {
            return;
        }
        while let Some(text) = self.link.try_reply() {
            // Each string has a line with its length before it.
            let words: Vec<&str> = text.lines().skip(2).step_by(2).collect();
            let (subscription, channel, payload) = match words[..] {
                ["message" | "smessage", channel, payload] => (channel, channel, payload),
                ["pmessage", pattern, channel, payload] => (pattern, channel, payload),
                _ => {
                    self.record_reply(&text, words.first().unwrap_or(&""), now);
                    continue;
                }
            };
            assert_eq!(text.starts_with('>'), self.speaks_resp3, "{text:?}");
            let is_named = |topic: &Topic| topic_name(*topic, &self.names) == subscription;
            let topic = Topic::ALL.into_iter().rfind(is_named);
            let Some((topic, message)) = topic.zip(self.parse(channel, payload)) else {
                panic!("no command causes the message {text:?}");
            };
            self.inbox.messages.push(Received {
                topic,
                message,
                arrived: now,
            });
        }
    }

    fn parse(&self, channel: &str, payload: &str) -> Option<Message> {
        let key = |word: &str| self.names.iter().position(|name| name == word);
        let event = |word: &str| EVENTS.into_iter().find(|name| *name == word);
        Some(match channel.split_once("@2__:") {
            Some(("__keyspace", name)) => Message::Keyspace {
                key: key(name)?,
                event: event(payload)?,
            },
            Some(("__keyevent", name)) => Message::Keyevent {
                key: key(payload)?,
                event: event(name)?,
            },
            _ => Message::Published {
                channel: CHANNELS.iter().position(|name| *name == channel)?,
                payload: payload.parse().ok()?,
            },
        })
    }

    /// Records a reply in the form that the model has, which is the same for both protocols.
    fn record_reply(&mut self, text: &str, first_word: &str, now: Moment) {
        let Some(event) = self.events.get_mut(self.inbox.before_reply.len()) else {
            panic!("a subscriber got {text:?} without a command");
        };
        let reply = match &event.operation {
            Operation::Run(Command::Server(command)) if command.name() == first_word => {
                format!("{}\r\n", last_line(text))
            }
            _ if first_word == "pong" => "+PONG\r\n".into(),
            _ if text == "_\r\n" => "$-1\r\n".into(),
            _ => text.into(),
        };
        event.answered = now;
        event.reply = Some(reply.into_bytes());
        self.inbox.before_reply.push(self.inbox.messages.len());
    }
}
