//! `darter group password`: replaces the passwords of a user on all servers and Sentinels, in three rounds.
//!
//! Invariant: a round begins only when each member has saved the round before it. So whichever process restarts at whichever moment,
//! all others accept the password that it sends, and it accepts theirs. Nothing is taken back, as each state is safe.

use super::Group;
use super::save::{Saving, Subject, order, save_sentinel, unsaved};
use crate::configuration::{is_darter, is_password, read_users};
use crate::reach::client::{Client, Password, text_of};
use crate::reach::members::{Member, Members};
use crate::reach::reply::word;
use crate::say;
use acl::password::PasswordHash;
use config::elsewhere::USERS;
use std::io::{self, IsTerminal};
use std::path::Path;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    /// The user gets the new password beside its old ones.
    AcceptBoth,
    /// Replicas and Sentinels log in with the new password.
    UseNew,
    /// The user loses its old passwords.
    DropOld,
}

impl Round {
    /// The state of the group when this round is complete, and when it has failed.
    fn states(self) -> (&'static str, &'static str) {
        match self {
            Round::AcceptBoth => (
                "All accept both passwords",
                "All accept the old password, and some also the new one",
            ),
            Round::UseNew => (
                "Their links use the new password",
                "All accept both passwords",
            ),
            Round::DropOld => (
                "Only the new password works",
                "All accept the new password, and some also the old one",
            ),
        }
    }
}

/// The part of a Sentinel in the change.
struct SentinelPart {
    /// True if it logs in to the servers as the user.
    logs_in: bool,
    /// True if it has a user of that name itself, with one of the same passwords.
    shares_user: bool,
    /// True if the servers of other groups may log in to it with the old password.
    has_other_groups: bool,
}

struct Change<'a> {
    user: &'a str,
    password: Vec<u8>,
    /// The rule that gives a user the password.
    rule: String,
    saving: Saving,
}

pub(super) fn run(
    group: &Group,
    saving: Saving,
    file: &Path,
    user: Option<&str>,
    keeps_old: bool,
) -> Result<(), String> {
    let password = Password::File(file.to_owned()).read()?;
    if password.is_empty() {
        return Err(format!("{} has no password", file.display()));
    }
    let login = group.login.endpoint(&group.address)?.credentials.user;
    let login = login.as_deref().unwrap_or("default");
    let change = Change {
        user: user.unwrap_or(login),
        rule: format!("#{}", PasswordHash::of(&password)),
        password,
        saving,
    };
    let mut members = group.find((change.user == login).then_some(&change.password))?;
    let parts = change.check(&mut members)?;
    change.run_round(Round::AcceptBoth, &mut members, &parts)?;
    change.run_round(Round::UseNew, &mut members, &parts)?;
    if keeps_old {
        say("Give your programs the new password. Then run the command without --keep-old");
        return Ok(());
    }
    if io::stdin().is_terminal() {
        say("Give your programs the new password. Then press Enter, to drop the old one");
        if !io::stdin()
            .read_line(&mut String::new())
            .is_ok_and(|length| length > 0)
        {
            return Err(
                "all accept both passwords. To drop the old one, run the command again".to_owned(),
            );
        }
    }
    change.run_round(Round::DropOld, &mut members, &parts)
}

