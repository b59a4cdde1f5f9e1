//! `darter group set` and `darter group user`: one change on all servers, or on none.
//!
//! ```text
//!   plan for each server ──> trial of saving on each ──> on each in turn: apply, verify, save
//!                                                                └── a failure ──> undo and save on those that were touched
//! ```
//! Replicas come first. A change can have effects that no undo takes back, such as evictions, and most failures occur at the first server.

use super::Group;
use super::needs::{check_links, needs_of, parsed};
use super::save::{Saving, Subject, order, unsaved};
use crate::configuration::{Parameters, is_darter, normal_rules, read_users, value_after};
use crate::reach::client::Client;
use crate::reach::members::Member;
use crate::reach::reply::printable;
use crate::say;
use acl::rule::RuleError;
use acl::user::User;
use acl::users::NewChannels;
use config::catalogue;
use config::elsewhere::USERS;
use config::parameter::{Marks, Parameter};

type Command = Vec<Vec<u8>>;
/// The values of the changed parameters, or the rules of the changed user.
type State = Vec<Vec<u8>>;

/// One kind of change.
struct Change<'a> {
    saving: Saving,
    subject: Subject,
    /// The names that it has in a configuration file.
    names: Vec<&'static str>,
    observe: &'a dyn Fn(&mut Client) -> Result<State, String>,
}

/// The change on one server.
struct Plan {
    apply: Command,
    undo: Command,
    /// None if the server's spelling of the result is not known.
    expected: Option<State>,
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
            expected.push(value_after(row, &[&old, value])?);
            undo.extend([row.name.into(), old]);
        }
        check_links(server, &present, &changes)?;
        Ok(Plan {
            apply: command(&["CONFIG", "SET"], words.iter().map(Vec::as_slice)),
            undo,
            expected: Some(expected),
        })
    };
    let change = Change {
        saving,
        subject: Subject::Parameters,
        names: changes.iter().map(|(row, _)| row.name).collect(),
        observe: &|server| {
            let present = Parameters::read(server)?;
            let value =
                |(row, _): &(&Parameter, _)| value_after(row, &[&value_on(server, &present, row)?]);
            changes.iter().map(value).collect()
        },
    };
    change.roll_out(&mut members.servers, plan)
}

