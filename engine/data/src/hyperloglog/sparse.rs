//! Sparse encoding of HyperLogLog registers: a sequence of runs:
//!
//! ```text
//!   00llllll              zeros    l + 1 registers (1 to 64) are 0
//!   01hhhhhh llllllll     zeros    h * 256 + l + 1 registers (1 to 16384) are 0
//!   1vvvvvll              value    l + 1 registers (1 to 4) are v + 1 (1 to 32)
//! ```
//!
//! Invariant: the runs cover all registers exactly. Runs are split and merged in the same way as in Redis, so that the
//! bytes are identical.

use super::{HEADER, Problem, REGISTERS, RegisterRank, dense, make_dense};

const SHORT_ZEROS_MAX: usize = 64;
const VALUE_RUN_MAX: usize = 4;
const VALUE_MAX: u8 = 32;
/// Number of operations, starting before the changed one, that are checked for equal neighbours.
const JOIN_WINDOW: usize = 5;

/// Operation of the sparse encoding: a run of equal registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// Run of registers that are 0, encoded in one byte.
    Zeros(usize),
    /// Run of registers that are 0, encoded in two bytes.
    ManyZeros(usize),
    /// Run of equal registers that are not 0.
    Value {
        /// Rank of the registers.
        rank: u8,
        /// Number of registers.
        len: usize,
    },
}

impl Op {
    /// Decodes the operation at the start of `bytes`. Returns None if `bytes` is empty or the second byte of the
    /// operation is missing.
    #[inline]
    fn read(bytes: &[u8]) -> Option<Op> {
        let byte = *bytes.first()?;
        let low = usize::from(byte & 63);
        Some(match byte >> 6 {
            0 => Op::Zeros(low + 1),
            1 => Op::ManyZeros((low << 8 | usize::from(*bytes.get(1)?)) + 1),
            _ => Op::Value {
                rank: (byte >> 2 & 31) + 1,
                len: usize::from(byte & 3) + 1,
            },
        })
    }

    fn size(self) -> usize {
        match self {
            Op::ManyZeros(_) => 2,
            _ => 1,
        }
    }

    fn len(self) -> usize {
        match self {
            Op::Zeros(len) | Op::ManyZeros(len) | Op::Value { len, .. } => len,
        }
    }
}

/// Run of equal registers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub value: u8,
    pub len: usize,
}

/// Appends a run of zeros in the shorter encoding that can represent it.
pub(super) fn push_zeros(bytes: &mut Vec<u8>, len: usize) {
    let mut piece = Piece::default();
    piece.zeros(len);
    bytes.extend_from_slice(piece.bytes());
}

/// Iterates over the operations until one is incomplete.
pub(super) fn ops(mut bytes: &[u8]) -> impl Iterator<Item = Op> {
    std::iter::from_fn(move || {
        let op = Op::read(bytes)?;
        bytes = &bytes[op.size()..];
        Some(op)
    })
}

/// Iterates over all runs. If they cover more or fewer registers than there are, returns an error last.
pub(super) fn checked_runs(mut bytes: &[u8]) -> impl Iterator<Item = Result<Run, Problem>> {
    let mut left = Some(REGISTERS);
    std::iter::from_fn(move || {
        let before = left.take()?;
        let Some(op) = Op::read(bytes) else {
            let is_whole = bytes.is_empty() && before == 0;
            return (!is_whole).then_some(Err(Problem::Corrupted));
        };
        bytes = &bytes[op.size()..];
        left = before.checked_sub(op.len());
        let value = match op {
            Op::Value { rank, .. } => rank,
            _ => 0,
        };
        let run = Run {
            value,
            len: op.len(),
        };
        Some(left.map(|_| run).ok_or(Problem::Corrupted))
    })
}

/// Position from which the search for the next register can start, if registers are raised in ascending order. It is an
/// operation before the register that was raised last.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Hint(Option<Position>);

/// Position of an operation: the offset of its first byte and the index of its first register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    at: usize,
    first: usize,
}

impl Position {
    #[inline]
    fn behind(self, bytes: usize, registers: usize) -> Position {
        Position {
            at: self.at + bytes,
            first: self.first + registers,
        }
    }
}

const START: Position = Position {
    at: HEADER,
    first: 0,
};

/// Raises a register to the given rank. Returns true if it was lower. Converts the sketch to the dense encoding if
/// necessary. Invariant: calls with the same `hint` have ascending registers. Returns an error if the runs end before
/// the register.
pub(super) fn raise(
    bytes: &mut Vec<u8>,
    register: RegisterRank,
    sparse_max: usize,
    hint: &mut Hint,
) -> Result<bool, Problem> {
    if register.rank > VALUE_MAX {
        return raise_dense(bytes, register);
    }
    let (mut before, mut found) = find(bytes, register.index, hint.0.unwrap_or(START))?;
    if before.is_none() && hint.0.is_some() {
        (before, found) = find(bytes, register.index, START)?;
    }
    hint.0 = before;
    let op = Op::read(&bytes[found.at..]).ok_or(Problem::Corrupted)?;
    if matches!(op, Op::Value { rank, .. } if rank >= register.rank) {
        return Ok(false);
    }
    let piece = split(op, register, found.first);
    let (old, new) = (op.size(), piece.bytes().len());
    if new > old && bytes.len() + (new - old) > sparse_max {
        return raise_dense(bytes, register);
    }
    if new == old {
        bytes[found.at..found.at + old].copy_from_slice(piece.bytes());
    } else {
        bytes.splice(found.at..found.at + old, piece.bytes().iter().copied());
    }
    join(bytes, before.map_or(HEADER, |before| before.at));
    Ok(true)
}

