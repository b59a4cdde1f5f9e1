//! CLIENT LIST and CLIENT INFO.

use super::describe::describe;
use super::filter::matches;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::sessions::Connection;
use acl::users::Users;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::ordered::OrderedMap;
use engine::resp::reply::ReplyWriter;
use engine::session::client::{ADMIN, OWN, row};
use reports::commands::client_filter::Filter;

/// CLIENT INFO
pub(super) const INFO: Command = Command {
    tips: &["nondeterministic_output"],
    ..row(
        Head::server("info", Route::Local),
        &Handler(info),
        Arity::Exactly(2),
        OWN,
        Docs::new(
            "connection",
            "6.2.0",
            "O(1)",
            "Returns the properties of this connection",
        ),
    )
};

/// CLIENT LIST [TYPE type] [ID id ..]
pub(super) const LIST: Command = Command {
    tips: &["nondeterministic_output"],
    ..row(
        Head::server("list", Route::Local), &Handler(list),
        Arity::AtLeast(2),
        ADMIN,
        Docs::new(
            "connection",
            "2.4.0",
            "O(N) for N clients",
            "Lists client connections with their properties",
        )
        .arguments(&[
            Argument::new(
                "client-type",
                ArgumentKind::OneOf(&[
                    Argument::word("normal", "NORMAL"),
                    Argument::word("master", "MASTER"),
                    Argument::word("replica", "REPLICA"),
                    Argument::word("pubsub", "PUBSUB"),
                ]),
            )
            .token("TYPE")
            .optional()
            .since("5.0.0"),
            Argument::new("client-id", ArgumentKind::Integer)
                .token("ID")
                .optional()
                .multiple()
                .since("6.2.0"),
        ])
        .history(&[
            ("2.8.12", "Returns the field `id`."),
            ("5.0.0", "Takes the option `TYPE`."),
            ("6.0.0", "Returns the field `user`."),
            (
                "6.2.0",
                "Takes the option `ID` and returns the fields `argv-mem`, `tot-mem`, `laddr` and `redir`.",
            ),
            ("7.0.0", "Returns the fields `resp`, `multi-mem`, `rbs` and `rbp`."),
            ("7.0.3", "Returns the field `ssub`."),
        ]),
    )
};

/// Selection and order of the listed clients.
#[derive(Clone)]
enum Wanted {
    /// The clients that match, ordered by id.
    Matching(Filter),
    /// Clients by id, in the order and number in which the ids were given.
    Ids(Vec<i64>),
}

fn info(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.options.argument_bytes = length_of(args);
    let mut line = describe(call.connection, call.core.context.steady, true);
    line.push(b'\n');
    reply.verbatim("txt", &line);
    Ok(Answered::Now)
}

pub(super) fn list(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let wanted = read(args, &call.core.context.users.users)?;
    call.connection.options.argument_bytes = length_of(args);
    let asker = call.connection.id;
    let for_cores = wanted.clone();
    Ok(call.ask_all(
        move |core| {
            // An earlier message of this tick may have taken a client over the limit.
            core.limit_clients();
            describe_clients(core, &for_cores, asker)
        },
        move |_, lines: Vec<Vec<(u64, Vec<u8>)>>, reply| {
            let lines: OrderedMap<u64, Vec<u8>> = lines.into_iter().flatten().collect();
            let ordered: Vec<&Vec<u8>> = match &wanted {
                Wanted::Ids(ids) => ids
                    .iter()
                    .filter_map(|id| lines.get(&u64::try_from(*id).ok()?))
                    .collect(),
                _ => lines.values().collect(),
            };
            let mut text = Vec::with_capacity(ordered.iter().map(|line| line.len() + 1).sum());
            for line in ordered {
                text.extend_from_slice(line);
                text.push(b'\n');
            }
            reply.verbatim("txt", &text);
            Ok(())
        },
    ))
}

fn read(args: &Args<'_>, users: &Users) -> Result<Wanted, CommandError> {
    let matching = || Filter::read(&args.skip(2), users, false).map(Wanted::Matching);
    if args.len() < 4 || !args.is(2, "id") {
        return matching();
    }
    let ids: Result<Vec<i64>, _> = args.skip(3).iter().map(integer).collect();
    let wanted = ids.map(Wanted::Ids).or_else(|_| matching());
    wanted.map_err(|_| CommandError::new("ERR Invalid client ID"))
}

fn length_of(args: &Args<'_>) -> u32 {
    args.iter().map(|word| word.len() as u32).sum()
}

fn describe_clients(core: &mut ServerCore, wanted: &Wanted, asker: u64) -> Vec<(u64, Vec<u8>)> {
    let now = core.context.steady;
    let is_wanted = |client: &&Connection| match wanted {
        Wanted::Matching(filter) => matches(filter, client, asker, now),
        Wanted::Ids(ids) => ids.contains(&(client.id as i64)),
    };

    let line = |client: &Connection| {
        let line = describe(client, now, client.id == asker);
        (client.id, line)
    };
    let primary = core
        .replication
        .primary_as_client()
        .filter(is_wanted)
        .map(line);
    let clients = core.context.connections.iter().filter(is_wanted).map(line);
    clients.chain(primary).collect()
}
