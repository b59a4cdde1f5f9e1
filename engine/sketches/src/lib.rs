//! Sketches.

/// To come.
#[derive(Clone, Debug, Default)]
pub struct Cuckoo;

/// To come.
#[derive(Clone, Debug, Default)]
pub struct CountMin;

/// To come.
#[derive(Clone, Debug, Default)]
pub struct TopK;

/// To come.
#[derive(Clone, Debug, Default)]
pub struct TDigest;
