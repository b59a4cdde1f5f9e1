//! SET name option value ..

use data::resp::value::Value;
use data::value::string::parse_int;

use super::shown;
use crate::Sentinel;
use crate::action::Level;
use crate::context::Context;
use crate::event::ClientId;
use crate::group::Group;
use crate::notice;

/// Options before an invalid one stay in effect.
pub(super) fn run(sentinel: &mut Sentinel, words: &[&[u8]], client: ClientId) -> Option<Value> {
    if let Err(error) = sentinel.group(words[0]) {
        return Some(error);
    }
    let cx = &mut sentinel.cx;
    let group = sentinel.groups.get_mut(&shown(words[0]))?;
    let mut rest = &words[1..];
    while let [option, arguments @ ..] = rest {
        let option = shown(option);
        let name = option.to_ascii_lowercase();
        let count = if name == "rename-command" { 2 } else { 1 };
        let fault = match arguments.get(..count) {
            None => Fault::Unknown,
            Some(values) => match change(group, &name, values, cx) {
                Ok(()) => {
                    let values = values.iter().map(|value| shown(value));
                    let mut values = values.collect::<Vec<_>>().join(" ");
                    if name == "auth-pass" {
                        values = "******".to_owned();
                    }
                    let message = format!("{} {option} {values}", notice::primary(group, cx));
                    group.emit_about(&group.primary.address, notice::SET, message, cx);
                    rest = &arguments[count..];
                    continue;
                }
                Err(fault) => fault,
            },
        };
        if rest.len() + 1 < words.len() {
            cx.saves.need();
        }
        return Some(fault.reply(&option));
    }
    cx.saves.reply_when_saved(client);
    None
}

enum Fault {
    /// No such option, or too few arguments.
    Unknown,
    /// The argument is invalid.
    Invalid(String),
    /// Another reason.
    Other(&'static str),
}

impl Fault {
    fn reply(self, option: &str) -> Value {
        Value::error(match self {
            Fault::Unknown => {
                format!("ERR Unknown option or number of arguments for SENTINEL SET '{option}'")
            }
            Fault::Invalid(word) => {
                format!("ERR Invalid argument '{word}' for SENTINEL SET '{option}'")
            }
            Fault::Other(text) => format!("ERR {text}"),
        })
    }
}

fn change(group: &mut Group, name: &str, values: &[&[u8]], cx: &mut Context) -> Result<(), Fault> {
    let value = values[0];
    let at_least = |least| {
        let number = parse_int(value).filter(|number| *number >= least);
        number.ok_or_else(|| Fault::Invalid(shown(value)))
    };
    let filled = || (!value.is_empty()).then(|| value.to_vec());
    let options = &mut group.options;
    match name {
        "down-after-milliseconds" => options.down_after = at_least(1)?,
        "failover-timeout" => options.failover_timeout = at_least(1)?,
        "parallel-syncs" => options.parallel_syncs = at_least(1)?,
        "quorum" => options.quorum = at_least(1)?,
        "master-reboot-down-after-period" | "primary-reboot-down-after-period" => {
            options.reboot_down_after = at_least(0)?;
        }
        "forget-after" => {
            options.forget_after = at_least(0)?;
            if options.forget_after != 0 {
                let line = "redis-sentinel can't read the configuration file any more, because `forget-after` is set";
                cx.log_about_file(Level::Notice, line);
            }
        }
        "notification-script" => {
            let fault = "Notification script seems non existing or non executable";
            options.notification_script = script(value, fault, cx)?;
        }
        "client-reconfig-script" => {
            let fault = "Client reconfiguration script seems non existing or non executable";
            options.reconfig_script = script(value, fault, cx)?;
        }
        "auth-pass" => {
            group.access.password = filled();
            group.reconnect(cx);
        }
        "auth-user" => {
            group.access.user = filled();
            group.reconnect(cx);
        }
        "rename-command" => rename(group, value, values[1])?,
        _ => return Err(Fault::Unknown),
    }
    Ok(())
}

/// The path of a script. None removes it.
fn script(path: &[u8], fault: &'static str, cx: &Context) -> Result<Option<String>, Fault> {
    if !cx.options.allows_script_changes {
        return Err(Fault::Other(
            "Reconfiguration of scripts path is denied for security reasons. Check the deny-scripts-reconfig \
             configuration directive in your Sentinel configuration",
        ));
    }
    if path.is_empty() {
        return Ok(None);
    }
    let path = std::str::from_utf8(path)
        .ok()
        .filter(|path| (cx.is_executable)(path));
    path.map(|path| Some(path.to_owned()))
        .ok_or(Fault::Other(fault))
}

fn rename(group: &mut Group, old: &[u8], new: &[u8]) -> Result<(), Fault> {
    let name = |word: &[u8]| {
        let name = std::str::from_utf8(word)
            .ok()
            .filter(|name| !name.is_empty());
        name.map(str::to_owned)
            .ok_or_else(|| Fault::Invalid(shown(word)))
    };
    let (old, new) = (name(old)?.to_ascii_uppercase(), name(new)?);
    if old.eq_ignore_ascii_case(&new) {
        group.access.renamed.remove(&old);
    } else {
        group.access.renamed.insert(old, new);
    }
    Ok(())
}