/// The value of a parameter, also of a hidden one that no pattern finds.
fn value_on(server: &mut Client, present: &Parameters, row: &Parameter) -> Result<Vec<u8>, String> {
    match present.given(row.name) {
        Some(value) => Ok(value.to_vec()),
        None => server.parameter(row.name).map(String::into_bytes),
    }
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
    if ["tls-replication", "tls-cluster"].contains(&row.name) {
        return Err(format!(
            "{} would cut the links between the servers, as their ports must change with it",
            row.name
        ));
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
    let present_rules = |server: &mut Client| {
        let old = read_users(server)?.remove(name);
        let opens_channels = server.parameter("acl-pubsub-default")? == "allchannels";
        let of_new_user = || Vec::from_iter(opens_channels.then(|| b"allchannels".to_vec()));
        Ok::<_, String>((old.clone(), old.unwrap_or_else(of_new_user)))
    };
    // A password to remove may be gone from some servers after an interrupted run. If it is on none, it was mistyped.
    if let Some(rules) = rules {
        let servers = members.servers.iter_mut();
        let trials = servers.map(|server| {
            parsed(
                name,
                Some(&[present_rules(&mut server.client)?.1, rules.clone()].concat()),
            )
        });
        if let Some(Err(why)) = trials.reduce(Result::or) {
            return Err(format!("{why}\nNothing has changed"));
        }
    }
    let plan = |server: &mut Client| {
        let (old, start) = present_rules(server)?;
        let rules = rules
            .map(|rules| outstanding(parsed(name, Some(&start))?, rules))
            .transpose()?;
        let new = rules.as_ref().map(|rules| [&start[..], rules].concat());
        let (before, after) = (parsed(name, old.as_deref())?, parsed(name, new.as_deref())?);
        if let Some(need) = needs
            .iter()
            .find(|need| need.is_hurt(before.as_ref(), after.as_ref()))
        {
            return Err(format!("the change would lock out {}", need.client));
        }
        // Redis 7.0 derives the command rules that it shows from their effect.
        let is_predictable = after.is_none() || is_darter(server)?;
        Ok(Plan {
            apply: rules.map_or(delete.clone(), |rules| set_user(&[], &rules)),
            undo: old.map_or(delete.clone(), |old| set_user(&[b"reset"], &old)),
            expected: is_predictable
                .then(|| after.map(|user| user.sorted_rules()).unwrap_or_default()),
        })
    };
    let change = Change {
        saving,
        subject: Subject::Users,
        names: vec![USERS],
        observe: &|server| {
            let rules = read_users(server)?.remove(name);
            Ok(rules
                .map(|rules| normal_rules(name, &rules))
                .unwrap_or_default())
        },
    };
    change.roll_out(&mut members.servers, plan)
}

/// The rules without those that a second run must not repeat: selectors that the user has, and removals of passwords that it lacks.
fn outstanding(user: Option<User>, words: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, String> {
    let words = Vec::from_iter(words.iter().map(Vec::as_slice));
    let mut rules =
        acl::rule::rules(&words).map_err(|_| "a selector has no closing parenthesis")?;
    if let Some(mut user) = user {
        rules.retain(|rule| {
            let before = user.sorted_rules();
            match user.apply(rule, NewChannels::None) {
                Ok(()) => !rule.starts_with(b"(") || user.sorted_rules() != before,
                Err(why) => why != RuleError::NoSuchPassword,
            }
        });
    }
    Ok(rules)
}

impl Change<'_> {
    fn roll_out(
        &self,
        servers: &mut [Member],
        plan: impl Fn(&mut Client) -> Result<Plan, String>,
    ) -> Result<(), String> {
        let mut plans = Vec::new();
        for Member { client, .. } in servers.iter_mut() {
            let planned = plan(client).and_then(|plan| Ok((plan, (self.observe)(client)?)));
            plans.push(
                planned
                    .map_err(|why| format!("{}: {why}\nNothing has changed", client.address()))?,
            );
        }
        for Member { client, .. } in servers.iter_mut() {
            let trial = self.saving.try_on_server(client, self.subject, &self.names);
            trial.map_err(|why| unsaved(client, &why))?;
        }
        for (index, (plan, _)) in plans.iter().enumerate() {
            let client = &mut servers[index].client;
            if let Err(why) = self.apply(client, plan) {
                let failure = format!("{}: {why}", client.address());
                return Err(self.take_back(&mut servers[..=index], &plans, &failure));
            }
        }
        say(format_args!(
            "Changed on {} servers, {}",
            servers.len(),
            self.saving.result()
        ));
        Ok(())
    }

    fn apply(&self, server: &mut Client, plan: &Plan) -> Result<(), String> {
        order(server, &plan.apply)?;
        // An open connection outlasts a change that refuses all new ones.
        let found = server
            .another()
            .and_then(|mut other| (self.observe)(&mut other));
        let found =
            found.map_err(|why| format!("after the change, a new connection fails: {why}"))?;
        if plan
            .expected
            .as_ref()
            .is_some_and(|expected| *expected != found)
        {
            return Err("it has accepted the change, but shows another result".to_owned());
        }
        self.saving.on_server(server, self.subject)
    }

    /// Undoes the change on the `touched` servers, whose plans come with their former states. Returns the report on where things stand.
    fn take_back(&self, touched: &mut [Member], plans: &[(Plan, State)], failure: &str) -> String {
        let mut doubts = String::new();
        for (Member { client, .. }, (plan, before)) in touched.iter_mut().zip(plans).rev() {
            // A server that has refused the change may refuse its undo for the same reason, and needs none.
            let undone = match order(client, &plan.undo) {
                Err(_) if (self.observe)(client).as_ref() == Ok(before) => Ok(()),
                Err(why) => Err(format!("may have the change, also after a restart: {why}")),
                Ok(()) => self
                    .saving
                    .on_server(client, self.subject)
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
}
