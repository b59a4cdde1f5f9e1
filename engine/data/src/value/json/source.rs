//! The implementations of the JSON commands.

/// The implementation that has recorded a write. The modules replicate commands as clients sent
/// them, and the same command changes a document differently in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// Darter, whose meaning also holds for its clients.
    #[default]
    Darter,
    /// RedisJSON 2, the module of Redis Stack.
    RedisJson2,
    /// RedisJSON 8.0 to 8.6.
    RedisJson8,
    /// RedisJSON 8.8 and later.
    RedisJson8_8,
    /// valkey-json.
    ValkeyJson,
}

impl Source {
    /// All sources, each at the index of its number.
    pub const ALL: [Source; 5] = [
        Source::Darter,
        Source::RedisJson2,
        Source::RedisJson8,
        Source::RedisJson8_8,
        Source::ValkeyJson,
    ];

    /// Name in files, INFO and the log.
    pub fn name(self) -> &'static str {
        match self {
            Source::Darter => "darter",
            Source::RedisJson2 => "redisjson-2",
            Source::RedisJson8 => "redisjson-8.0",
            Source::RedisJson8_8 => "redisjson-8.8",
            Source::ValkeyJson => "valkey-json",
        }
    }

    /// The source with this name.
    pub fn named(name: &str) -> Option<Source> {
        Source::ALL.into_iter().find(|source| source.name() == name)
    }

    /// True if a key outlasts the deletion of its document's last member or element.
    pub fn keeps_empty_documents(self) -> bool {
        matches!(self, Source::RedisJson2 | Source::ValkeyJson)
    }
}
