//! CF.ADD, CF.ADDNX, CF.INSERT, CF.INSERTNX, CF.DEL and CF.COMPACT.

use super::bounds::{Allowance, TOO_LARGE, TOO_MUCH_WORK, note_new_cells, room, work_of_client};
use super::cuckoo_create::{BAD_CAPACITY, NOT_FOUND, check_capacity, log_creation, new_filter};
use super::row::{CF, ITEM, KEY, WRITES, docs, integer, write_cells, wrong_arity};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::spec::{Argument, Arity, Command};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::piece::Wants;
use engine::value::sketches::{Budget, Cuckoo, InsertError, Sketch};
use engine::value::string::parse_int;

const CAPACITY: Argument = integer("capacity").token("CAPACITY").optional();
const NOCREATE: Argument = Argument::word("nocreate", "NOCREATE").optional();
const ITEMS: Argument = ITEM.token("ITEMS").multiple();

pub(super) const ADD: Command = CF.row(
    write_cells(
        "cf.add",
        |value, key, wants| Insertion::plain(Duplicates::Add).want(value, key, wants),
        None,
    ),
    Arity::Exactly(3),
    WRITES,
    |context, args, reply| add(Duplicates::Add, context, args, reply),
    docs(
        "O(T + I) for T tables and I iterations",
        "Adds an item to a cuckoo filter",
        &[KEY, ITEM],
    ),
);

pub(super) const ADDNX: Command = CF.row(
    write_cells(
        "cf.addnx",
        |value, key, wants| Insertion::plain(Duplicates::Skip).want(value, key, wants),
        None,
    ),
    Arity::Exactly(3),
    WRITES,
    |context, args, reply| add(Duplicates::Skip, context, args, reply),
    docs(
        "O(T + I) for T tables and I iterations",
        "Adds an item to a cuckoo filter, unless it may be there",
        &[KEY, ITEM],
    ),
);

pub(super) const INSERT: Command = CF.row(
    write_cells(
        "cf.insert",
        |value, key, wants| Insertion::parse(Duplicates::Add, key.args)?.want(value, key, wants),
        Some(|args, _| Insertion::parse(Duplicates::Add, args).map(drop)),
    ),
    Arity::AtLeast(4),
    WRITES,
    |context, args, reply| insert(Duplicates::Add, context, args, reply),
    docs(
        "O(N (T + I)) for N items, T tables and I iterations",
        "Adds items to a cuckoo filter",
        &[KEY, CAPACITY, NOCREATE, ITEMS],
    ),
);

pub(super) const INSERTNX: Command = CF.row(
    write_cells(
        "cf.insertnx",
        |value, key, wants| Insertion::parse(Duplicates::Skip, key.args)?.want(value, key, wants),
        Some(|args, _| Insertion::parse(Duplicates::Skip, args).map(drop)),
    ),
    Arity::AtLeast(4),
    WRITES,
    |context, args, reply| insert(Duplicates::Skip, context, args, reply),
    docs(
        "O(N (T + I)) for N items, T tables and I iterations",
        "Adds those items to a cuckoo filter that are certainly not there",
        &[KEY, CAPACITY, NOCREATE, ITEMS],
    ),
);

pub(super) const DEL: Command = CF
    .row(
        write_cells("cf.del", want_deleted, None),
        Arity::Exactly(3),
        Flags::WRITE.union(Flags::FAST),
        delete,
        docs(
            "O(T) on average for T tables",
            "Removes an item from a cuckoo filter once",
            &[KEY, ITEM],
        ),
    )
    .in_category(Acl::SLOW);

pub(super) const COMPACT: Command = CF.row(
    write_cells("cf.compact", want_compacted, None),
    Arity::Exactly(2),
    Flags::WRITE,
    compact,
    docs(
        "O(N T) for N items and T tables",
        "Moves the items of a cuckoo filter to its older tables",
        &[KEY],
    ),
);

#[derive(Clone, Copy, PartialEq)]
enum Duplicates {
    Add,
    Skip,
}

/// What became of an item, with its number in a reply.
#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Full = -1,
    Skipped = 0,
    Added = 1,
}

struct Insertion {
    duplicates: Duplicates,
    capacity: Option<i64>,
    may_create: bool,
    /// Index of the first item among the arguments.
    first_item: usize,
}

impl Insertion {
    fn plain(duplicates: Duplicates) -> Insertion {
        Insertion {
            duplicates,
            capacity: None,
            may_create: true,
            first_item: 2,
        }
    }

    fn parse(duplicates: Duplicates, args: &Args<'_>) -> CommandResult<Insertion> {
        let mut insertion = Insertion::plain(duplicates);
        let mut indices = 2..args.len();
        let mut next = || indices.next().ok_or_else(|| wrong_arity(args));
        loop {
            let at = next()?;
            if args.is(at, "items") {
                insertion.first_item = next()?;
                return Ok(insertion);
            } else if args.is(at, "capacity") {
                insertion.capacity = Some(parse_int(args.at(next()?)).ok_or(BAD_CAPACITY)?);
            } else if args.is(at, "nocreate") {
                insertion.may_create = false;
            } else {
                return Err(CommandError::new("Unknown argument received"));
            }
        }
    }

