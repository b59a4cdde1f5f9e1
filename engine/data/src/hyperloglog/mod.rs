//! HyperLogLog sketches: estimates of the number of distinct elements, with an error of about 0.8 %, in at most 12 KiB.
//! A sketch is a string with exactly the bytes of Redis, so GET, SET, DUMP and snapshot files can transfer it between
//! both.
//!
//! ```text
//!   0        4         5        8                 16
//!   | "HYLL" | encoding | unused | cardinality, LE | registers ..
//!              0 dense              its top bit is set while it is out of date
//!              1 sparse
//! ```
//!
//! Each of the 16384 registers stores the highest rank of the hashes that belong to it (`register_rank.rs`). Dense registers
//! take 6 bits each (`dense.rs`). Sparse ones are run-length encoded (`sparse.rs`), which is shorter while few are set.
//!
//! Invariant: the bytes come from clients and can have any value. Every function validates them, and none panics.

mod dense;
mod estimate;
mod register_rank;
mod registers;
mod self_test;
mod sparse;

pub use register_rank::RegisterRank;
pub use registers::Registers;
pub use self_test::self_test;
pub use sparse::Op as SparseOp;

use estimate::Histogram;

/// Number of registers in a sketch.
pub const REGISTERS: usize = 1 << 14;

const HEADER: usize = 16;
const MAGIC: &[u8; 4] = b"HYLL";
const ENCODING: usize = 4;
const CARDINALITY: usize = 8;
/// Offset of the byte, and the bit in it, that mark the cached cardinality as out of date.
const STALE: (usize, u8) = (15, 0x80);

/// Encoding of the registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Dense: 6 bits per register.
    Dense,
    /// Sparse: runs of equal registers.
    Sparse,
}

/// Reason why a string is not a valid sketch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The header or the length is wrong.
    NotASketch,
    /// The runs of a sparse sketch do not cover exactly all registers.
    Corrupted,
}

/// Creates an empty sketch.
pub fn empty() -> Vec<u8> {
    let mut bytes = vec![0; HEADER];
    bytes[..4].copy_from_slice(MAGIC);
    bytes[ENCODING] = 1;
    sparse::push_zeros(&mut bytes, REGISTERS);
    bytes
}

/// Checks header and length, and returns the encoding. The only possible error is [`Problem::NotASketch`].
pub fn encoding(bytes: &[u8]) -> Result<Encoding, Problem> {
    if bytes.len() < HEADER || !bytes.starts_with(MAGIC) {
        return Err(Problem::NotASketch);
    }
    match bytes[ENCODING] {
        0 if bytes.len() == HEADER + dense::SIZE => Ok(Encoding::Dense),
        1 => Ok(Encoding::Sparse),
        _ => Err(Problem::NotASketch),
    }
}

/// Number of the first `elements` that are quickly seen to change no register. In a dense sketch that is true of most elements.
pub fn count_without_effect<'e>(
    bytes: &[u8],
    elements: impl Iterator<Item = &'e [u8]>,
) -> Result<usize, Problem> {
    let is_dense = encoding(bytes)? == Encoding::Dense;
    let has_no_effect =
        |element: &&[u8]| is_dense && dense::reaches(&bytes[HEADER..], RegisterRank::of(element));
    Ok(elements.take_while(has_no_effect).count())
}

/// Adds an element. Returns true if a register changed; the caller must then invalidate the cached cardinality. A
/// sparse sketch becomes dense if it would exceed `sparse_max` bytes, or if a rank is too high for the sparse encoding.
pub fn add(bytes: &mut Vec<u8>, element: &[u8], sparse_max: usize) -> Result<bool, Problem> {
    let register = RegisterRank::of(element);
    match encoding(bytes)? {
        Encoding::Dense => Ok(dense::raise(&mut bytes[HEADER..], register)),
        Encoding::Sparse => {
            sparse::raise(bytes, register, sparse_max, &mut sparse::Hint::default())
        }
    }
}

/// Raises the registers of a sketch to those in `registers` that are higher. Does so one register at a time, as Redis
/// does, because the order determines the encoding and the bytes of the result.
pub fn raise_all(
    bytes: &mut Vec<u8>,
    registers: &Registers,
    sparse_max: usize,
) -> Result<(), Problem> {
    let mut hint = sparse::Hint::default();
    let mut next = 0;
    while encoding(bytes)? == Encoding::Sparse {
        let Some(register) = registers.next_set(next) else {
            return Ok(());
        };
        sparse::raise(bytes, register, sparse_max, &mut hint)?;
        next = register.index + 1;
    }
    let mut all = registers.clone();
    dense::merge_into(&bytes[HEADER..], &mut all);
    dense::pack(&all, &mut bytes[HEADER..]);
    Ok(())
}

/// Converts a sparse sketch to a dense one and keeps its cached cardinality. Returns true if it was sparse.
pub fn make_dense(bytes: &mut Vec<u8>) -> Result<bool, Problem> {
    if encoding(bytes)? == Encoding::Dense {
        return Ok(false);
    }
    let mut registers = Registers::default();
    registers.merge(bytes)?;
    bytes.resize(HEADER + dense::SIZE, 0);
    bytes[ENCODING] = 0;
    dense::pack(&registers, &mut bytes[HEADER..]);
    Ok(true)
}

/// Estimates the number of distinct elements from the registers.
pub fn estimate(bytes: &[u8]) -> Result<u64, Problem> {
    match encoding(bytes)? {
        Encoding::Dense => {
            let mut registers = Registers::default();
            dense::merge_into(&bytes[HEADER..], &mut registers);
            Ok(registers.estimate())
        }
        Encoding::Sparse => {
            let mut histogram = Histogram::default();
            for run in sparse::checked_runs(&bytes[HEADER..]) {
                let run = run?;
                histogram.add(run.value, run.len);
            }
            Ok(histogram.estimate())
        }
    }
}

/// Returns the cached cardinality, unless a register has changed since. Invariant: [`encoding`] accepts `bytes`.
pub fn remembered(bytes: &[u8]) -> Option<u64> {
    debug_assert!(
        encoding(bytes).is_ok(),
        "the caller has validated the sketch"
    );
    let is_stale = bytes[STALE.0] & STALE.1 != 0;
    let cardinality: [u8; 8] = bytes[CARDINALITY..HEADER].try_into().ok()?;
    (!is_stale).then(|| u64::from_le_bytes(cardinality))
}

/// Stores the cached cardinality. Invariant: [`encoding`] accepts `bytes`.
pub fn remember(bytes: &mut [u8], cardinality: u64) {
    debug_assert!(
        encoding(bytes).is_ok(),
        "the caller has validated the sketch"
    );
    bytes[CARDINALITY..HEADER].copy_from_slice(&cardinality.to_le_bytes());
}

/// Marks the cached cardinality as out of date. Invariant: [`encoding`] accepts `bytes`.
pub fn forget(bytes: &mut [u8]) {
    debug_assert!(
        encoding(bytes).is_ok(),
        "the caller has validated the sketch"
    );
    bytes[STALE.0] |= STALE.1;
}

/// Iterates over the operations of a sparse sketch. There are none for a dense or invalid one.
pub fn sparse_ops(bytes: &[u8]) -> impl Iterator<Item = SparseOp> + '_ {
    let ops = match encoding(bytes) {
        Ok(Encoding::Sparse) => &bytes[HEADER..],
        _ => &[],
    };
    sparse::ops(ops)
}

#[cfg(test)]
mod tests;
