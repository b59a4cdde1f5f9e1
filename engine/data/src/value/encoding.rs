//! The encodings of values, under the names that Redis has for them.

macro_rules! encodings {
    ($($variant:ident = $name:literal,)*) => {
        /// The way in which a value is stored, as far as OBJECT ENCODING shows it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Encoding {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl Encoding {
            /// All encodings, in the order of the variants.
            pub const ALL: &[Encoding] = &[$(Encoding::$variant),*];

            /// The name that OBJECT ENCODING reports.
            pub fn name(self) -> &'static str {
                [$($name),*][self as usize]
            }
        }
    };
}

encodings! {
    Raw = "raw",
    Embedded = "embstr",
    Int = "int",
    Listpack = "listpack",
    ListpackEx = "listpackex",
    Quicklist = "quicklist",
    Hashtable = "hashtable",
    Intset = "intset",
    Skiplist = "skiplist",
    Stream = "stream",
    SlicedArray = "sliced-array",
}