impl Change<'_> {
    /// Fails if a member can't take the change. Returns the part of each Sentinel.
    fn check(&self, members: &mut Members) -> Result<Vec<SentinelPart>, String> {
        let (user, mut hashes) = (self.user, vec![self.rule.clone().into_bytes()]);
        for Member { client, .. } in &mut members.servers {
            let address = client.address().clone();
            let rules = self
                .rules_on(client)
                .map_err(|why| format!("{address}: {why}"))?;
            let rules = rules.ok_or_else(|| format!("{address} has no user {user}"))?;
            if rules.iter().any(|rule| rule == b"nopass") {
                return Err(format!(
                    "the user {user} needs no password on {address}, so a first one would lock its clients out at once. \
                     The manual's page on groups has the steps"
                ));
            }
            hashes.extend(rules.into_iter().filter(|rule| is_password(rule)));
            self.try_saving(client)
                .map_err(|why| unsaved(client, &why))?;
        }
        let logins = users_of_sentinels(members)?;
        let mut parts = Vec::new();
        for (Member { client, .. }, login) in members.sentinels.iter_mut().zip(logins) {
            let address = client.address().clone();
            let failed = |why| format!("{address}: {why}");
            let rules = self.rules_on(client).map_err(failed)?.unwrap_or_default();
            parts.push(SentinelPart {
                logs_in: login == user,
                shares_user: rules.iter().any(|rule| hashes.contains(rule)),
                has_other_groups: client.list(&["SENTINEL", "MASTERS"]).map_err(failed)?.len() > 1,
            });
            let is_one_word = |byte: &u8| byte.is_ascii_graphic() && !b"\"'".contains(byte);
            if !self.password.iter().all(is_one_word) && !is_darter(client).map_err(failed)? {
                return Err(failed(
                    "this Sentinel would save the password without quotes, and then not start. \
                    Choose one of ASCII characters, without blanks and quotes"
                        .to_owned(),
                ));
            }
            save_sentinel(client).map_err(failed)?;
        }
        Ok(parts)
    }

    fn rules_on(&self, member: &mut Client) -> Result<Option<Vec<Vec<u8>>>, String> {
        Ok(read_users(member)?.remove(self.user.as_bytes()))
    }

    fn run_round(
        &self,
        round: Round,
        members: &mut Members,
        parts: &[SentinelPart],
    ) -> Result<(), String> {
        let (complete, incomplete) = round.states();
        let failed = |member: &Client, why: String| {
            format!(
                "{}: {why}\n{incomplete}. When all are up, run the command again",
                member.address()
            )
        };
        // The next run recognizes the Sentinels that share the user by a password that they have in common with the servers.
        for (Member { client, .. }, part) in members.sentinels.iter_mut().zip(parts) {
            self.on_sentinel(round, client, part, &members.group)
                .map_err(|why| failed(client, why))?;
        }
        for Member { client, .. } in &mut members.servers {
            self.on_server(round, client)
                .map_err(|why| failed(client, why))?;
        }
        say(format_args!("{complete}, {}", self.saving.result()));
        Ok(())
    }

    fn on_server(&self, round: Round, server: &mut Client) -> Result<(), String> {
        let set = |server: &mut Client, name: &str| {
            // An empty parameter is not in use.
            if server.parameter(name)?.is_empty() {
                return Ok(());
            }
            order(
                server,
                &[b"CONFIG", &b"SET"[..], name.as_bytes(), &self.password],
            )
        };
        match round {
            Round::UseNew if self.is_user(&server.parameter("masteruser")?) => {
                set(server, "masterauth")?
            }
            Round::UseNew => {}
            // The file would otherwise keep the old password in this parameter.
            Round::DropOld if self.is_user("") => set(server, "requirepass")?,
            Round::AcceptBoth | Round::DropOld => {}
        }
        self.set_passwords(round, server)?;
        self.save_server(server)
    }

    fn on_sentinel(
        &self,
        round: Round,
        sentinel: &mut Client,
        part: &SentinelPart,
        group: &str,
    ) -> Result<(), String> {
        if round == Round::UseNew && part.logs_in {
            order(
                sentinel,
                &[
                    b"SENTINEL",
                    &b"SET"[..],
                    group.as_bytes(),
                    b"auth-pass",
                    &self.password,
                ],
            )?;
        }
        if round == Round::UseNew && part.shares_user {
            let options = sentinel.list(&["SENTINEL", "CONFIG", "GET", "sentinel-user"])?;
            let login = word(&options, "sentinel-user").unwrap_or_default();
            if self.is_user(&String::from_utf8_lossy(&login)) {
                order(
                    sentinel,
                    &[
                        b"SENTINEL",
                        &b"CONFIG"[..],
                        b"SET",
                        b"sentinel-pass",
                        &self.password,
                    ],
                )?;
            }
        }
        if part.shares_user && part.has_other_groups && round == Round::DropOld {
            let address = sentinel.address();
            say(format_args!(
                "{address} also monitors other groups, so it keeps its old password beside the new one"
            ));
        } else if part.shares_user {
            self.set_passwords(round, sentinel)?;
        }
        save_sentinel(sentinel)
    }

    /// Gives the user the passwords of this round, and verifies them.
    fn set_passwords(&self, round: Round, member: &mut Client) -> Result<(), String> {
        let drops_old = round == Round::DropOld;
        let rules = drops_old
            .then_some("resetpass")
            .into_iter()
            .chain([self.rule.as_str()]);
        order(
            member,
            &Vec::from_iter(["ACL", "SETUSER", self.user].into_iter().chain(rules)),
        )?;
        let mut hashes = self.rules_on(member)?.unwrap_or_default();
        hashes.retain(|rule| is_password(rule));
        if !hashes.iter().any(|hash| hash == self.rule.as_bytes()) || drops_old && hashes.len() > 1
        {
            return Err("it has accepted the change, but shows other passwords".to_owned());
        }
        Ok(())
    }

    /// True if a parameter with this value names the user.
    fn is_user(&self, name: &str) -> bool {
        self.user == if name.is_empty() { "default" } else { name }
    }

    fn try_saving(&self, server: &mut Client) -> Result<(), String> {
        let mut names = vec![USERS];
        names.extend(self.is_user("").then_some("requirepass"));
        names.extend(
            self.is_user(&server.parameter("masteruser")?)
                .then_some("masterauth"),
        );
        self.saving.try_on_server(server, Subject::Users, &names)?;
        self.saving.on_server(server, Subject::Parameters)
    }

    fn save_server(&self, server: &mut Client) -> Result<(), String> {
        self.saving.on_server(server, Subject::Users)?;
        self.saving.on_server(server, Subject::Parameters)
    }
}

/// The user as which each Sentinel logs in to the servers. A Sentinel does not tell, but names its connections after its ID.
pub(super) fn users_of_sentinels(members: &mut Members) -> Result<Vec<String>, String> {
    if members.sentinels.is_empty() {
        return Ok(Vec::new());
    }
    let mut connections = String::new();
    for Member { client, .. } in &mut members.servers {
        connections += &text_of(client.ask(&["CLIENT", "LIST"])?)?;
    }
    let user_of = |Member { client, .. }: &mut Member| {
        let id = text_of(client.ask(&["SENTINEL", "MYID"])?)?;
        let name = format!(" name=sentinel-{id:.8}-");
        let mut fields = connections
            .lines()
            .filter(|line| line.contains(&name))
            .flat_map(|line| line.split(' '));
        let user = fields.find_map(|field| field.strip_prefix("user="));
        user.map(str::to_owned).ok_or_else(|| {
            format!(
                "the Sentinel {} has no named connection to a server, so its user is not known. It needs the right auth-pass, and +client|setname",
                client.address()
            )
        })
    };
    members.sentinels.iter_mut().map(user_of).collect()
}
