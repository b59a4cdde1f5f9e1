//! The modules of Redis whose types and commands are built in. Tools detect them by name, and configuration files load them.

use crate::command::flags::Acl;

/// A module that is built in.
pub struct BuiltIn {
    /// Its name in MODULE LIST.
    pub name: &'static str,
    /// The version whose replies its commands give.
    pub version: i64,
    /// The categories of its commands.
    pub commands: Acl,
    /// Usual names of its file, without `lib` and from the first dot on.
    files: &'static [&'static str],
}

/// All modules that are built in.
pub const BUILT_IN: &[BuiltIn] = &[
    BuiltIn {
        name: "ReJSON",
        version: 80800,
        commands: Acl::JSON,
        files: &["rejson", "redisjson", "json", "valkey-json", "valkeyjson"],
    },
    BuiltIn {
        name: "bf",
        version: 80800,
        commands: Acl::of_bloom_module(),
        files: &["redisbloom", "rebloom"],
    },
    BuiltIn {
        name: "search",
        version: 80600,
        commands: Acl::SEARCH,
        files: &["redisearch", "search", "valkey-search"],
    },
    BuiltIn {
        name: "timeseries",
        version: 80800,
        commands: Acl::TIMESERIES,
        files: &["redistimeseries"],
    },
    BuiltIn {
        name: "vectorset",
        version: 1,
        commands: Acl::VECTORSET,
        files: &["vset"],
    },
];

/// Finds a module by its name.
pub fn named(name: &[u8]) -> Option<&'static BuiltIn> {
    BUILT_IN
        .iter()
        .find(|module| module.name.as_bytes().eq_ignore_ascii_case(name))
}

/// True if the file at `path` is one of these modules, to judge by its name. It need not exist.
pub fn has_file(path: &[u8]) -> bool {
    let path = String::from_utf8_lossy(path).to_lowercase();
    let stem = path
        .rsplit('/')
        .next()
        .and_then(|file| file.split('.').next())
        .unwrap_or_default();
    BUILT_IN
        .iter()
        .any(|module| module.files.contains(&stem.trim_start_matches("lib")))
}
