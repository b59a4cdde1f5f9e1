//! `darter group set` and `darter group user`: one change on all servers, or on none.
//!
//! ```text
//!   plan for each server ──> trial of saving on each ──> on each in turn: apply, verify, save
//!                                                                └── a failure ──> undo and save on those that were touched
//! ```
//! Replicas come first. A change can have effects that no undo takes back, such as evictions, and most failures occur at the first server.

use super::Group;
use super::save::{Saving, Subject, order, unsaved};
use crate::configuration::{Parameters, normal_rules, read_users, users_with, value_after};
use crate::reach::client::{Client, Credentials};
use crate::reach::members::{Member, Members};
use crate::reach::reply::printable;
use crate::say;
use acl::check::may_run;
use acl::user::User;
use config::catalogue;
use config::parameter::{Marks, Parameter};
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::shard::DbIndex;

/// The commands that a replica sends to its primary.
const OF_REPLICAS: &[&str] = &["PSYNC ? -1", "REPLCONF", "PING"];

type Command = Vec<Vec<u8>>;
/// Asks a server whether it has the intended state.
type Verify<'a> = Box<dyn Fn(&mut Client) -> Result<bool, String> + 'a>;

/// The change on one server.
struct Plan<'a> {
    apply: Command,
    undo: Command,
    verify: Verify<'a>,
}

fn command<'w>(start: &[&'w str], rest: impl IntoIterator<Item = &'w [u8]>) -> Command {
    let start = start.iter().map(|word| word.as_bytes());
    start.chain(rest).map(<[u8]>::to_vec).collect()
}

pub(super) fn set(group: &Group, saving: Saving, words: &[Vec<u8>]) -> Result<(), String> {
    let (pairs, []) = words.as_chunks() else {
        return Err(
            "each parameter needs one value: put quotes around a value with blanks".to_owned(),
        );
    };
    let changes = pairs
        .iter()
        .map(|[name, value]| Ok((shared_parameter(name)?, value.as_slice())));
    let changes = changes.collect::<Result<Vec<_>, String>>()?;
    let mut members = group.find(None)?;
    let plan = |server: &mut Client| {
        let present = Parameters::read(server)?;
        let (mut undo, mut expected) = (command(&["CONFIG", "SET"], []), Vec::new());
        for &(row, value) in &changes {
            let old = value_on(server, &present, row)?;
            expected.push((row, value_after(row, &[&old, value])?));
            undo.extend([row.name.into(), old]);
        }
        check_links(server, &present, &changes)?;
        let verify = move |server: &mut Client| {
            let (present, mut is_as_expected) = (Parameters::read(server)?, true);
            for (row, value) in &expected {
                is_as_expected &= value_after(row, &[&value_on(server, &present, row)?])? == *value;
            }
            Ok(is_as_expected)
        };
        Ok(Plan {
            apply: command(&["CONFIG", "SET"], words.iter().map(Vec::as_slice)),
            undo,
            verify: Box::new(verify),
        })
    };
    roll_out(&mut members.servers, saving, Subject::Parameters, plan)
}

/// The value of a parameter, also of a hidden one that no pattern finds.
fn value_on(server: &mut Client, present: &Parameters, row: &Parameter) -> Result<Vec<u8>, String> {
    match present.given(row.name) {
        Some(value) => Ok(value.to_vec()),
        None => server.parameter(row.name).map(String::into_bytes),
    }
}

/// Fails if a server would refuse the login that the changes give to its replicas.
fn check_links(
    server: &mut Client,
    present: &Parameters,
    changes: &[(&Parameter, &[u8])],
) -> Result<(), String> {
    let changed = |name| {
        changes
            .iter()
            .find(|(row, _)| row.name == name)
            .map(|(_, value)| *value)
    };
    if changed("masteruser").or(changed("masterauth")).is_none() {
        return Ok(());
    }
    let value = |name| changed(name).or(present.given(name)).unwrap_or_default();
    let name = Some(value("masteruser"))
        .filter(|name| !name.is_empty())
        .unwrap_or(b"default");
    let user = parsed(name, read_users(server)?.get(name).map(Vec::as_slice))?;
    let need = Need {
        client: "the replicas".to_owned(),
        password: Some(value("masterauth").to_vec()),
        former_hashes: Vec::new(),
        commands: OF_REPLICAS,
    };
    if !need.is_met(user.as_ref()) {
        return Err(format!("the change would lock out {}", need.client));
    }
    Ok(())
}

