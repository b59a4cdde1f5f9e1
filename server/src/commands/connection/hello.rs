//! HELLO: selects the protocol version, and optionally authenticates.

use super::ANYTIME;
use super::auth::log_in;
use crate::commands::call::{Answered, Call, Done, Handler};
use config::identity;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::{Secrets, Traits};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::session::client::row;
use engine::session::hello::read;
use reports::records::secrets;

/// HELLO [protover [AUTH username password] [SETNAME name]]
pub(super) const HELLO: Command = row(
    Head::server("hello", Route::Local)
        .with(Traits::IDENTIFIES)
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

fn hello(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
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
        false => engine::session::module::write_list(reply),
    }
    if let Some(zone) = zone {
        reply.bulk(b"availability_zone");
        reply.bulk(zone.as_bytes());
    }
}
