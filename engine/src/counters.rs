//! Declaration of counters: one row each.

/// Declares a struct of counters, with methods that combine two such structs counter by counter. A row is a counter's
/// description and name.
#[macro_export]
macro_rules! counters {
    (
        $(#[doc = $about:literal])+
        pub struct $Counters:ident { $( $(#[doc = $doc:literal])+ $counter:ident, )* }
    ) => {
        $(#[doc = $about])+
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct $Counters { $( $(#[doc = $doc])+ pub $counter: u64, )* }

        impl $Counters {
            /// Combines each counter with that of `other`.
            #[inline]
            pub fn each(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
                $Counters { $( $counter: join(self.$counter, other.$counter), )* }
            }

            /// Adds the counters of `other`.
            #[inline]
            pub fn add(&mut self, other: Self) {
                *self = self.each(other, u64::wrapping_add);
            }
        }
    };
}
