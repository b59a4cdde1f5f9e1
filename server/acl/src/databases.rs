//! The databases that a selector allows, in Valkey's rules: `alldbs`, `resetdbs`, `db=0,2`.

use engine::command::flags::{Acl, Flags};
use engine::command::id::Known;
use engine::command::number::integer;
use engine::command::traits::Databases as Used;
use engine::ordered::OrderedSet;

use super::check::Use;
use super::denial::Denial;
use super::rule::RuleError;
use engine::command::listing::is_script;

/// Allowed databases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Databases {
    All,
    Of(OrderedSet<i64>),
}

impl Databases {
    /// True if this database is allowed.
    pub(super) fn has(&self, number: i64) -> bool {
        !matches!(self, Databases::Of(allowed) if !allowed.contains(&number))
    }

    pub(super) const NONE: Self = Databases::Of(OrderedSet::new());

    /// Parses the list after `db=`.
    pub(super) fn read(list: &[u8]) -> Result<Self, RuleError> {
        let number = |word| match integer(word) {
            Ok(number) if (0..=i32::MAX.into()).contains(&number) => Ok(number),
            Ok(_) => Err(RuleError::Database),
            Err(_) => Err(RuleError::Syntax),
        };
        let numbers = list.split(|byte| *byte == b',').map(number);
        numbers.collect::<Result<_, _>>().map(Databases::Of)
    }

    /// The rule for them. None for all databases, so that Redis can read the user.
    pub(super) fn rule(&self) -> Option<String> {
        let Databases::Of(numbers) = self else {
            return None;
        };
        let numbers: Vec<String> = numbers.iter().map(i64::to_string).collect();
        Some(match numbers.is_empty() {
            true => "resetdbs".to_owned(),
            false => format!("db={}", numbers.join(",")),
        })
    }

    /// Checks the databases that a command names, and the selected one if it uses that.
    pub(super) fn check(&self, request: &Use<'_>) -> Result<(), Denial> {
        let Databases::Of(allowed) = self else {
            return Ok(());
        };
        let (row, args) = (request.row, &request.args);
        // The command itself refuses a word that is no number.
        let named = |at: usize| match args.get(at).map(integer) {
            Some(Ok(number)) if !allowed.contains(&number) => Err(Denial::Database(at)),
            _ => Ok(()),
        };
        match row.databases() {
            Some(Used::Arguments) => return (1..args.len()).try_for_each(named),
            Some(Used::All) => return Err(Denial::Database(0)),
            Some(Used::Target(at)) => named(at.into())?,
            Some(Used::TargetOption(first)) => (first.into()..args.len())
                .filter(|at| args.is(*at, "db"))
                .try_for_each(|at| named(at + 1))?,
            None => {}
        }
        let uses_selected = row.flags.intersects(Flags::READONLY | Flags::WRITE)
            || row.acl().contains(Acl::KEYSPACE)
            || is_script(request.command)
            || row.is(Known::Watch);
        match uses_selected && !allowed.contains(&request.db.0.into()) {
            true => Err(Denial::Database(0)),
            false => Ok(()),
        }
    }
}
