//! The events of keyspace notifications.

/// The classes of `notify-keyspace-events`, with their letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventClass {
    /// `g`: commands for keys of any type.
    Generic,
    /// `$`
    String,
    /// `l`
    List,
    /// `s`
    Set,
    /// `h`
    Hash,
    /// `z`
    SortedSet,
    /// `x`: a key expired.
    Expired,
    /// `e`: a key was evicted.
    Evicted,
    /// `t`
    Stream,
    /// `a`
    Array,
    /// `d`: JSON documents, sketches and all else that has a module's type in Redis.
    Module,
    /// `m`: a read missed. Not part of `A`.
    KeyMiss,
    /// `o`: a value was replaced as a whole. Not part of `A`.
    Overwritten,
    /// `c`: a value was replaced by one of another type. Not part of `A`.
    TypeChanged,
    /// `h` with one of `S`, `T`, `I` and `V`: events of hashes name their fields. No event has this class.
    Fields,
    /// `n`: a new key. Not part of `A`.
    New,
}

/// An event on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its class.
    pub class: EventClass,
    /// Its name, as published.
    pub name: &'static str,
}

impl Event {
    /// True if a command reports this before its own event for the same key.
    pub(crate) fn is_preliminary(self) -> bool {
        matches!(
            self.class,
            EventClass::Expired
                | EventClass::New
                | EventClass::Overwritten
                | EventClass::TypeChanged
        )
    }

    /// The key was deleted.
    pub const DEL: Event = Event::generic("del");
    /// The key got an expiry.
    pub const EXPIRE: Event = Event::generic("expire");
    /// The key lost its expiry.
    pub const PERSIST: Event = Event::generic("persist");
    /// The key expired.
    pub const EXPIRED: Event = Event {
        class: EventClass::Expired,
        name: "expired",
    };
    /// The key was evicted because memory was full.
    pub const EVICTED: Event = Event {
        class: EventClass::Evicted,
        name: "evicted",
    };
    /// The key was created.
    pub const NEW: Event = Event {
        class: EventClass::New,
        name: "new",
    };
    /// A command tried to read a missing key.
    pub const MISS: Event = Event {
        class: EventClass::KeyMiss,
        name: "keymiss",
    };
    /// The key was set to a new string.
    pub const SET: Event = Event::string("set");

    /// The key's integer was incremented.
    pub const INCRBY: Event = Event::string("incrby");
    /// The key's floating-point number was incremented.
    pub const INCRBYFLOAT: Event = Event::string("incrbyfloat");
    /// The key's value was replaced as a whole.
    pub const OVERWRITTEN: Event = Event {
        class: EventClass::Overwritten,
        name: "overwritten",
    };
    /// The key's value was replaced by one of another type.
    pub const TYPE_CHANGED: Event = Event {
        class: EventClass::TypeChanged,
        name: "type_changed",
    };

    /// An event of class `g`.
    pub const fn generic(name: &'static str) -> Event {
        Event {
            class: EventClass::Generic,
            name,
        }
    }

    /// An event of class `$`.
    pub const fn string(name: &'static str) -> Event {
        Event {
            class: EventClass::String,
            name,
        }
    }

    /// An event of class `l`.
    pub const fn list(name: &'static str) -> Event {
        Event {
            class: EventClass::List,
            name,
        }
    }

    /// An event of class `h`.
    pub const fn hash(name: &'static str) -> Event {
        Event {
            class: EventClass::Hash,
            name,
        }
    }

    /// An event of class `s`.
    pub const fn set(name: &'static str) -> Event {
        Event {
            class: EventClass::Set,
            name,
        }
    }

    /// An event of class `z`.
    pub const fn sorted_set(name: &'static str) -> Event {
        Event {
            class: EventClass::SortedSet,
            name,
        }
    }

    /// An event of class `a`.
    pub const fn array(name: &'static str) -> Event {
        Event {
            class: EventClass::Array,
            name,
        }
    }

    /// An event of class `d`.
    pub const fn module(name: &'static str) -> Event {
        Event {
            class: EventClass::Module,
            name,
        }
    }

    /// An event of class `t`.
    pub const fn stream(name: &'static str) -> Event {
        Event {
            class: EventClass::Stream,
            name,
        }
    }
}
