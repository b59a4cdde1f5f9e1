//! The fields of a schema.

use data::nearest::Scalar;

use crate::error::{Result, unsupported};

pub(crate) const MAX_DIMENSIONS: usize = 32_768;
pub(crate) const MAX_DEGREE: usize = 4096;
/// Redis's default, which libraries also send. It would miss many neighbours, so it stands for a width that suits the graph.
pub(crate) const DEFAULT_EF_RUNTIME: usize = 10;
pub(crate) const DEFAULT_EPSILON: f64 = 0.01;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Field {
    /// Its name in queries.
    pub name: Vec<u8>,
    /// A field of a hash, or a JSON path.
    pub path: Vec<u8>,
    pub kind: Kind,
    /// Bits of [`Flag`].
    pub flags: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Text {
        weight: f64,
    },
    Tag {
        separator: Option<u8>,
        keeps_case: bool,
    },
    Numeric,
    Geo,
    Vector(Shape),
    /// Only in definitions of other servers. Queries on it fail.
    GeoShape {
        is_flat: bool,
    },
}

/// An option of a field. The values are its bit in RDB files.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Flag {
    Sortable = 1,
    NoStem = 2,
    NoIndex = 4,
    Phonetic = 8,
    Unnormalized = 0x20,
    SuffixTrie = 0x40,
    IndexEmpty = 0x100,
    IndexMissing = 0x200,
}

/// The flags without a value, in the order of FT.INFO.
pub(crate) const FLAGS: [(&str, Flag); 7] = [
    ("SORTABLE", Flag::Sortable),
    ("UNF", Flag::Unnormalized),
    ("NOSTEM", Flag::NoStem),
    ("NOINDEX", Flag::NoIndex),
    ("WITHSUFFIXTRIE", Flag::SuffixTrie),
    ("INDEXEMPTY", Flag::IndexEmpty),
    ("INDEXMISSING", Flag::IndexMissing),
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Algorithm {
    Flat,
    Hnsw,
    /// Served by the same graph as HNSW, without compression.
    Vamana,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Metric {
    Euclidean,
    InnerProduct,
    Cosine,
}

pub(crate) const ALGORITHMS: [(&str, Algorithm); 3] = [
    ("FLAT", Algorithm::Flat),
    ("HNSW", Algorithm::Hnsw),
    ("SVS-VAMANA", Algorithm::Vamana),
];
/// In the order of their numbers in RDB files.
pub(crate) const METRICS: [(&str, Metric); 3] = [
    ("L2", Metric::Euclidean),
    ("IP", Metric::InnerProduct),
    ("COSINE", Metric::Cosine),
];
/// In the order of their numbers in RDB files.
pub(crate) const SCALARS: [(&str, Scalar); 6] = [
    ("FLOAT32", Scalar::Float32),
    ("FLOAT64", Scalar::Float64),
    ("BFLOAT16", Scalar::BFloat16),
    ("FLOAT16", Scalar::Float16),
    ("INT8", Scalar::Int8),
    ("UINT8", Scalar::UInt8),
];

/// The parameters of a vector field.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shape {
    pub algorithm: Algorithm,
    pub scalar: Scalar,
    pub dimensions: usize,
    pub metric: Metric,
    /// M.
    pub degree: usize,
    pub ef_construction: usize,
    pub ef_runtime: usize,
    /// The EPSILON of a query that names none.
    pub epsilon: f64,
}

impl Shape {
    pub(crate) fn new(algorithm: Algorithm) -> Shape {
        Shape {
            algorithm,
            scalar: Scalar::Float32,
            dimensions: 0,
            metric: Metric::Euclidean,
            degree: 16,
            ef_construction: 200,
            ef_runtime: DEFAULT_EF_RUNTIME,
            epsilon: DEFAULT_EPSILON,
        }
    }

    /// As in Redis, 0 stands for the default.
    pub(super) fn set_epsilon(&mut self, epsilon: f64) {
        if epsilon > 0.0 {
            // A snapshot holds only finite numbers.
            self.epsilon = epsilon.min(f64::MAX);
        }
    }

    /// Size of a vector in bytes.
    pub(crate) fn size(&self) -> usize {
        self.dimensions * self.scalar.size()
    }
}

impl Field {
    pub(crate) fn has(&self, flag: Flag) -> bool {
        self.flags & flag as u64 != 0
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self.kind, Kind::Text { .. })
    }

    pub(crate) fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Text { .. } => "TEXT",
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Geo => "GEO",
            Kind::Vector(_) => "VECTOR",
            Kind::GeoShape { .. } => "GEOSHAPE",
        }
    }

    /// True if sorting and grouping see its text in lower case.
    pub(crate) fn sorts_folded(&self) -> bool {
        self.has(Flag::Sortable) && !self.has(Flag::Unnormalized)
    }

    pub(crate) fn check_support(&self) -> Result {
        match self.kind {
            Kind::GeoShape { .. } => Err(unsupported("GEOSHAPE")),
            _ => Ok(()),
        }
    }
}
