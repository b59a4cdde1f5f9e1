//! HELLO: selects the protocol version, and optionally authenticates.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Secrets;
use engine::resp::reply::{Protocol, ReplyWriter};

use super::auth::log_in;
use super::{ANYTIME, row};
use crate::commands::call::{Answered, Call, Handler};
use crate::monitoring::secrets;
use config::identity;

/// HELLO [protover [AUTH username password] [SETNAME name]]
pub(super) const HELLO: Command = row(
    Head::server("hello", Route::Local)
        .known_as(Known::Hello)
        .secrets(Secrets::InOptions(2, secrets::hello_option)),
    &Handler(hello),
    Arity::AtLeast(1),
    ANYTIME.union(Flags::SENTINEL),
    Docs::new(
        "connection",
        "6.0.0",
        "O(1)",
        "Sets the protocol version, and optionally authenticates and names the connection",
    )
    .arguments(&[Argument::new(
        "arguments",
        ArgumentKind::Block(&[
            Argument::new("protover", ArgumentKind::Integer),
            Argument::new(
                "auth",
                ArgumentKind::Block(&[
                    Argument::new("username", ArgumentKind::String),
                    Argument::new("password", ArgumentKind::String),
                ]),
            )
            .token("AUTH")
            .optional(),
            Argument::new("clientname", ArgumentKind::String)
                .token("SETNAME")
                .optional(),
        ]),
    )
    .optional()])
    .history(&[(
        "6.2.0",
        "The protocol version is optional: without it, the connection keeps its protocol.",
    )]),
);

pub(super) struct HelloOptions<'a> {
    protocol: Option<Protocol>,
    pub(super) login: Option<(&'a [u8], &'a [u8])>,
    name: Option<&'a [u8]>,
}

fn hello(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let options = read(args)?;
    if let Some((user, password)) = options.login {
        log_in(call, args, user, password)?;
    }
    if !call.connection.login.is_authenticated() {
        return Err(CommandError::new(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> \
             <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
        ));
    }
    if let Some(name) = options.name {
        call.connection.options.set_name(name);
    }
    if let Some(protocol) = options.protocol {
        call.connection.set_protocol(protocol);
    }
    let mut bytes = Vec::new();
    describe(
        call,
        &mut ReplyWriter::new(&mut bytes, call.connection.protocol),
    );
    reply.raw(&bytes);
    Ok(Answered::Now)
}

pub(super) fn read<'a>(args: &Args<'a>) -> Result<HelloOptions<'a>, CommandError> {
    let mut options = HelloOptions {
        protocol: None,
        login: None,
        name: None,
    };
    let Some(version) = args.get(1) else {
        return Ok(options);
    };
    let version: Option<i64> = std::str::from_utf8(version)
        .ok()
        .and_then(|text| text.parse().ok());
    options.protocol = match version {
        None => {
            return Err(CommandError::new(
                "ERR Protocol version is not an integer or out of range",
            ));
        }
        Some(2) => Some(Protocol::Resp2),
        Some(3) => Some(Protocol::Resp3),
        Some(_) => return Err(CommandError::new("NOPROTO unsupported protocol version")),
    };
    let mut at = 2;
    while at < args.len() {
        if args.is(at, "auth") && at + 2 < args.len() {
            options.login = Some((args.at(at + 1), args.at(at + 2)));
            at += 3;
        } else if args.is(at, "setname") && at + 1 < args.len() {
            options.name = Some(valid_name(args.at(at + 1))?);
            at += 2;
        } else {
            let option = String::from_utf8_lossy(args.at(at));
            return Err(CommandError::with(format!(
                "ERR Syntax error in HELLO option '{option}'"
            )));
        }
    }
    Ok(options)
}

/// Checks a client name. It must not have spaces, line breaks or special characters, as CLIENT LIST shows it in one line.
pub(crate) fn valid_name(name: &[u8]) -> Result<&[u8], CommandError> {
    if is_plain(name) {
        return Ok(name);
    }
    Err(CommandError::new(
        "ERR Client names cannot contain spaces, newlines or special characters.",
    ))
}

/// True if `text` consists of printable ASCII without spaces.
pub(crate) fn is_plain(text: &[u8]) -> bool {
    text.iter().all(|byte| (b'!'..=b'~').contains(byte))
}

fn describe(call: &Call<'_>, reply: &mut ReplyWriter<'_>) {
    let is_sentinel = call.core.sentinel.is_some();
    let zone = call
        .core
        .context
        .settings
        .general
        .availability_zone
        .as_ref();
    reply.map(6 + usize::from(!is_sentinel) + usize::from(zone.is_some()));
    reply.bulk(b"server");
    reply.bulk(b"redis");
    reply.bulk(b"version");
    reply.bulk(identity::redis_version().as_bytes());
    reply.bulk(b"proto");
    reply.integer(if reply.protocol() == Protocol::Resp3 {
        3
    } else {
        2
    });
    reply.bulk(b"id");
    reply.integer(call.connection.id as i64);
    reply.bulk(b"mode");
    if is_sentinel {
        reply.bulk(b"sentinel");
    } else {
        let is_plain = call.connection.forwarding.is_plain();
        let is_cluster = call.core.context.settings.cluster.answers_as_cluster();
        reply.bulk(if is_cluster && !is_plain {
            b"cluster"
        } else {
            b"standalone"
        });
        reply.bulk(b"role");
        let is_replica = call.core.context.process.replication.following.is_replica();
        reply.bulk(if is_replica && !is_plain {
            b"replica"
        } else {
            b"master"
        });
    }
    reply.bulk(b"modules");
    match is_sentinel {
        true => reply.array(0),
        false => crate::commands::module::write_list(reply),
    }
    if let Some(zone) = zone {
        reply.bulk(b"availability_zone");
        reply.bulk(zone.as_bytes());
    }
}
