//! What the clients that keep a group working need of their users: this tool, the replicas and the Sentinels.

use crate::configuration::{Parameters, read_users, users_with};
use crate::reach::client::{Client, Credentials};
use crate::reach::members::{Member, Members};
use acl::check::may_run;
use acl::user::User;
use config::parameter::Parameter;
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::shard::DbIndex;

/// The commands that a replica sends to its primary.
const OF_REPLICAS: &[&str] = &["PSYNC ? -1", "REPLCONF", "PING"];
/// The commands that a Sentinel sends to its servers.
const OF_SENTINELS: &[&str] = &[
    "PING",
    "INFO",
    "SLAVEOF no one",
    "FAILOVER",
    "MULTI",
    "EXEC",
    "CONFIG REWRITE",
    "CLIENT SETNAME name",
    "CLIENT KILL TYPE normal",
    "SUBSCRIBE __sentinel__:hello",
    "PUBLISH __sentinel__:hello text",
];
/// The commands of `darter group`.
const OF_TOOL: &[&str] = &[
    "INFO",
    "ACL SETUSER name",
    "ACL DELUSER name",
    "ACL LIST",
    "ACL SAVE",
    "CONFIG GET name",
    "CONFIG SET name value",
    "CONFIG REWRITE",
    "CLIENT LIST",
    "CLUSTER NODES",
    "PUBSUB NUMSUB",
    "SUBSCRIBE __sentinel__:hello",
];

/// Fails if a server would refuse the login that the changes give to its replicas.
pub(super) fn check_links(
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
    if need.allowed_by(user.as_ref()).contains(&false) {
        return Err(format!("the change would lock out {}", need.client));
    }
    Ok(())
}

pub(super) fn parsed(name: &[u8], rules: Option<&[Vec<u8>]>) -> Result<Option<User>, String> {
    let users = rules.map(|rules| users_with(name, rules)).transpose()?;
    Ok(users.and_then(|users| Some(User::clone(users.find(name)?))))
}

/// What a client that keeps the group working needs of its user.
pub(super) struct Need {
    pub(super) client: String,
    /// None if it is not known. The user must then keep all its passwords.
    password: Option<Vec<u8>>,
    former_hashes: Vec<Vec<u8>>,
    commands: &'static [&'static str],
}

impl Need {
    /// Tells for the login, and then for each command, whether the user allows it.
    fn allowed_by(&self, user: Option<&User>) -> Vec<bool> {
        let admits = |user: &User| match &self.password {
            Some(password) => user.admits(password),
            None => {
                let (rules, hashes) = (user.rules(), &self.former_hashes);
                user.is_open()
                    || user.is_enabled()
                        && !hashes.is_empty()
                        && hashes.iter().all(|hash| rules.contains(hash))
            }
        };
        let user = user.filter(|user| admits(user));
        let allows = |line: &&str| {
            let words = OwnedArgs::from_iter(line.split(' ').map(str::as_bytes));
            let command = table().resolve(&words.as_args()).ok();
            user.zip(command).is_some_and(|(user, command)| {
                may_run(user, DbIndex(0), command, &words.as_args()).is_ok()
            })
        };
        [user.is_some()]
            .into_iter()
            .chain(self.commands.iter().map(allows))
            .collect()
    }

    /// True if a change of the user takes any part of this need away. Another part may have been missing before.
    pub(super) fn is_hurt(&self, before: Option<&User>, after: Option<&User>) -> bool {
        let mut parts = self
            .allowed_by(before)
            .into_iter()
            .zip(self.allowed_by(after));
        parts.any(|(was_allowed, is_allowed)| was_allowed && !is_allowed)
    }
}

/// The needs of this tool, of the replicas and of the Sentinels, as far as they log in as the user `name`.
pub(super) fn needs_of(
    name: &[u8],
    login: &Credentials,
    members: &mut Members,
) -> Result<Vec<Need>, String> {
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
        needs.push(need(
            "this tool".to_owned(),
            Some(password.unwrap_or_default()),
            OF_TOOL,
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
        needs.push(Need {
            former_hashes: rules
                .into_iter()
                .filter(|rule| crate::configuration::is_password(rule))
                .collect(),
            ..need("the Sentinels".to_owned(), None, OF_SENTINELS)
        });
    }
    Ok(needs)
}