    /// Names the pieces of the items, and of the fingerprints that they displace.
    fn want(&self, value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
        if let Contents::Cuckoo(filter) = value {
            let mut budget = Budget {
                bytes: usize::MAX,
                work: work_of_client(key.args),
            };
            wants.rehearse(filter, |filter| {
                for item in key.args.skip(self.first_item).iter() {
                    // The command ends at the same error, and reports it.
                    if self.add_item(filter, item, &mut budget).is_err() {
                        break;
                    }
                }
            });
            // A primary's write would go on.
            if budget.work == 0 {
                wants.need_cells(filter.cells(), 0..usize::MAX);
            }
        }
        Ok(())
    }

    /// Reports the outcome for each item. After an error, the items that were reported stay in the filter.
    fn run(
        &self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        report: &mut dyn FnMut(Outcome),
    ) -> CommandResult {
        let mut settings = context.limits().cuckoo;
        settings.capacity = self.capacity.unwrap_or(settings.capacity);
        if context.caller().applies() {
            // The server that has accepted the write may have had other parameters.
            settings.most_tables = u32::MAX;
        } else if self.capacity.is_some() {
            check_capacity(settings)?;
        }
        let mut budget = Budget {
            bytes: room(context),
            work: Allowance::of(context, args).work,
        };
        let mut filter = context.edit_or_create::<Cuckoo>(args.at(1))?;
        let former_len = filter.cells().len();
        let is_new = former_len == 0;
        if is_new {
            if !self.may_create {
                return Err(NOT_FOUND);
            }
            let empty = new_filter(settings)?;
            budget.bytes = budget
                .bytes
                .checked_sub(empty.reserved_bytes())
                .ok_or(TOO_LARGE)?;
            log_creation(filter.log(), args.at(1), empty.header());
            *filter = empty;
        } else if u32::from(filter.header().tables) >= settings.most_tables {
            return Err(CommandError::new("Maximum expansions reached"));
        }
        let mut end = self.first_item;
        let mut has_changed = false;
        let result = args.skip(end).iter().try_for_each(|item| {
            let outcome = self.add_item(&mut filter, item, &mut budget)?;
            report(outcome);
            has_changed |= outcome == Outcome::Added;
            end += 1;
            Ok(())
        });
        if !has_changed {
            filter.leave();
            return result;
        }
        // A replica has no budget, so it must not get the remaining items.
        if is_new || result.is_err() {
            filter
                .log()
                .instead(&Vec::from_iter(args.few(0, end).iter()));
        }
        let has_grown = filter.cells().len() > former_len;
        filter.commit(Event::module("cf.add"));
        if has_grown {
            note_new_cells(context, args.at(1), former_len);
        }
        result
    }

    fn add_item(
        &self,
        filter: &mut Cuckoo,
        item: &[u8],
        budget: &mut Budget,
    ) -> CommandResult<Outcome> {
        if budget.work == 0 {
            return Err(TOO_MUCH_WORK);
        }
        if self.duplicates == Duplicates::Skip && filter.contains(item) {
            budget.spend(filter.lookup_work());
            return Ok(Outcome::Skipped);
        }
        match filter.insert(item, budget) {
            Ok(()) => Ok(Outcome::Added),
            Err(InsertError::Full) => Ok(Outcome::Full),
            Err(InsertError::TooLarge) => Err(CommandError::new(
                "ERR Insufficient memory to expand filter",
            )),
        }
    }
}

fn add(
    duplicates: Duplicates,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut only = Outcome::Full;
    Insertion::plain(duplicates).run(context, args, &mut |outcome| only = outcome)?;
    if only == Outcome::Full {
        return Err(CommandError::new("Filter is full"));
    }
    reply.boolean(only == Outcome::Added);
    Ok(())
}

fn insert(
    duplicates: Duplicates,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let has_booleans = duplicates == Duplicates::Add && reply.protocol() == Protocol::Resp3;
    let start = reply.position();
    let mut count = 0;
    let result = Insertion::parse(duplicates, args)?.run(context, args, &mut |outcome| {
        count += 1;
        match has_booleans {
            true => reply.boolean(outcome == Outcome::Added),
            false => reply.integer(outcome as i64),
        }
    });
    if let Err(error) = result {
        // A replica would overlook an error inside an array.
        if count == 0 || context.caller().applies() {
            reply.truncate(start);
            return Err(error);
        }
        reply.error(error.line());
        count += 1;
    }
    reply.array_at(start, count);
    Ok(())
}

fn want_deleted(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Cuckoo(filter) = value {
        wants.rehearse(filter, |filter| _ = filter.remove(key.args.at(2)));
    }
    Ok(())
}

fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let Ok(Some(mut filter)) = context.edit::<Cuckoo>(args.at(1)) else {
        return Err(CommandError::new("Not found"));
    };
    let was_there = filter.remove(args.at(2));
    if was_there {
        filter.commit(Event::module("cf.del"));
    } else {
        filter.leave();
    }
    reply.boolean(was_there);
    Ok(())
}

fn want_compacted(value: &Contents, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Cuckoo(filter) = value {
        wants.rehearse(filter, Cuckoo::compact);
    }
    Ok(())
}

fn compact(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let Ok(Some(mut filter)) = context.edit::<Cuckoo>(args.at(1)) else {
        return Err(CommandError::new("Cuckoo filter was not found"));
    };
    filter.compact();
    filter.commit(Event::module("cf.compact"));
    reply.ok();
    Ok(())
}
