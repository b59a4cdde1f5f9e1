//! The parameters and the users of a running server, in a form that is the same for Darter, Redis and Valkey.

use super::reach::Answer;
use super::reach::client::Client;
use super::reach::reply::{figure, printable, strings};
use acl::users::{NewChannels, SetError, Users};
use config::parameter::Parameter;
use config::{Settings, catalogue, change};
use data::ordered::OrderedMap;

/// The parameters of a server, as far as Darter knows them.
pub(crate) struct Parameters(OrderedMap<&'static str, Vec<u8>>);

impl Parameters {
    pub(crate) fn read(client: &mut Client) -> Result<Parameters, String> {
        // A pattern that begins with `*` would miss Darter's own parameters.
        let words = words_of(client, &["CONFIG", "GET", "[a-z]*"])?;
        let pairs = words.as_chunks().0.iter();
        let known =
            pairs.filter_map(|[name, value]| Some((catalogue::find(name)?.name, value.clone())));
        let mut known = OrderedMap::from_iter(known);
        // CONFIG GET shows a percentage in bytes. A user without INFO gets only those.
        if let Answer::Given(info) = client.info_section("memory")?
            && let Some(percent @ 1..) = figure(&info, "maxmemory_percent")
        {
            known.insert("maxmemory", format!("{percent}%").into_bytes());
        }
        Ok(Parameters(known))
    }

    /// The value as the server has given it. None if it lacks the parameter.
    pub(crate) fn given(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }

    /// The value in Darter's spelling. A server that lacks the parameter acts as with its default.
    pub(crate) fn value(&self, row: &Parameter) -> Vec<u8> {
        match self.given(row.name) {
            Some(given) => value_after(row, &[given]).unwrap_or_else(|_| given.to_vec()),
            None => row.show(&Settings::default()),
        }
    }
}

/// The value that a parameter has after CONFIG SET with each of `values` in turn.
pub(crate) fn value_after(row: &Parameter, values: &[&[u8]]) -> Result<Vec<u8>, String> {
    let mut settings = Settings::default();
    for value in values {
        change::assign(row, &mut settings, value).map_err(|why| format!("{}: {why}", row.name))?;
    }
    Ok(match settings.memory.maxmemory.percent() {
        Some(percent) => format!("{percent}%").into_bytes(),
        None => row.show(&settings),
    })
}

/// The rules of each user by its name, as ACL LIST gives them.
pub(crate) type UserRules = OrderedMap<Vec<u8>, Vec<Vec<u8>>>;

pub(crate) fn read_users(client: &mut Client) -> Result<UserRules, String> {
    let user = |line: Vec<u8>| {
        let mut words = line.split(|byte| *byte == b' ').skip(1).map(<[u8]>::to_vec);
        (words.next().unwrap_or_default(), words.collect())
    };
    Ok(words_of(client, &["ACL", "LIST"])?
        .into_iter()
        .map(user)
        .collect())
}

/// The users of a new server on which a user has got these rules.
pub(crate) fn users_with(name: &[u8], rules: &[Vec<u8>]) -> Result<Users, String> {
    let rules = [&b"reset"[..]]
        .into_iter()
        .chain(rules.iter().map(Vec::as_slice));
    let mut users = Users::new(None);
    let result = users.set(name, &Vec::from_iter(rules), NewChannels::None);
    result.map(|()| users).map_err(|why| {
        let why = match why {
            SetError::Rule(rule, why) => {
                format!("{}: {why}", printable(acl::rule::without_secret(&rule)))
            }
            why => why.to_string(),
        };
        format!("the user {}: {why}", printable(name))
    })
}

/// A user's rules in Darter's spelling and in a fixed order. If Darter lacks one of them, all stay as they are.
pub(crate) fn normal_rules(name: &[u8], rules: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let parsed = users_with(name, rules)
        .ok()
        .and_then(|users| Some(users.find(name)?.sorted_rules()));
    parsed.unwrap_or_else(|| rules.to_vec())
}

/// False for a server or Sentinel of Redis or Valkey.
pub(crate) fn is_darter(member: &mut Client) -> Result<bool, String> {
    Ok(member.info("server", "darter_version")?.is_some())
}

/// True for the rule of ACL LIST that has the hash of a password.
pub(crate) fn is_password(rule: &[u8]) -> bool {
    rule.starts_with(b"#")
}

fn words_of(client: &mut Client, command: &[&str]) -> Result<Vec<Vec<u8>>, String> {
    let list = client.list(command)?;
    Ok(strings(data::resp::value::Value::Array(list))?)
}
