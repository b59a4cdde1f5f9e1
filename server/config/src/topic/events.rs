//! Keyspace notifications and Pub/Sub.

use crate::value::{Kind, Reason, Value, ValueLine, single};
use data::resp::words::quote;
use engine::effect::event::EventClass;
use engine::effect::notice::EventMask;

topic! {
    /// Keyspace notifications and Pub/Sub.
    pub struct Events in events {
        /// Classes of keyspace events that are published, one letter each; an empty value publishes none.
        notify_keyspace_events: EventClasses = EventClasses::NONE, "notify-keyspace-events",
            Kind::Special("[Ag$lshzxeKEtmdnocaSTIV]"), [SAME_EVERYWHERE];
        /// Longest delay in milliseconds with which a busy core batches Pub/Sub messages into fewer sends; 0 disables batching.
        pubsub_gather_ms: u32 = 25, "pubsub-gather-ms", Kind::Integer(0, 1000), [DARTER];
    }
}

/// Set of event classes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventClasses(u32);

/// Letters of the classes, in the order in which they are shown. `A` replaces those up to `n`.
const LETTERS: [(u8, EventClasses); 21] = [
    (b'g', EventClasses::GENERIC),
    (b'$', EventClasses::STRING),
    (b'l', EventClasses::LIST),
    (b's', EventClasses::SET),
    (b'h', EventClasses::HASH),
    (b'z', EventClasses::SORTED_SET),
    (b'x', EventClasses::EXPIRED),
    (b'e', EventClasses::EVICTED),
    (b't', EventClasses::STREAM),
    (b'd', EventClasses::MODULE),
    (b'a', EventClasses::ARRAY),
    (b'n', EventClasses::NEW),
    (b'o', EventClasses::OVERWRITTEN),
    (b'c', EventClasses::TYPE_CHANGED),
    (b'K', EventClasses::KEYSPACE),
    (b'E', EventClasses::KEYEVENT),
    (b'm', EventClasses::MISS),
    (b'S', EventClasses::SUBKEYSPACE),
    (b'T', EventClasses::SUBKEYEVENT),
    (b'I', EventClasses::SUBKEYSPACE_ITEM),
    (b'V', EventClasses::SUBKEYSPACE_EVENT),
];

impl EventClasses {
    /// No events.
    pub const NONE: Self = Self(0);
    /// Publishes to the channel of the key.
    pub const KEYSPACE: Self = Self(1);
    /// Publishes to the channel of the event.
    pub const KEYEVENT: Self = Self(1 << 1);
    /// Generic commands such as DEL, EXPIRE and RENAME.
    pub(crate) const GENERIC: Self = Self(1 << 2);
    /// String commands.
    pub const STRING: Self = Self(1 << 3);
    /// List commands.
    pub const LIST: Self = Self(1 << 4);
    /// Set commands.
    pub const SET: Self = Self(1 << 5);
    /// Hash commands.
    pub const HASH: Self = Self(1 << 6);
    /// Sorted set commands.
    pub(crate) const SORTED_SET: Self = Self(1 << 7);
    /// Expired keys.
    pub(crate) const EXPIRED: Self = Self(1 << 8);
    /// Evicted keys.
    pub(crate) const EVICTED: Self = Self(1 << 9);
    /// Stream commands.
    pub const STREAM: Self = Self(1 << 10);
    /// Reads of missing keys; not part of `A`.
    pub(crate) const MISS: Self = Self(1 << 11);
    /// Types of modules.
    pub const MODULE: Self = Self(1 << 12);
    /// New keys; not part of `A`.
    pub const NEW: Self = Self(1 << 13);
    /// Values that are replaced as a whole; not part of `A`.
    pub(crate) const OVERWRITTEN: Self = Self(1 << 14);
    /// Values that are replaced by another type; not part of `A`.
    pub(crate) const TYPE_CHANGED: Self = Self(1 << 15);
    /// Array commands.
    pub(crate) const ARRAY: Self = Self(1 << 16);
    /// Publishes changed fields to the channel of their key.
    pub const SUBKEYSPACE: Self = Self(1 << 17);
    /// Publishes changed fields to the channel of the event.
    pub const SUBKEYEVENT: Self = Self(1 << 18);
    /// Publishes to the channel of each changed field.
    pub const SUBKEYSPACE_ITEM: Self = Self(1 << 19);
    /// Publishes changed fields to the channel of the event on their key.
    pub const SUBKEYSPACE_EVENT: Self = Self(1 << 20);
    /// The classes of the letter `A`.
    pub const ALL: Self = Self(
        Self::GENERIC.0
            | Self::STRING.0
            | Self::LIST.0
            | Self::SET.0
            | Self::HASH.0
            | Self::SORTED_SET.0
            | Self::EXPIRED.0
            | Self::EVICTED.0
            | Self::STREAM.0
            | Self::MODULE.0
            | Self::ARRAY.0,
    );

    /// Events that shards must report; none if they would be published to no channel.
    pub fn mask(self) -> EventMask {
        const CLASSES: &[(EventClasses, EventClass)] = &[
            (EventClasses::GENERIC, EventClass::Generic),
            (EventClasses::STRING, EventClass::String),
            (EventClasses::LIST, EventClass::List),
            (EventClasses::SET, EventClass::Set),
            (EventClasses::HASH, EventClass::Hash),
            (EventClasses::SORTED_SET, EventClass::SortedSet),
            (EventClasses::EXPIRED, EventClass::Expired),
            (EventClasses::EVICTED, EventClass::Evicted),
            (EventClasses::MODULE, EventClass::Module),
            (EventClasses::STREAM, EventClass::Stream),
            (EventClasses::ARRAY, EventClass::Array),
            (EventClasses::MISS, EventClass::KeyMiss),
            (EventClasses::NEW, EventClass::New),
            (EventClasses::OVERWRITTEN, EventClass::Overwritten),
            (EventClasses::TYPE_CHANGED, EventClass::TypeChanged),
        ];
        let of_fields = Self::SUBKEYSPACE.0
            | Self::SUBKEYEVENT.0
            | Self::SUBKEYSPACE_ITEM.0
            | Self::SUBKEYSPACE_EVENT.0;
        let mut mask = EventMask::default();
        if self.has(Self::HASH) && self.0 & of_fields != 0 {
            mask = mask.with(EventClass::Hash).with(EventClass::Fields);
        }
        if !self.has(Self::KEYSPACE) && !self.has(Self::KEYEVENT) {
            return mask;
        }
        let wanted = CLASSES.iter().filter(|(own, _)| self.has(*own));
        wanted.fold(mask, |mask, (_, class)| mask.with(*class))
    }

    /// True if this set contains all of `other`.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl Value for EventClasses {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let mut classes = 0;
        for letter in single(words)? {
            classes |= match LETTERS.iter().find(|(known, _)| known == letter) {
                Some((_, class)) => class.0,
                None if *letter == b'A' => Self::ALL.0,
                None => {
                    return Err(
                        "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.".into(),
                    );
                }
            };
        }
        *self = Self(classes);
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let all = self.has(Self::ALL);
        let inside_all = |class: EventClasses| Self::ALL.has(class) || class == Self::NEW;
        let letters = LETTERS
            .iter()
            .filter(|(_, class)| self.has(*class) && !(all && inside_all(*class)));
        all.then_some(b'A')
            .into_iter()
            .chain(letters.map(|(letter, _)| *letter))
            .collect()
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        vec![ValueLine {
            text: quote(&self.show()),
            needed: self != default,
        }]
    }
}
