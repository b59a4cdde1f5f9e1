//! Servers and Sentinels that answer commands.

use std::collections::BTreeMap;

use data::resp::value::Value;

const HANDING_OVER: &str = "master_failover_state:failover-in-progress\r\n";

/// A server or another Sentinel.
#[derive(Clone, Debug)]
pub(super) struct Fake {
    /// It accepts connections.
    pub(super) is_running: bool,
    /// It answers nothing.
    pub(super) is_silent: bool,
    /// It becomes silent with FAILOVER, like a connection whose next command waits for the end of the pause.
    pub(super) pauses: bool,
    /// It accepts FAILOVER, but the replica does not take over.
    pub(super) has_slow_replica: bool,
    /// It waits for its full copy.
    pub(super) is_syncing: bool,
    /// Port of the primary that it follows.
    pub(super) follows: Option<u16>,
    pub(super) priority: i64,
    pub(super) offset: u64,
    pub(super) run: u64,
    /// Port of the fake whose process answers at this port, too.
    pub(super) process: Option<u16>,
    /// Last lines of INFO.
    pub(super) lines: &'static str,
    /// Errors in place of other replies, by command.
    pub(super) errors: BTreeMap<&'static str, &'static str>,
    /// All commands, except PING and INFO.
    pub(super) commands: Vec<String>,
    /// Id of a Sentinel.
    pub(super) id: &'static str,
    /// Opinion of a Sentinel.
    pub(super) says_down: bool,
    /// Id for which a Sentinel votes, unless it follows the request.
    pub(super) votes_for: Option<String>,
    pub(super) vote: (u64, String),
    /// Sentinels that a Sentinel knows, and whether it considers them down.
    pub(super) lists: Vec<(&'static str, bool)>,
}

impl Fake {
    pub(super) fn server(follows: Option<u16>) -> Fake {
        Fake {
            is_running: true,
            is_silent: false,
            pauses: false,
            has_slow_replica: false,
            is_syncing: false,
            follows,
            priority: 100,
            offset: 0,
            run: 1,
            process: None,
            lines: "",
            errors: BTreeMap::new(),
            commands: Vec::new(),
            id: "",
            says_down: false,
            votes_for: None,
            vote: (0, "*".to_owned()),
            lists: Vec::new(),
        }
    }

    pub(super) fn sentinel() -> Fake {
        Fake::server(None)
    }

    /// True if a command that starts with this text has arrived.
    pub(super) fn got(&self, command: &str) -> bool {
        self.commands.iter().any(|one| one.starts_with(command))
    }

    /// True if the command is unknown, so that a transaction with it is discarded.
    pub(super) fn lacks(&self, command: &str) -> bool {
        self.errors.get(command) == Some(&"ERR unknown command")
    }

    fn vote(&mut self, words: &[String]) -> Value {
        let epoch: u64 = words[4].parse().expect("an epoch");
        if words[5] != "*" && epoch > self.vote.0 {
            let leader = self.votes_for.clone().unwrap_or_else(|| words[5].clone());
            self.vote = (epoch, leader);
        }
        let (epoch, leader) = match words[5].as_str() {
            "*" => (0, "*".to_owned()),
            _ => self.vote.clone(),
        };
        let epoch = i64::try_from(epoch).expect("a small epoch");
        let is_down = Value::Integer(i64::from(self.says_down));
        Value::Array(vec![is_down, Value::bulk(leader), Value::Integer(epoch)])
    }
}

fn info(fakes: &BTreeMap<u16, Fake>, port: u16) -> String {
    let fake = &fakes[&port];
    let process = fake.process.unwrap_or(port);
    let mut text = format!("run_id:{process:020}{:020}\r\n", fake.run);
    match fake.follows {
        None => {
            text += "role:master\r\n";
            let replicas = fakes
                .iter()
                .filter(|(_, one)| one.follows == Some(port) && one.is_running);
            for (number, (port, replica)) in replicas.enumerate() {
                let state = if replica.is_syncing {
                    "wait_bgsave"
                } else {
                    "online"
                };
                text += &format!(
                    "slave{number}:ip=127.0.0.1,port={port},state={state},offset=1,lag=0\r\n"
                );
            }
            text += "master_failover_state:no-failover\r\n";
        }
        Some(primary) => {
            let is_up = fakes
                .get(&primary)
                .is_some_and(|one| one.is_running && one.follows.is_none());
            let (status, down) = if is_up && !fake.is_syncing {
                ("up", "")
            } else {
                ("down", "master_link_down_since_seconds:1\r\n")
            };
            text += &format!(
                "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:{primary}\r\nmaster_link_status:{status}\r\n{down}\
                 slave_priority:{}\r\nslave_repl_offset:{}\r\n",
                fake.priority, fake.offset
            );
        }
    }
    text + fake.lines
}

/// Reply of a server or Sentinel to a command outside of MULTI.
pub(super) fn answer(fakes: &mut BTreeMap<u16, Fake>, port: u16, words: &[String]) -> Value {
    let name = words[0].to_uppercase();
    let fake = fakes.get_mut(&port).expect("the fake exists");
    if name != "PING" && name != "INFO" {
        fake.commands.push(words.join(" "));
    }
    if let Some(error) = fake.errors.get(name.as_str()) {
        return Value::error(*error);
    }
    match name.as_str() {
        "PING" => return Value::status("PONG"),
        "INFO" => return Value::bulk(info(fakes, port)),
        "SLAVEOF" if fake.lines == HANDING_OVER => {
            return Value::error("ERR REPLICAOF not allowed while failing over.");
        }
        "SLAVEOF" => fake.follows = words[2].parse().ok(),
        "FAILOVER" if words[1] == "ABORT" => (fake.follows, fake.lines) = (None, ""),
        "FAILOVER" if fake.has_slow_replica => fake.lines = HANDING_OVER,
        "FAILOVER" => {
            let target: u16 = words[3].parse().expect("a port");
            (fake.follows, fake.is_silent) = (Some(target), fake.pauses);
            fakes.get_mut(&target).expect("the replica exists").follows = None;
        }
        "SENTINEL" if words[1] == "SENTINELS" => {
            let instance = |(id, is_down): &(&str, bool)| {
                let flags = if *is_down {
                    "s_down,sentinel"
                } else {
                    "sentinel"
                };
                Value::Array(["runid", id, "flags", flags].map(Value::bulk).into())
            };
            return Value::Array(fake.lists.iter().map(instance).collect());
        }
        "SENTINEL" if words[1] == "MYID" => return Value::bulk(fake.id),
        "SENTINEL" => return fake.vote(words),
        "PUBLISH" => return Value::Integer(1),
        "SUBSCRIBE" => {
            let fields = [
                Value::bulk("subscribe"),
                Value::bulk(&words[1]),
                Value::Integer(1),
            ];
            return Value::Array(fields.into());
        }
        _ => {}
    }
    Value::status("OK")
}
