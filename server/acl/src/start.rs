//! Users at the start: `default` with `requirepass`, then those of the configuration file or of the `aclfile`.

use engine::command::error::printed;

use super::file;
use super::rule::{RuleError, has_blanks, rules, without_secret};
use super::user::User;
use super::users::{NewChannels, SetError, Users};
use config::Settings;
use config::directive::{Directive, Fatal};
use config::topic::security::ChannelsOfNewUsers;

/// Environment variable in which the image or the chart names its setting that asks for a password.
pub const PASSWORD_REQUIRED_BY: &str = "DARTER_PASSWORD_REQUIRED_BY";

/// Rules that let a client do no more than check the server's health and log in.
const HARMLESS_RULES: [&[u8]; 4] = [b"+ping", b"+auth", b"+hello", b"+quit"];

/// Checks `user` lines, except for names of commands, which are not known yet.
///
/// # Errors
/// The first error.
pub fn check(lines: &[Directive]) -> Result<(), Fatal> {
    (0..lines.len())
        .try_for_each(|index| check_line(&lines[index], &lines[..index], false, |rule| rule))
}

/// All errors of `user` lines that stop a start. Names of commands are checked if the caller `knows_commands`.
pub fn faults(settings: &Settings, lines: &[Directive], knows_commands: bool) -> Vec<Fatal> {
    let fault = |index: usize| {
        check_line(
            &lines[index],
            &lines[..index],
            knows_commands,
            without_secret,
        )
        .err()
    };
    let beside_file = lines
        .first()
        .filter(|_| !settings.security.aclfile.is_empty());
    let conflict =
        beside_file.map(|line| line.refused("users can't be declared beside an aclfile"));
    (0..lines.len()).filter_map(fault).chain(conflict).collect()
}

fn check_line(
    line: &Directive,
    earlier: &[Directive],
    knows_commands: bool,
    shown: fn(&[u8]) -> &[u8],
) -> Result<(), Fatal> {
    let refused = |word: &[u8], why: &str| {
        line.refused(format!(
            "Error in user declaration '{}': {why}",
            printed(word)
        ))
    };
    let Some((name, words)) = line.words.split_first() else {
        return Ok(());
    };
    if earlier
        .iter()
        .any(|other| other.words.first() == Some(name))
    {
        let why = "Duplicate user found. A user can only be defined once in config files";
        return Err(refused(name, why));
    }
    if knows_commands && has_blanks(name) {
        return Err(refused(name, &SetError::Name.to_string()));
    }
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    let rules = rules(&words).map_err(|first| {
        refused(
            shown(words[first.0]),
            "Unmatched parenthesis in selector definition",
        )
    })?;
    let mut user = User::new(name, 0, NewChannels::None);
    for rule in rules {
        match user.apply(&rule, NewChannels::None) {
            Err(RuleError::Unknown) if !knows_commands => {}
            result => result.map_err(|why| refused(shown(&rule), &why.to_string()))?,
        }
    }
    Ok(())
}

/// Users at the start. Relative paths refer to the working directory, `dir`.
///
/// # Errors
/// The reason why the server can't start.
pub fn users(settings: &Settings, lines: &[Directive]) -> Result<Users, String> {
    let security = &settings.security;
    let channels = new_channels(settings);
    let aclfile = security.aclfile.as_path();
    if !security.aclfile.is_empty() {
        if !lines.is_empty() {
            return Err(
                "Configuring Darter with users defined in redis.conf and at the same setting an ACL file path is invalid. \
                 Please define either an ACL file or users in the configuration, but not both."
                    .into(),
            );
        }
        return file::load(aclfile, password(settings), channels)
            .map_err(|why| format!("Aborting Darter startup because of ACL errors: {why}"));
    }
    let mut users = Users::new(password(settings));
    for line in lines {
        let (name, words) = line.words.split_first().ok_or("A user has no name")?;
        let mut rules: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        rules.insert(0, b"reset");
        users
            .set(name, &rules, channels)
            .map_err(|why| message(name, &why))?;
        if users.find(name).is_some_and(|user| !user.is_enabled()) {
            tracing::info!(
                "The user '{}' is disabled (there is no 'on' modifier in the user description). Make sure this is not a \
                 configuration error.",
                printed(name)
            );
        }
    }
    Ok(users)
}

/// Keeps files and flags from silently cancelling the password that `setting` asks for. `written` has the values of all
/// `requirepass` lines.
///
/// # Errors
/// Clients would need no password.
pub fn require_password(
    users: &mut Users,
    settings: &Settings,
    written: &[Vec<u8>],
    setting: &str,
) -> Result<(), String> {
    let default = User::clone(users.default_user());
    let aclfile = &settings.security.aclfile;
    let remedy = if !aclfile.is_empty() {
        let path = aclfile.as_path().display();
        format!("give the user default the password in {path}")
    } else if password(settings).is_some() {
        "remove the line `user default` from the configuration".to_owned()
    } else {
        "set one, as requirepass is empty".to_owned()
    };
    let grants_access = |rule: &[u8]| rule.starts_with(b"+") && !HARMLESS_RULES.contains(&rule);
    if default.is_open()
        && default
            .line()
            .split(|byte| *byte == b' ')
            .any(grants_access)
    {
        return Err(format!(
            "{setting} asks for a password, but clients would need none: {remedy}"
        ));
    }
    let Some(new) = password(settings).filter(|_| default.is_enabled() && !default.is_open())
    else {
        return Ok(());
    };
    // A rewritten file repeats its `requirepass` in a `user` line. Any other password is the operator's choice: to replace it
    // could give the rights of `default` to the clients of another user.
    let repeated = written
        .iter()
        .find(|old| aclfile.is_empty() && old.as_slice() != new && default.admits(old));
    let Some(old) = repeated else {
        if !default.admits(new) {
            tracing::warn!(
                "The password of {setting} has no effect, as the user default has its own. To use it, {remedy}"
            );
        }
        return Ok(());
    };
    let removal = [b"<", old.as_slice()].concat();
    let addition = [b">", new].concat();
    users
        .set(
            default.name(),
            &[removal.as_slice(), addition.as_slice()],
            new_channels(settings),
        )
        .map_err(|_| format!("The password of {setting} can't replace the former one: {remedy}"))?;
    Ok(())
}

