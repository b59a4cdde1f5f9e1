//! `darter check --from`: finds what a running Redis or Valkey uses and Darter lacks. It only reads.

use super::key_list::KeyList;
use super::progress::ProgressLine;
use super::reach::client::{Client, Credentials, text_of};
use super::reach::endpoint::LoginArguments;
use super::reach::identity::{Identity, Mode, Role, is_plain_port, others_at};
use super::reach::location::Location;
use super::reach::nodes::Coverage;
use super::reach::{reply, sentinel};
use super::{check_json, complain, index_info, say};
use acl::users::{NewChannels, Users};
use config::parameter::Effect;
use config::{Settings, catalogue, change};
use data::resp::value::Value;
use data::value::Type;
use engine::command::missing::missing_feature;
use engine::command::table::table;
use engine::ordered::OrderedMap;
use engine::search::schema::public_name;
use engine::session::built_in;
use engine::value::json::Source;
use std::process::ExitCode;

/// The parts of a check. Each adds what it finds.
type Part = fn(&mut Client, &mut Findings) -> Result<(), String>;
const PARTS: [(&str, Part); 5] = [
    ("commands", commands),
    ("settings", settings),
    ("users", users),
    ("search indexes", indexes),
    ("types", types),
];

#[derive(Default)]
struct Findings {
    /// Obstacles to a move.
    lacking: Vec<String>,
    /// Differences that are none.
    notes: Vec<String>,
}

pub(super) fn run(location: &Location, login: &LoginArguments) -> ExitCode {
    let connected = login.endpoint(location).and_then(|endpoint| {
        let mut client = endpoint.connect()?.client;
        let is_unique = check_address(&mut client, &endpoint.credentials)?;
        Ok((client, is_unique))
    });
    let (mut client, is_unique) = match connected {
        Ok(connected) => connected,
        Err(why) => {
            complain(why);
            return ExitCode::from(2);
        }
    };
    let (mut is_lacking, mut is_incomplete) = (false, !is_unique);
    for (name, part) in PARTS {
        let mut findings = Findings::default();
        let result = part(&mut client, &mut findings);
        is_lacking |= !findings.lacking.is_empty();
        is_incomplete |= result.is_err();
        let report = |verdict: &str, line: &str| {
            say(format_args!(
                "{name}: {verdict}{}",
                line.replace(char::is_control, "?")
            ))
        };
        findings
            .lacking
            .iter()
            .for_each(|line| report("LACKING ", line));
        match result {
            Ok(()) if findings.lacking.is_empty() => report("OK", ""),
            Ok(()) => {}
            Err(why) => report("NOT CHECKED, ", &why),
        }
        findings.notes.iter().for_each(|line| report("", line));
    }
    report_sentinels(&mut client);
    ExitCode::from(if is_lacking {
        1
    } else {
        2 * u8::from(is_incomplete)
    })
}

/// Prints the steps of a move if Sentinels monitor the server. They would undo a FAILOVER, and the writes after it would be lost.
fn report_sentinels(client: &mut Client) {
    let group = match sentinel::await_hello(client) {
        Ok(None) => return,
        Ok(Some(hello)) => hello.group,
        Err(why) => {
            return say(format_args!(
                "Sentinels: not known, as {why}. If there are any, follow \"A group with Sentinels\" in docs/migrating.md"
            ));
        }
    };
    say(format_args!(
        "Sentinels: they monitor this server in the group {group}, and would undo a FAILOVER. Move in this order:\n  \
         1. Replace each Sentinel by darter --sentinel, one at a time\n  \
         2. Start Darter as a replica with replica-priority 0, which no Sentinel promotes, and try it\n  \
         3. Give it the lowest replica-priority above 0, and send SENTINEL FAILOVER {group} to a Sentinel"
    ));
}

/// Reports if the server may stand for others. Returns false if its address also leads to other servers.
fn check_address(client: &mut Client, credentials: &Credentials) -> Result<bool, String> {
    let address = &client.address().clone();
    if is_plain_port(client)? {
        say(format_args!(
            "other servers: NOT CHECKED, {address} is a plain-port: check each server at its main port"
        ));
        return Ok(false);
    }
    let Some(reached) = Identity::of(client)? else {
        return Ok(true);
    };
    if reached.role != Role::Primary {
        say(
            "server: a replica. Its primary has its own settings and users, and other commands are called there",
        );
    }
    let is_unique = others_at(address, credentials, &reached).is_empty();
    if !is_unique {
        say(format_args!(
            "other servers: NOT CHECKED, {address} leads to several: check each at its own address"
        ));
    }
    Ok(is_unique)
}

