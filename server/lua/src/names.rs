//! Names of fields that most scripts need. Each machine keeps them in its registry, so that Lua need not hash them, and the
//! collector does not free them between scripts.

/// A name; its number is its reference in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name {
    Keys = 1,
    Argv,
    Ok,
    Err,
    Double,
    Map,
    Set,
    BigNumber,
    Verbatim,
    /// Marks an error as already counted in the error statistics.
    Counted,
}

/// All names with their texts, in the order of their numbers.
pub(super) const NAMES: [(Name, &str); 10] = [
    (Name::Keys, "KEYS"),
    (Name::Argv, "ARGV"),
    (Name::Ok, "ok"),
    (Name::Err, "err"),
    (Name::Double, "double"),
    (Name::Map, "map"),
    (Name::Set, "set"),
    (Name::BigNumber, "big_number"),
    (Name::Verbatim, "verbatim_string"),
    (Name::Counted, "ignore_error_stats_update"),
];
