//! GEOPOS, GEODIST and GEOHASH: positions and distances of single members.

use super::unit::{UNIT, Unit};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::geo::{Position, distance};
use engine::resp::fixed_point::FixedPoint;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sorted_set::SortedSet;

const KEYS: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RO_ACCESS)];
const MEMBERS: &[Argument] = &[
    Argument::key(),
    Argument::new("member", ArgumentKind::String)
        .optional()
        .multiple(),
];

pub(super) const GEOPOS: Command = Command {
    head: Head::read("geopos", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    flags: Flags::READONLY,
    acl: Acl::GEO,
    keys: KEYS,
    tips: &[],
    docs: Docs::new(
        "geo",
        "3.2.0",
        "O(1) for each member",
        "Returns the longitude and latitude of members",
    )
    .arguments(MEMBERS),
    run: Run::OneShard(geopos),
    subcommands: &[],
};

pub(super) const GEOHASH: Command = Command {
    head: Head::read("geohash", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    docs: Docs::new(
        "geo",
        "3.2.0",
        "O(1) for each member",
        "Returns the geohash strings of members' positions",
    )
    .arguments(MEMBERS),
    run: Run::OneShard(geohash),
    ..GEOPOS
};

pub(super) const GEODIST: Command = Command {
    head: Head::read("geodist", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(4),
    docs: Docs::new(
        "geo",
        "3.2.0",
        "O(1)",
        "Returns the distance between two members",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("member1", ArgumentKind::String),
        Argument::new("member2", ArgumentKind::String),
        UNIT.optional(),
    ]),
    run: Run::OneShard(geodist),
    ..GEOPOS
};

/// Position of a member, `None` if it does not exist.
pub(super) fn position_of(set: &SortedSet, member: &[u8]) -> Option<Position> {
    set.score(member).map(Position::of_score)
}

fn geopos(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let as_redis_7 = context.limits().answers_as_redis_7;
    each_position(context, args, reply, |reply, position| match position {
        Some(position) => reply_position(reply, position, as_redis_7),
        None => reply.null_array(),
    })
}

fn geohash(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    each_position(context, args, reply, |reply, position| match position {
        Some(position) => reply.bulk(&position.geohash()),
        None => reply.null(),
    })
}

/// Replies for each given member with what `show` writes for its position.
fn each_position(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    show: impl Fn(&mut ReplyWriter<'_>, Option<Position>),
) -> Result<(), CommandError> {
    let set = context.read_as::<SortedSet>(args.at(1))?;
    reply.array(args.len() - 2);
    for member in args.skip(2).iter() {
        show(reply, set.and_then(|set| position_of(set, member)));
    }
    Ok(())
}

fn geodist(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let unit = match args.len() {
        4 => Unit::METER,
        5 => Unit::parse(args, 4)?,
        _ => return Err(CommandError::SYNTAX),
    };
    let set = context.read_as::<SortedSet>(args.at(1))?;
    let position = |at| set.and_then(|set| position_of(set, args.at(at)));
    match (position(2), position(3)) {
        (Some(one), Some(other)) => {
            reply_distance(reply, unit.of_meters(distance(one, other)));
        }
        _ => reply.null(),
    }
    Ok(())
}

/// Writes longitude and latitude in their shortest form, or `as_redis_7` with up to 17 decimals.
pub(super) fn reply_position(reply: &mut ReplyWriter<'_>, position: Position, as_redis_7: bool) {
    reply.array(2);
    for degrees in [position.longitude, position.latitude] {
        match as_redis_7 {
            true => reply.double_text(FixedPoint::trimmed(degrees, 17).as_bytes()),
            false => reply.double(degrees),
        }
    }
}

/// Writes a distance with four decimals, as a bulk string in both protocols.
pub(super) fn reply_distance(reply: &mut ReplyWriter<'_>, distance: f64) {
    reply.bulk(FixedPoint::new(distance, 4).as_bytes());
}
