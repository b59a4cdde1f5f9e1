//! The keyspace event of sketches.

use engine::effect::event::Event;

/// Keyspace event of PFADD and PFMERGE.
pub(super) const EVENT: Event = Event::string("pfadd");