fn raise_dense(bytes: &mut Vec<u8>, register: RegisterRank) -> Result<bool, Problem> {
    make_dense(bytes)?;
    Ok(dense::raise(&mut bytes[HEADER..], register))
}

/// Returns the operation that covers the register `index`, and the operation before it. Searches from `start` on.
fn find(
    bytes: &[u8],
    index: usize,
    start: Position,
) -> Result<(Option<Position>, Position), Problem> {
    // The operation before the wanted one may be among the last that were skipped.
    let (mut here, mut ahead) = (start, start);
    while let Some(next) = skip_eight(bytes, ahead).filter(|next| next.first <= index) {
        (here, ahead) = (ahead, next);
    }
    let mut before = None;
    loop {
        let op = bytes.get(here.at..).and_then(Op::read);
        let op = op.ok_or(Problem::Corrupted)?;
        if index < here.first + op.len() {
            return Ok((before, here));
        }
        before = Some(here);
        here = here.behind(op.size(), op.len());
    }
}

/// Returns the position behind the operations that lie within the next eight bytes. It takes no branch for their kinds, which no
/// processor could predict.
#[inline]
fn skip_eight(bytes: &[u8], from: Position) -> Option<Position> {
    const ONES: u64 = 0x0101_0101_0101_0101;
    /// A product with this number has the low bits of all bytes in its highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let sum_of_bytes = |word: u64| {
        let pairs = (word & 0x00ff_00ff_00ff_00ff) + (word >> 8 & 0x00ff_00ff_00ff_00ff);
        (pairs.wrapping_mul(0x0001_0001_0001_0001) >> 48) as usize
    };
    let eight = u64::from_le_bytes(*bytes.get(from.at..)?.first_chunk()?);
    // These words have the low bit of each byte set that is of their kind.
    let resemble_wide = eight >> 6 & !(eight >> 7) & ONES;
    let wide = WIDE_STARTS[(resemble_wide.wrapping_mul(GATHER) >> 56) as usize];
    let cut_off = wide & 1 << 56;
    let (wide, low_halves) = (wide ^ cut_off, wide << 8);
    let narrow = ONES ^ (wide | low_halves | cut_off);
    let values = eight >> 7 & narrow;
    // A length is stored minus one. It takes six bits for zeros, and two for values.
    let low_lens = eight & (((narrow * 0x3f) ^ (values * 0x3c)) | (low_halves * 0xff));
    let registers = sum_of_bytes(low_lens) + (sum_of_bytes(eight & (wide * 0x3f)) << 8);
    let ops = ((narrow | wide).wrapping_mul(ONES) >> 56) as usize;
    Some(from.behind(8 - (cut_off >> 56) as usize, registers + ops))
}

/// For each set of eight bytes that resemble the start of a wide operation, the low bits of the bytes that are such a start. The
/// second byte of a wide operation can have any value.
static WIDE_STARTS: [u64; 256] = {
    let mut table = [0; 256];
    let mut set = 0;
    while set < 256 {
        let mut byte = 0;
        while byte < 8 {
            if set >> byte & 1 == 1 {
                table[set] |= 1 << (8 * byte);
                byte += 1;
            }
            byte += 1;
        }
        set += 1;
    }
    table
};

/// Returns the operations that replace `op` when one of its registers is raised. `first` is the first register of `op`.
fn split(op: Op, register: RegisterRank, first: usize) -> Piece {
    let (below, above) = (
        register.index - first,
        first + op.len() - 1 - register.index,
    );
    let mut piece = Piece::default();
    let rest = |piece: &mut Piece, len: usize| match op {
        _ if len == 0 => {}
        Op::Value { rank, .. } => piece.value(rank, len),
        _ => piece.zeros(len),
    };
    rest(&mut piece, below);
    piece.value(register.rank, 1);
    rest(&mut piece, above);
    piece
}

/// Merges adjacent runs of the same rank near the operation at offset `at`.
fn join(bytes: &mut Vec<u8>, mut at: usize) {
    for _ in 0..JOIN_WINDOW {
        match (
            bytes.get(at..).and_then(Op::read),
            bytes.get(at + 1..).and_then(Op::read),
        ) {
            (None, _) => return,
            (
                Some(Op::Value { rank, len }),
                Some(Op::Value {
                    rank: same,
                    len: more,
                }),
            ) if rank == same && len + more <= VALUE_RUN_MAX => {
                let mut piece = Piece::default();
                piece.value(rank, len + more);
                bytes[at + 1] = piece.bytes()[0];
                bytes.remove(at);
            }
            (Some(op), _) => at += op.size(),
        }
    }
}

/// Buffer for up to five bytes of encoded operations.
#[derive(Default)]
struct Piece {
    bytes: [u8; 5],
    len: usize,
}

impl Piece {
    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    fn push(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    fn zeros(&mut self, len: usize) {
        let coded = len - 1;
        if len > SHORT_ZEROS_MAX {
            self.push(1 << 6 | (coded >> 8) as u8);
        }
        self.push(coded as u8);
    }

    fn value(&mut self, rank: u8, len: usize) {
        self.push(1 << 7 | (rank - 1) << 2 | (len - 1) as u8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_skip_passes_the_operations_that_eight_bytes_hold(eight in prop::array::uniform8(prop_oneof![any::<u8>(), 64..128_u8])) {
            let start = Position { at: 0, first: 0 };
            let end = ops(&eight).fold(start, |end, op| end.behind(op.size(), op.len()));
            prop_assert_eq!(skip_eight(&eight, start), Some(end));
        }
    }
}