fn message(name: &[u8], why: &SetError) -> String {
    let name = printed(name);
    let what = match why {
        SetError::Rule(rule, why) => {
            let rule = printed(rule);
            format!("Error loading ACL rule '{rule}' for the user named '{name}': {why}")
        }
        other => format!("Error loading the user named '{name}': {other}"),
    };
    format!("{what}. Critical error while loading ACLs. Exiting.")
}

/// Value of `requirepass`; None if it is empty.
pub fn password(settings: &Settings) -> Option<&[u8]> {
    let password = settings.security.requirepass.as_ref();
    password
        .map(|password| password.as_bytes())
        .filter(|password| !password.is_empty())
}

/// Value of `acl-pubsub-default`.
pub fn new_channels(settings: &Settings) -> NewChannels {
    match settings.security.acl_pubsub_default {
        ChannelsOfNewUsers::All => NewChannels::All,
        ChannelsOfNewUsers::Reset => NewChannels::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::command_line::Sources;
    use config::load;

    fn start(conf: &str) -> Result<Users, String> {
        crate::testing::register();
        let sources = Sources {
            stdin: true,
            ..Sources::default()
        };
        let loaded =
            load::load(&sources, &mut conf.as_bytes()).map_err(|fault| fault.to_string())?;
        check(&loaded.deferred.users).map_err(|fault| fault.to_string())?;
        users(&loaded.settings, &loaded.deferred.users)
    }

    fn lines(conf: &str) -> Vec<String> {
        let users = start(conf).expect(conf);
        let line = |line: Vec<u8>| String::from_utf8(line).expect("UTF-8");
        users.iter().map(|user| line(user.line())).collect()
    }

    #[test]
    fn users_come_from_the_configuration() {
        let default = "user default on nopass sanitize-payload ~* &* +@all";
        assert_eq!(lines(""), [default]);
        let users = start("requirepass secret").expect("the configuration is valid");
        assert!(users.default_user().admits(b"secret") && !users.default_user().admits(b""));
        assert_eq!(
            lines(
                "user alice on nopass (+get ~a) ~b +@read\nuser bob\nacl-pubsub-default allchannels"
            ),
            [
                "user alice on nopass sanitize-payload ~b &* -@all +@read (~a &* -@all +get)",
                "user bob off sanitize-payload &* -@all",
                default
            ]
        );
        // A `user` line for `default` overrides `requirepass`.
        assert_eq!(
            lines("requirepass secret\nuser default on nopass +get"),
            ["user default on nopass sanitize-payload resetchannels -@all +get"]
        );
        assert_eq!(
            lines("user = [\"default off\"]")[0],
            "user default off sanitize-payload resetchannels -@all"
        );
    }

    #[test]
    fn users_that_newer_servers_saved_are_read() {
        let user = "user a on nopass sanitize-payload ~* &* alldbs +@all -commandlog (~a resetchannels alldbs -@all +get)";
        assert_eq!(lines(user)[0], user.replace(" alldbs", ""));
        for rule in [
            "db=0,1",
            "resetdbs",
            "+@array",
            "+arset",
            "+vadd",
            "+@search",
            "+ft.search",
        ] {
            assert!(lines(&format!("user a {rule}"))[0].contains(rule), "{rule}");
        }
    }

    #[test]
    fn errors_in_users_are_reported_at_the_start() {
        for (conf, message) in [
            (
                "user foo on\nuser foo off",
                "Error in user declaration 'foo': Duplicate user found. A user can only be defined once in config files",
            ),
            (
                "user foo bar",
                "Error in user declaration 'bar': Syntax error",
            ),
            (
                "user foo (+get",
                "Error in user declaration '(+get': Unmatched parenthesis in selector definition",
            ),
            (
                "user foo +nope",
                "Error loading ACL rule '+nope' for the user named 'foo': Unknown command or category name in ACL",
            ),
            (
                "user \"a b\"",
                "Error loading the user named 'a b': Usernames can't contain spaces or null characters",
            ),
            (
                "aclfile /no/such.acl",
                "Aborting Darter startup because of ACL errors: Error loading ACLs, opening file '/no/such.acl'",
            ),
            (
                "aclfile /no/such.acl\nuser foo",
                "please define either an ACL file or users in the configuration",
            ),
        ] {
            let why = start(conf).expect_err(conf);
            assert!(
                why.to_lowercase().contains(&message.to_lowercase()),
                "{conf}: {why}"
            );
        }
    }
}
