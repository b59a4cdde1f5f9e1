//! Errors of damaged RDB data. The texts contain phrases of Redis's log messages that monitoring tools search for.

use std::fmt;

/// An error with its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Kind of error.
    pub kind: FaultKind,
    /// Position in bytes, relative to the start of the reader.
    pub offset: usize,
}

/// Kind of error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// The data ends early.
    Truncated,
    /// A length has a bad encoding, or is too large for any data.
    Length,
    /// An encoded string has an unknown encoding.
    StringEncoding,
    /// A compressed string does not decompress to its length.
    Compression,
    /// A value has an unknown or unsupported type.
    ValueType(u8),
    /// A listpack is damaged, or has the wrong structure for its type.
    Listpack,
    /// A ziplist is damaged.
    Ziplist,
    /// A zipmap is damaged.
    Zipmap,
    /// A hash refers to an unknown template, or does not fit it.
    Template,
    /// An intset is damaged.
    Intset,
    /// A list node has an unknown kind.
    ListNode,
    /// A score is not a number.
    Score,
    /// A field or member occurs twice.
    Duplicate,
    /// A collection is empty.
    Empty,
    /// A stream's nodes are out of order or contradict its counters.
    Stream,
    /// A consumer group contradicts itself.
    Group,
    /// A consumer occurs twice.
    Consumer,
    /// Two consumers own the same pending entry.
    SharedEntry,
    /// An array has an impossible index, or an unknown kind of element.
    Array,
    /// A module's data is damaged.
    Module,
    /// A value has the type of a module, or a form of it, that is not supported. Contains its id.
    ModuleType(u64),
    /// A payload is too short, or has a wrong checksum.
    Payload,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}", self.kind, self.offset)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FaultKind::Truncated => "the data ends early",
            FaultKind::Length => "impossible length",
            FaultKind::StringEncoding => "unknown string encoding",
            FaultKind::Compression => "broken compressed string",
            FaultKind::ValueType(23) => {
                "Valkey's path hashes (value type 23), which this server does not support"
            }
            FaultKind::ValueType(33) => {
                "compressed bitmaps (value type 33), which this server does not support"
            }
            FaultKind::ValueType(34 | 35) => {
                "sets whose members expire (value types 34, 35), which this server does not support"
            }
            FaultKind::ValueType(code) => return write!(f, "unknown value type {code}"),
            FaultKind::Listpack => "listpack integrity check failed",
            FaultKind::Ziplist => "ziplist integrity check failed",
            FaultKind::Zipmap => "Zipmap integrity check failed",
            FaultKind::Template => "a hash does not fit its template",
            FaultKind::Intset => "intset integrity check failed",
            FaultKind::ListNode => "unknown kind of list node",
            FaultKind::Score => "score is not a number",
            FaultKind::Duplicate => "duplicate element",
            FaultKind::Empty => "empty collection",
            FaultKind::Stream => "inconsistent stream",
            FaultKind::Group => "inconsistent consumer group",
            FaultKind::Consumer => "Duplicate stream consumer detected",
            FaultKind::SharedEntry => "Stream consumer PEL entry already has a consumer assigned",
            FaultKind::Array => "broken array",
            FaultKind::Module => "broken module data",
            FaultKind::ModuleType(id) => {
                let name = super::values::module::name(*id);
                return write!(
                    f,
                    "a form of the module type '{name}' that this server does not support"
                );
            }
            FaultKind::Payload => "wrong version or checksum",
        })
    }
}

impl std::error::Error for Fault {}