/// A parameter that all servers can get with the same value, in one step.
fn shared_parameter(name: &[u8]) -> Result<&'static Parameter, String> {
    let row = catalogue::find(name)
        .ok_or_else(|| format!("there is no parameter {}", printable(name)))?;
    if row.marks.has(Marks::LOCAL) {
        return Err(format!(
            "{} is different on each server: use CONFIG SET",
            row.name
        ));
    }
    if row.name == "requirepass" {
        return Err(
            "requirepass would cut the links between the servers: use darter group password"
                .to_owned(),
        );
    }
    Ok(row)
}

/// Applies `rules` to a user, or deletes the user if there are none.
pub(super) fn user(
    group: &Group,
    saving: Saving,
    name: &[u8],
    rules: Option<&Vec<Vec<u8>>>,
) -> Result<(), String> {
    let login = group.login.endpoint(&group.address)?.credentials;
    let mut members = group.find(None)?;
    let needs = needs_of(name, &login, &mut members)?;
    let delete = command(&["ACL", "DELUSER"], [name]);
    let set_user = |start: &[&[u8]], rules: &[Vec<u8>]| {
        let rules = rules.iter().map(Vec::as_slice);
        command(
            &["ACL", "SETUSER"],
            [name].iter().chain(start).copied().chain(rules),
        )
    };
    let plan = |server: &mut Client| {
        let old = read_users(server)?.remove(name);
        let opens_channels = server.parameter("acl-pubsub-default")? == "allchannels";
        let of_new_user = Vec::from_iter(opens_channels.then(|| b"allchannels".to_vec()));
        let new = rules.map(|rules| [old.as_deref().unwrap_or(&of_new_user), rules].concat());
        let (before, after) = (parsed(name, old.as_deref())?, parsed(name, new.as_deref())?);
        if let Some(need) = needs
            .iter()
            .find(|need| need.is_met(before.as_ref()) && !need.is_met(after.as_ref()))
        {
            return Err(format!("the change would lock out {}", need.client));
        }
        let expected = new.map(|rules| normal_rules(name, &rules));
        let verify = move |server: &mut Client| {
            Ok(read_users(server)?
                .get(name)
                .map(|rules| normal_rules(name, rules))
                == expected)
        };
        Ok(Plan {
            apply: rules.map_or(delete.clone(), |rules| set_user(&[], rules)),
            undo: old.map_or(delete.clone(), |old| set_user(&[b"reset"], &old)),
            verify: Box::new(verify),
        })
    };
    roll_out(&mut members.servers, saving, Subject::Users, plan)
}

fn parsed(name: &[u8], rules: Option<&[Vec<u8>]>) -> Result<Option<User>, String> {
    let users = rules.map(|rules| users_with(name, rules)).transpose()?;
    Ok(users.and_then(|users| Some(User::clone(users.find(name)?))))
}

/// What a client that keeps the group working needs of its user.
struct Need {
    client: String,
    /// None if it is not known. The user must then keep all its passwords.
    password: Option<Vec<u8>>,
    former_hashes: Vec<Vec<u8>>,
    commands: &'static [&'static str],
}

impl Need {
    fn is_met(&self, user: Option<&User>) -> bool {
        let may_run_line = |user: &User, line: &str| {
            let words = OwnedArgs::from_iter(line.split(' ').map(str::as_bytes));
            let command = table().resolve(&words.as_args());
            command
                .is_ok_and(|command| may_run(user, DbIndex(0), command, &words.as_args()).is_ok())
        };
        user.is_some_and(|user| {
            let rules = user.rules();
            let keeps_passwords = user.is_open()
                || user.is_enabled()
                    && !self.former_hashes.is_empty()
                    && self.former_hashes.iter().all(|hash| rules.contains(hash));
            self.password
                .as_ref()
                .map_or(keeps_passwords, |password| user.admits(password))
                && self.commands.iter().all(|line| may_run_line(user, line))
        })
    }
}

