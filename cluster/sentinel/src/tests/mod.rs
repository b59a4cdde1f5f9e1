//! One Sentinel, driven by events, with servers and other Sentinels that answer at once.

mod commands;
mod failover;
mod fake;
mod forget;
mod monitoring;
mod names;
mod random;
mod saved;
mod trust;
mod votes;
mod wrong_servers;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use data::resp::inline;
use data::resp::value::Value;
use data::resp::value_reader::{ValueLimits, ValueReader};
use data::time::SteadyMillis;

use super::*;
use fake::Fake;

/// Id of the Sentinel under test.
const ID: &str = "5555555555555555555555555555555555555555";
/// Ids of others, below and above it.
const LOW: &str = "1111111111111111111111111111111111111111";
const HIGH: &str = "9999999999999999999999999999999999999999";
/// Ports of the primary and two replicas, and of two other Sentinels.
const PRIMARY: u16 = 1;
const REPLICAS: [u16; 2] = [2, 3];
const SENTINELS: [u16; 2] = [101, 102];

/// Behaviour of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    Works,
    Full,
    Hangs,
}

struct Line {
    ip: IpAddr,
    port: u16,
    is_subscribed: bool,
    /// Commands between MULTI and EXEC.
    queued: Option<Vec<Vec<String>>>,
}

struct World {
    sentinel: Sentinel,
    now: i64,
    fakes: BTreeMap<u16, Fake>,
    lines: BTreeMap<LinkId, Line>,
    disk: Disk,
    /// A save with this line hangs.
    stuck_line: Option<&'static str>,
    /// Saves that the disk has not finished.
    unsaved: Vec<(SaveId, Vec<String>)>,
    file: Vec<String>,
    /// Commands for fakes that hang.
    unread: Vec<(LinkId, Vec<u8>)>,
    events: Vec<String>,
    log: Vec<String>,
    replies: BTreeMap<u64, Value>,
    clients: u64,
    scripts: Vec<(ScriptId, Vec<String>)>,
    other: Vec<Action>,
}

fn setup(lines: &[&str]) -> Setup {
    let split = |line: &&str| {
        let mut spans = Vec::new();
        let bytes = inline::split(line.as_bytes(), &mut spans).expect("balanced quotes");
        spans.iter().map(|span| span.of(&bytes).to_vec()).collect()
    };
    Setup {
        lines: lines.iter().map(split).enumerate().collect(),
        port: 100,
        seed: 7,
        ..Setup::default()
    }
}

impl World {
    /// A Sentinel with these lines besides its id and `monitor`, a primary and two replicas.
    fn new(lines: &[&str]) -> World {
        let id = format!("myid {ID}");
        let mut all = vec![id.as_str(), "monitor m 127.0.0.1 1 2"];
        all.extend(lines);
        World::of(setup(&all))
    }

    fn of(setup: Setup) -> World {
        let sentinel = Sentinel::new(setup, SteadyMillis(1_000_000)).expect("a valid setup");
        let mut fakes = BTreeMap::from([(PRIMARY, Fake::server(None))]);
        fakes.extend(REPLICAS.map(|port| (port, Fake::server(Some(PRIMARY)))));
        World {
            sentinel,
            now: 1_000_000,
            fakes,
            lines: BTreeMap::new(),
            disk: Disk::Works,
            stuck_line: None,
            unsaved: Vec::new(),
            file: Vec::new(),
            unread: Vec::new(),
            events: Vec::new(),
            log: Vec::new(),
            replies: BTreeMap::new(),
            clients: 0,
            scripts: Vec::new(),
            other: Vec::new(),
        }
    }

    /// Adds two other Sentinels, and runs until all know each other.
    fn with_sentinels(lines: &[&str]) -> World {
        let mut world = World::new(lines);
        world.run(1000);
        for (port, id) in SENTINELS.into_iter().zip([LOW, HIGH]) {
            world.fakes.insert(port, Fake::sentinel());
            world.hello(port, id, 0, PRIMARY, 0);
        }
        world.run(3000);
        world
    }

    fn fake(&mut self, port: u16) -> &mut Fake {
        self.fakes.get_mut(&port).expect("this fake exists")
    }

