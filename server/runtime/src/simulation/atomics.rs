//! The [counted atomics](crate::counted) of a build with the simulated machine.

use std::sync::atomic::{self, Ordering};

use super::lines::Access;

fn count<T>(place: &T, access: Access) {
    simulated!(|machine| machine.access(place, access));
}

macro_rules! counted {
    ($name:ident, $value:ty) => {
        /// As in the standard library, and a machine with costs follows its cache line.
        #[derive(Debug, Default)]
        pub struct $name(atomic::$name);

        #[allow(missing_docs, reason = "the standard library describes each method")]
        impl $name {
            pub const fn new(value: $value) -> Self {
                Self(atomic::$name::new(value))
            }

            pub fn load(&self, order: Ordering) -> $value {
                count(self, Access::Read);
                self.0.load(order)
            }
        }

        /// All other methods write, or take the line as if they did.
        impl std::ops::Deref for $name {
            type Target = atomic::$name;

            fn deref(&self) -> &Self::Target {
                count(self, Access::Write);
                &self.0
            }
        }
    };
}

counted!(AtomicBool, bool);
counted!(AtomicU8, u8);
counted!(AtomicU32, u32);
counted!(AtomicU64, u64);
counted!(AtomicUsize, usize);