/// The [`reply::counts`] of a section of INFO.
fn counts(client: &mut Client, section: &str, prefix: &str) -> Result<Vec<(String, u64)>, String> {
    let info = text_of(client.ask(&["INFO", section])?)?;
    Ok(reply::counts(&info, prefix)
        .map(|(name, count)| (name.to_owned(), count))
        .collect())
}

/// Commands that were called since the start, or since CONFIG RESETSTAT.
fn commands(client: &mut Client, findings: &mut Findings) -> Result<(), String> {
    for (name, calls) in counts(client, "commandstats", "cmdstat_")? {
        if calls > 0 && !is_known(&name) {
            let feature = missing_feature(name.as_bytes()).map(|feature| format!(" ({feature})"));
            findings.lacking.push(format!(
                "{}{}, calls: {calls}",
                name.to_uppercase().replace('|', " "),
                feature.unwrap_or_default()
            ));
        }
    }
    let info = text_of(client.ask(&["INFO"])?)?;
    findings
        .lacking
        .extend(other_modules(&info).map(|name| format!("the module {name}")));
    findings
        .notes
        .extend(newer_options(&info).map(str::to_owned));
    Ok(())
}

/// The modules in the text of INFO that are not built in. Even without commands or keys they may do work, such as logins by LDAP.
fn other_modules(info: &str) -> impl Iterator<Item = &str> {
    /// Valkey's names for features that are built in.
    const OF_VALKEY: [&str; 2] = ["json", "lua"];
    info.lines()
        .filter_map(|line| line.strip_prefix("module:name=")?.split(',').next())
        .filter(|name| built_in::named(name.as_bytes()).is_none() && !OF_VALKEY.contains(name))
}

/// For a server that is newer than Redis 8.8 or Valkey 9.1: a remark that lists the new options of known commands which Darter lacks.
fn newer_options(info: &str) -> Option<&'static str> {
    let version = |field: &str| -> Option<(u32, u32)> {
        let mut parts = info
            .lines()
            .find_map(|line| line.strip_prefix(field))?
            .split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    };
    if version("valkey_version:") > Some((9, 1)) {
        Some(
            "options can't be seen from here. Darter lacks these of Valkey 9.2: conditions of EXEC, MOVE REPLACE, \
             XX in SISMEMBER and the ZRANGE commands, and AUTH in CLUSTER MIGRATESLOTS; see docs/compatibility.md",
        )
    } else if version("redis_version:") > Some((8, 8)) {
        Some(
            "options can't be seen from here. Darter lacks these of Redis 8.10: the new operators and functions of JSONPath, \
             the reducer COLLECT, and EXPLAINSCORE in FT.HYBRID; see docs/compatibility.md",
        )
    } else {
        None
    }
}

/// True if Darter has the command that a line of `INFO commandstats` names.
fn is_known(name: &str) -> bool {
    let find = |name: &str| table().by_original_name(name.as_bytes());
    // Redis 8 counts the subcommands of some modules' commands, such as FT.CURSOR, which have one row here.
    let whole = name.split_once('|').and_then(|(command, _)| find(command));
    // RediSearch runs a client's FT.SEARCH as _FT.SEARCH, and replicates definitions under further names.
    let is_internal = name
        .get(..4)
        .is_some_and(|start| start.eq_ignore_ascii_case("_ft."));
    find(name).is_some()
        || whole.is_some_and(|id| !table().row(id).is_container())
        || public_name(name.as_bytes()).is_some()
        || is_internal && is_known(&name[1..])
}

fn settings(client: &mut Client, findings: &mut Findings) -> Result<(), String> {
    let (words, default) = (client.list(&["CONFIG", "GET", "*"])?, Settings::default());
    let pairs: OrderedMap<_, _> = words
        .as_chunks()
        .0
        .iter()
        .filter_map(|[name, value]| name.text().zip(value.text()))
        .collect();
    let (mut unknown, mut ignored) = (Vec::new(), Vec::new());
    for (name, value) in pairs {
        let shown = String::from_utf8_lossy(name);
        match catalogue::find(name) {
            None => unknown.push(shown),
            // The folder need not exist on this machine.
            Some(row) if row.name == "dir" || row.show(&default) == value => {}
            Some(row) => match change::assign(row, &mut default.clone(), value) {
                Err(why) => findings.lacking.push(format!("{shown}: {why}")),
                Ok(()) if row.name == "cluster-databases" => findings
                    .lacking
                    .push(format!("{shown}: a cluster has one database")),
                Ok(()) if row.effect != Effect::Acts => ignored.push(shown),
                Ok(()) => {}
            },
        }
    }
    for (names, what) in [
        (ignored, "accepted without effect"),
        (unknown, "unknown, so a file must not name them"),
    ] {
        if !names.is_empty() {
            findings.notes.push(format!("{what}: {}", names.join(", ")));
        }
    }
    Ok(())
}