/// The needs of this tool, of the replicas and of the Sentinels, as far as they log in as the user `name`.
fn needs_of(name: &[u8], login: &Credentials, members: &mut Members) -> Result<Vec<Need>, String> {
    let is_named = |user: &str| {
        if user.is_empty() {
            name == b"default"
        } else {
            name == user.as_bytes()
        }
    };
    let need = |client: String, password, commands| Need {
        client,
        password,
        former_hashes: Vec::new(),
        commands,
    };
    let mut needs = Vec::new();
    if is_named(login.user.as_deref().unwrap_or_default()) {
        let password = login
            .password
            .as_ref()
            .map(|password| password.read())
            .transpose()?;
        let commands = &[
            "ACL SETUSER name",
            "ACL LIST",
            "CONFIG GET name",
            "CONFIG REWRITE",
            "INFO",
        ];
        needs.push(need(
            "this tool".to_owned(),
            Some(password.unwrap_or_default()),
            commands,
        ));
    }
    let has_replicas = members.servers.len() > 1;
    for Member { client, .. } in members.servers.iter_mut().filter(|_| has_replicas) {
        if is_named(&client.parameter("masteruser")?) {
            let password = Some(client.parameter("masterauth")?.into_bytes());
            let replica = format!("{} as a replica", client.address());
            needs.push(need(replica, password, OF_REPLICAS));
        }
    }
    if super::password::users_of_sentinels(members)?
        .iter()
        .any(|user| is_named(user))
    {
        let rules = read_users(&mut members.servers[0].client)?
            .remove(name)
            .unwrap_or_default();
        let commands = &[
            "PING",
            "INFO",
            "SLAVEOF no one",
            "SUBSCRIBE __sentinel__:hello",
            "PUBLISH __sentinel__:hello text",
        ];
        needs.push(Need {
            former_hashes: rules
                .into_iter()
                .filter(|rule| crate::configuration::is_password(rule))
                .collect(),
            ..need("the Sentinels".to_owned(), None, commands)
        });
    }
    Ok(needs)
}

fn roll_out<'a>(
    servers: &mut [Member],
    saving: Saving,
    subject: Subject,
    plan: impl Fn(&mut Client) -> Result<Plan<'a>, String>,
) -> Result<(), String> {
    let mut plans = Vec::new();
    for Member { client, .. } in servers.iter_mut() {
        plans.push(
            plan(client)
                .map_err(|why| format!("{}: {why}\nNothing has changed", client.address()))?,
        );
    }
    for Member { client, .. } in servers.iter_mut() {
        saving
            .on_server(client, subject)
            .map_err(|why| unsaved(client, &why))?;
    }
    for (index, plan) in plans.iter().enumerate() {
        let client = &mut servers[index].client;
        let result = order(client, &plan.apply).and_then(|()| {
            if !(plan.verify)(client)? {
                return Err("it has accepted the change, but shows another result".to_owned());
            }
            saving.on_server(client, subject)
        });
        if let Err(why) = result {
            let failure = format!("{}: {why}", client.address());
            return Err(take_back(
                &mut servers[..=index],
                &plans,
                saving,
                subject,
                &failure,
            ));
        }
    }
    say(format_args!(
        "Changed on {} servers, {}",
        servers.len(),
        saving.result()
    ));
    Ok(())
}

/// Undoes the change on the `touched` servers. Returns the report on where things stand.
fn take_back(
    touched: &mut [Member],
    plans: &[Plan<'_>],
    saving: Saving,
    subject: Subject,
    failure: &str,
) -> String {
    let mut doubts = String::new();
    for (Member { client, .. }, plan) in touched.iter_mut().zip(plans).rev() {
        // A server that has refused the change may refuse its undo for the same reason, and needs none.
        let undone = match order(client, &plan.undo) {
            Err(_) if (plan.verify)(client) == Ok(false) => Ok(()),
            Err(why) => Err(format!("may have the change, also after a restart: {why}")),
            Ok(()) => saving
                .on_server(client, subject)
                .map_err(|why| format!("may have the change after a restart: {why}")),
        };
        if let Err(doubt) = undone {
            doubts += &format!("\n  {} {doubt}", client.address());
        }
    }
    if doubts.is_empty() {
        return format!("{failure}\nAll servers are as they were before");
    }
    format!(
        "{failure}{doubts}\nAll other servers are as they were before. When all are up, run the command again"
    )
}
