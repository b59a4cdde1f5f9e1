//! CONFIG GET pattern .., CONFIG SET option value ..

use data::key::glob;
use data::resp::value::Value;
use data::value::string::parse_int;

use super::shown;
use crate::Sentinel;
use crate::action::Action;
use crate::address::Address;
use crate::context::{Context, Options};
use crate::event::ClientId;

const LOG_LEVELS: [&str; 5] = ["debug", "verbose", "notice", "warning", "nothing"];

pub(super) fn run(sentinel: &mut Sentinel, words: &[&[u8]], client: ClientId) -> Option<Value> {
    match words {
        [verb, patterns @ ..] if verb.eq_ignore_ascii_case(b"get") => {
            Some(get(&sentinel.cx, patterns))
        }
        [verb, pairs @ ..] if verb.eq_ignore_ascii_case(b"set") && pairs.len() > 1 => {
            set(sentinel, pairs, client)
        }
        _ => Some(Value::error(
            "ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...]/ SET <param> <value> [<param> <value> ...] \
             are supported.",
        )),
    }
}

fn get(cx: &Context, patterns: &[&[u8]]) -> Value {
    let options = &cx.options;
    let yes = |is_on| {
        if is_on {
            b"yes".to_vec()
        } else {
            b"no".to_vec()
        }
    };
    let text = |text: &Option<String>| text.clone().unwrap_or_default().into_bytes();
    let all = [
        ("resolve-hostnames", yes(options.resolves_names)),
        ("announce-hostnames", yes(options.announces_names)),
        ("announce-ip", text(&options.announce_ip)),
        (
            "announce-port",
            options.announce_port.to_string().into_bytes(),
        ),
        ("sentinel-user", options.user.clone().unwrap_or_default()),
        (
            "sentinel-pass",
            options.password.clone().unwrap_or_default(),
        ),
        ("loglevel", cx.log_level.clone().into_bytes()),
    ];
    let is_asked = |name: &str| {
        let mut patterns = patterns.iter();
        patterns.any(|pattern| glob::matches(pattern, name.as_bytes(), glob::Case::Ignore))
    };
    let asked = all.into_iter().filter(|(name, _)| is_asked(name));
    Value::Map(
        asked
            .map(|(name, value)| (Value::bulk(name), Value::Bulk(value)))
            .collect(),
    )
}

/// Changes all options or none.
fn set(sentinel: &mut Sentinel, pairs: &[&[u8]], client: ClientId) -> Option<Value> {
    let cx = &mut sentinel.cx;
    let (mut options, mut log_level) = (cx.options.clone(), None);
    let mut seen: Vec<String> = Vec::new();
    for pair in pairs.chunks(2) {
        let option = shown(pair[0]);
        let name = option.to_ascii_lowercase();
        let fault = |text: String| Some(Value::error(format!("ERR {text}")));
        if !is_option(&name) {
            return fault(format!(
                "Invalid argument '{option}' to SENTINEL CONFIG SET"
            ));
        }
        if seen.contains(&name) {
            return fault(format!(
                "Duplicate argument '{option}' to SENTINEL CONFIG SET"
            ));
        }
        let Some(value) = pair.get(1) else {
            return fault(format!("Missing argument '{option}' value"));
        };
        let is_valid = if name == "loglevel" {
            let level = shown(value).to_ascii_lowercase();
            log_level = Some(level).filter(|level| LOG_LEVELS.contains(&level.as_str()));
            log_level.is_some()
        } else {
            change(&mut options, &name, value).is_some()
        };
        if !is_valid {
            let value = shown(value);
            return fault(format!(
                "Invalid value '{value}' to SENTINEL CONFIG SET '{option}'"
            ));
        }
        seen.push(name);
    }
    if let Some(level) = log_level {
        cx.log_level.clone_from(&level);
        cx.out.push(Action::SetLogLevel(level));
    }
    cx.options = options;
    cx.saves.reply_when_saved(client);
    if seen
        .iter()
        .any(|name| name == "sentinel-user" || name == "sentinel-pass")
    {
        sentinel.peers.set_access(cx.peer_access());
        sentinel.peers.reconnect(cx);
    }
    None
}

fn is_option(name: &str) -> bool {
    name == "loglevel"
        || matches!(name, "announce-ip" | "announce-port" | "sentinel-user")
        || matches!(
            name,
            "sentinel-pass" | "resolve-hostnames" | "announce-hostnames"
        )
}

/// Changes an option. None if the value is invalid.
fn change(options: &mut Options, name: &str, value: &[u8]) -> Option<()> {
    let yes = || match value.to_ascii_lowercase().as_slice() {
        b"yes" => Some(true),
        b"no" => Some(false),
        _ => None,
    };
    let filled = || (!value.is_empty()).then(|| value.to_vec());
    match name {
        "announce-ip" if value.is_empty() => options.announce_ip = None,
        "announce-ip" => {
            let address = Address::new(std::str::from_utf8(value).ok()?, 0)?;
            options.announce_ip = Some(address.host().to_owned());
        }
        "announce-port" => options.announce_port = u16::try_from(parse_int(value)?).ok()?,
        "sentinel-user" => options.user = filled(),
        "sentinel-pass" => options.password = filled(),
        "resolve-hostnames" => options.resolves_names = yes()?,
        _ => options.announces_names = yes()?,
    }
    Some(())
}