fn users(client: &mut Client, findings: &mut Findings) -> Result<(), String> {
    for line in client.list(&["ACL", "LIST"])? {
        let words: Vec<&[u8]> = line
            .text()
            .unwrap_or_default()
            .split(|byte| *byte == b' ')
            .collect();
        if let [_, name, rules @ ..] = &words[..]
            && let Err(why) = Users::new(None).set(b"checked", rules, NewChannels::None)
        {
            findings
                .lacking
                .push(format!("a rule of {}: {why}", name.escape_ascii()));
        }
    }
    Ok(())
}

/// Indexes are no keys, so no type shows them.
fn indexes(client: &mut Client, findings: &mut Findings) -> Result<(), String> {
    if !matches!(
        client.list(&["COMMAND", "INFO", "FT._LIST"])?[..],
        [Value::Array(_)]
    ) {
        return Ok(());
    }
    let names = client.list(&["FT._LIST"])?;
    for name in names.iter().filter_map(Value::text) {
        let shown = name.escape_ascii();
        let obstacle = match client.ask(&[b"FT.INFO", name])? {
            Value::Array(info) => index_info::obstacle(&info),
            other => text_of(other).and_then(|_| Err("unexpected reply to FT.INFO".to_owned())),
        };
        if let Some(why) = obstacle.map_err(|why| format!("{shown}: {why}"))? {
            findings.lacking.push(format!("{shown}: {why}"));
        }
    }
    Ok(())
}

fn types(client: &mut Client, findings: &mut Findings) -> Result<(), String> {
    let mode = Mode::of(client)?;
    let coverage = Coverage::of(client, mode)?;
    if coverage != Coverage::Standalone {
        client.ask(&["READONLY"])?;
    }
    let (module, warning) = check_json::module(client)?;
    findings.lacking.extend(warning);
    findings
        .notes
        .extend(check_json::differences(module).map(str::to_owned));
    let databases = counts(client, "keyspace", "db")?;
    let all = databases
        .iter()
        .fold(0, |sum: u64, (_, keys)| sum.saturating_add(*keys));
    let (mut lacking, mut progress, mut done) =
        (OrderedMap::<String, KeyList>::new(), ProgressLine::new(), 0);
    for db in databases
        .iter()
        .filter_map(|(db, _)| db.parse::<u32>().ok())
    {
        text_of(client.ask(&["SELECT", &db.to_string()])?)?;
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            let Ok([next, Value::Array(keys)]) =
                <[Value; 2]>::try_from(client.list(&["SCAN", &from, "COUNT", "1000"])?)
            else {
                return Err("unexpected reply to SCAN".to_owned());
            };
            let questions: Vec<[&[u8]; 2]> = keys
                .iter()
                .filter_map(|key| Some([b"TYPE", key.text()?]))
                .collect();
            for ([_, key], kind) in questions.iter().zip(client.ask_all(&questions)?) {
                let kind = text_of(kind)?;
                // `none` is a key that was deleted meanwhile.
                if kind != "none" && Type::named(&kind).is_none() {
                    lacking.entry(kind).or_default().add(key, db);
                } else if kind == Type::Json.name()
                    && module == Source::ValkeyJson
                    && let Some(feature) = check_json::obstacle(client, key)?
                {
                    lacking.entry(feature.to_owned()).or_default().add(key, db);
                }
            }
            done += keys.len() as u64;
            progress.show("keys", done.min(all), all);
            cursor = Some(text_of(next)?).filter(|next| next != "0");
        }
    }
    progress.clear();
    findings
        .lacking
        .extend(lacking.iter().map(|(kind, keys)| format!("{kind}{keys}")));
    if let Some(slots) = coverage.missing() {
        return Err(format!(
            "the slots {slots} are on other nodes of the cluster: check each primary"
        ));
    }
    match client.info("replication", "master_link_status")?.as_deref() {
        Some("down") => {
            Err("this replica has no link to its primary, and may lack keys".to_owned())
        }
        _ => Ok(()),
    }
}