    /// Sends an event, and carries out all actions until none is left.
    fn send(&mut self, event: Event) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut out = Vec::new();
            self.sentinel.on(event, SteadyMillis(self.now), &mut out);
            for action in out {
                self.act(action, &mut events);
            }
        }
    }

    fn act(&mut self, action: Action, events: &mut VecDeque<Event>) {
        match action {
            Action::Connect { link, address } => {
                let port = address.port();
                if self.fakes.get(&port).is_some_and(|fake| fake.is_running) {
                    let line = Line {
                        ip: address.ip(),
                        port,
                        is_subscribed: false,
                        queued: None,
                    };
                    self.lines.insert(link, line);
                    let local = IpAddr::V4(Ipv4Addr::LOCALHOST);
                    events.push_back(Event::Connected { link, local });
                } else {
                    let why = "refused".to_owned();
                    events.push_back(Event::Closed { link, why });
                }
            }
            Action::Send { link, bytes } => self.deliver(link, &bytes, events),
            Action::Close { link } => {
                self.lines.remove(&link);
            }
            Action::Save { save, lines }
                if self
                    .stuck_line
                    .is_some_and(|stuck| lines.iter().any(|one| one == stuck)) =>
            {
                self.unsaved.push((save, lines));
            }
            Action::Save { save, lines } => match self.disk {
                Disk::Works => {
                    self.file = lines;
                    events.push_back(Event::Saved { save });
                }
                Disk::Full => {
                    let why = "disk full".to_owned();
                    events.push_back(Event::NotSaved { save, why });
                }
                Disk::Hangs => self.unsaved.push((save, lines)),
            },
            Action::Publish { channel, message } => {
                self.events.push(format!("{channel} {message}"));
            }
            Action::Reply { client, reply } => {
                let old = self.replies.insert(client.0, reply);
                assert_eq!(old, None, "each command gets one reply");
            }
            Action::RunScript {
                script,
                path,
                arguments,
            } => {
                let words = [path].into_iter().chain(arguments).collect();
                self.scripts.push((script, words));
            }
            Action::Log { line, .. } => self.log.push(line),
            other => self.other.push(other),
        }
    }

    /// Lets a fake answer commands. One that hangs reads them later.
    fn deliver(&mut self, link: LinkId, mut bytes: &[u8], events: &mut VecDeque<Event>) {
        let port = self.lines.get(&link).map(|line| line.port);
        if port.is_some_and(|port| self.fakes[&port].is_silent) {
            self.unread.push((link, bytes.to_vec()));
            return;
        }
        let mut reader = ValueReader::new(ValueLimits::default());
        while let Some(value) = reader.read(&mut bytes).expect("valid commands") {
            let Value::Array(words) = value else {
                panic!("a command is an array")
            };
            let text =
                |word: &Value| String::from_utf8_lossy(word.text().expect("text")).into_owned();
            let words: Vec<String> = words.iter().map(text).collect();
            let Some(port) = self.lines.get(&link).map(|line| line.port) else {
                return;
            };
            let reply = self.answer(link, port, &words, events);
            events.push_back(Event::Replied { link, reply });
        }
    }

    fn answer(
        &mut self,
        link: LinkId,
        port: u16,
        words: &[String],
        events: &mut VecDeque<Event>,
    ) -> Value {
        let line = self.lines.get_mut(&link).expect("the connection exists");
        let name = words[0].to_uppercase();
        match (name.as_str(), &mut line.queued) {
            ("EXEC", queued) => {
                let queued = queued.take().expect("EXEC follows MULTI");
                if queued
                    .iter()
                    .any(|words| self.fakes[&port].lacks(&words[0]))
                {
                    return Value::error("EXECABORT Transaction discarded");
                }
                let fakes = &mut self.fakes;
                let replies = queued.iter().map(|words| fake::answer(fakes, port, words));
                return Value::Array(replies.collect());
            }
            (_, Some(queued)) => {
                queued.push(words.to_vec());
                return Value::status("QUEUED");
            }
            ("MULTI", queued) => {
                *queued = Some(Vec::new());
                return Value::status("OK");
            }
            ("SUBSCRIBE", _) => line.is_subscribed = true,
            ("PUBLISH", _) => {
                let subscribers = self
                    .lines
                    .iter()
                    .filter(|(_, line)| line.port == port && line.is_subscribed);
                for (link, _) in subscribers {
                    let fields = ["message", &words[1], &words[2]].map(Value::bulk);
                    let reply = Value::Array(fields.into());
                    events.push_back(Event::Replied { link: *link, reply });
                }
            }
            _ => {}
        }
        fake::answer(&mut self.fakes, port, words)
    }

    /// Lets time pass.
    fn run(&mut self, millis: i64) {
        let end = self.now + millis;
        while self.now < end {
            self.now = self.sentinel.next_wake().0.clamp(self.now + 1, end);
            self.send(Event::Tick);
        }
    }

    /// Lets a server continue that was silent.
    fn wake(&mut self, port: u16) {
        self.fake(port).is_silent = false;
        let mut events = VecDeque::new();
        for (link, bytes) in std::mem::take(&mut self.unread) {
            self.deliver(link, &bytes, &mut events);
        }
        for event in events {
            self.send(event);
        }
    }

    /// Ends a server: its connections are closed.
    fn kill(&mut self, port: u16) {
        self.fake(port).is_running = false;
        let lost = self.lines.iter().filter(|(_, line)| line.port == port);
        let lost: Vec<LinkId> = lost.map(|(link, _)| *link).collect();
        for link in lost {
            self.lines.remove(&link);
            let why = "closed".to_owned();
            self.send(Event::Closed { link, why });
        }
    }

    /// Sends a command as a client. None if there is no reply yet.
    fn ask(&mut self, line: &str) -> Option<Value> {
        let client = ClientId(self.clients);
        self.clients += 1;
        let words = line
            .split(' ')
            .map(|word| word.as_bytes().to_vec())
            .collect();
        self.send(Event::Asked { client, words });
        self.replies.get(&client.0).cloned()
    }

    fn text(&mut self, line: &str) -> String {
        let reply = self.ask(line).expect("a reply");
        let mut out = Vec::new();
        reply.write(&mut data::resp::reply::ReplyWriter::new(
            &mut out,
            Default::default(),
        ));
        String::from_utf8_lossy(&out)
            .trim_end()
            .replace("\r\n", " ")
    }

    /// A field of an instance.
    fn field(&mut self, command: &str, name: &str) -> String {
        let reply = self.ask(command).expect("a reply");
        let map = match &reply {
            Value::Array(all) => all.first().expect("an instance").clone(),
            map => map.clone(),
        };
        let Value::Map(fields) = map else {
            panic!("no instance: {reply:?}")
        };
        let field = fields
            .iter()
            .find(|(key, _)| key.text() == Some(name.as_bytes()));
        let value = &field.unwrap_or_else(|| panic!("no field {name}")).1;
        String::from_utf8_lossy(value.text().expect("text")).into_owned()
    }

    /// Delivers a hello message of another Sentinel.
    fn hello(&mut self, port: u16, id: &str, epoch: u64, primary: u16, config_epoch: u64) {
        let message = format!("127.0.0.1,{port},{id},{epoch},m,127.0.0.1,{primary},{config_epoch}");
        assert_eq!(
            self.text(&format!("PUBLISH __sentinel__:hello {message}")),
            ":1"
        );
    }

    /// Port of the primary for clients.
    fn primary(&mut self) -> u16 {
        let reply = self
            .ask("SENTINEL GET-MASTER-ADDR-BY-NAME m")
            .expect("a reply");
        let Value::Array(fields) = reply else {
            panic!("no address")
        };
        let port = fields[1].text().expect("text");
        String::from_utf8_lossy(port).parse().expect("a port")
    }

    /// Takes the channels of all events since the last call.
    fn take_events(&mut self) -> Vec<String> {
        let events = std::mem::take(&mut self.events);
        let channel = |event: &String| event.split(' ').next().unwrap_or_default().to_owned();
        events.iter().map(channel).collect()
    }

    fn has_event(&self, event: &str) -> bool {
        self.events.iter().any(|one| one == event)
    }
}
