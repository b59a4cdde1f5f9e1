//! Fixed short codes: a text whose characters all belong to an alphabet of sixteen takes four bits for each character.
//!
//! That covers hex digests, UUIDs, decimals, times and network addresses. A code holds characters and no number, so each text comes
//! back byte for byte: `007`, `-0`, `1.50`. A [`Code`] names the alphabet and the length, so the coded bytes need no header.

/// Greatest length in bytes of a text that has a code.
pub(super) const MAX_TEXT_BYTES: usize = 64;

/// Positions of the dashes in a UUID.
const UUID_DASHES: [usize; 4] = [8, 13, 18, 23];
const UUID_BYTES: usize = 36;
const UUID_DIGITS: usize = UUID_BYTES - UUID_DASHES.len();

/// Sixteen characters, and the lengths of texts for which they have codes.
struct Alphabet {
    characters: &'static [u8; 16],
    shortest: usize,
    longest: usize,
    /// Difference between two lengths.
    step: usize,
}

/// A text gets the first alphabet that suits it. The first two also spell UUIDs.
const ALPHABETS: [Alphabet; 4] = [
    Alphabet::new(b"0123456789abcdef", 8, MAX_TEXT_BYTES, 2),
    Alphabet::new(b"0123456789ABCDEF", 8, MAX_TEXT_BYTES, 2),
    // Decimals, telephone numbers, IPv4 addresses and times in ISO form.
    Alphabet::new(b"0123456789.-:+TZ", 4, 35, 1),
    // Times as SQL prints them, dates, coordinates and networks.
    Alphabet::new(b"0123456789.-: ,/", 4, 35, 1),
];
const UUID_ALPHABETS: usize = 2;

impl Alphabet {
    const fn new(
        characters: &'static [u8; 16],
        shortest: usize,
        longest: usize,
        step: usize,
    ) -> Alphabet {
        Alphabet {
            characters,
            shortest,
            longest,
            step,
        }
    }
}

/// Number of codes.
pub(super) const CODES: usize = 124;
/// Stands in [`Tables::by_length`] for a length without a code.
const NO_CODE: u8 = u8::MAX;

/// All that follows from [`ALPHABETS`].
struct Tables {
    /// The alphabet and the length of the text, for each code.
    by_code: [(u8, u8); CODES],
    by_length: [[u8; ALPHABETS.len()]; MAX_TEXT_BYTES + 1],
    /// For each byte, a bit for each alphabet that has it.
    alphabets_with: [u8; 256],
    /// For each alphabet, the four bits of its characters.
    bits: [[u8; 256]; ALPHABETS.len()],
    /// For each alphabet, the two characters of each coded byte.
    pairs: [[[u8; 2]; 256]; ALPHABETS.len()],
}

static TABLES: Tables = {
    let mut tables = Tables {
        by_code: [(0, 0); CODES],
        by_length: [[NO_CODE; ALPHABETS.len()]; MAX_TEXT_BYTES + 1],
        alphabets_with: [0; 256],
        bits: [[0; 256]; ALPHABETS.len()],
        pairs: [[[0; 2]; 256]; ALPHABETS.len()],
    };
    // The first codes are those of UUIDs.
    let mut code = UUID_ALPHABETS;
    let mut number = 0;
    while number < ALPHABETS.len() {
        let alphabet = &ALPHABETS[number];
        if number < UUID_ALPHABETS {
            tables.by_code[number] = (number as u8, UUID_BYTES as u8);
        }
        let mut length = alphabet.shortest;
        while length <= alphabet.longest {
            tables.by_code[code] = (number as u8, length as u8);
            tables.by_length[length][number] = code as u8;
            code += 1;
            length += alphabet.step;
        }
        let mut byte = 0;
        while byte < 256 {
            let low = alphabet.characters[byte % 16];
            tables.pairs[number][byte] = [alphabet.characters[byte / 16], low];
            tables.bits[number][low as usize] = (byte % 16) as u8;
            tables.alphabets_with[low as usize] |= 1 << number;
            byte += 1;
        }
        number += 1;
    }
    assert!(code == CODES);
    tables
};

/// An alphabet and a length. Invariant: the number is below `CODES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code(pub(super) u8);

impl Code {
    /// Writes the coded bytes of `text` to the start of `out`, if the text has a code.
    #[inline]
    pub(super) fn encode(text: &[u8], out: &mut [u8; MAX_TEXT_BYTES / 2]) -> Option<Code> {
        // Four characters rule out nearly all other texts.
        let &[first, second, .., next_to_last, last] = text else {
            return None;
        };
        if text.len() > MAX_TEXT_BYTES || alphabets_with(&[first, second, next_to_last, last]) == 0
        {
            return None;
        }
        Code::encode_likely(text, out)
    }

    #[inline(never)]
    fn encode_likely(text: &[u8], out: &mut [u8; MAX_TEXT_BYTES / 2]) -> Option<Code> {
        if let Some(digits) = uuid_digits(text) {
            let number = alphabets_with(&digits).trailing_zeros() as usize;
            return (number < UUID_ALPHABETS).then(|| {
                pack(&digits, number, out);
                Code(number as u8)
            });
        }
        let alphabets = alphabets_with(text);
        let codes = &TABLES.by_length[text.len()];
        let suits = |number: &usize| alphabets & 1 << number != 0 && codes[*number] != NO_CODE;
        let number = (0..ALPHABETS.len()).find(suits)?;
        pack(text, number, out);
        Some(Code(codes[number]))
    }

    /// Returns the text of `coded`, which is written to `out`.
    pub(super) fn decode<'o>(self, coded: &[u8], out: &'o mut [u8; MAX_TEXT_BYTES]) -> &'o [u8] {
        let pairs = &TABLES.pairs[usize::from(TABLES.by_code[usize::from(self.0)].0)];
        if self.is_uuid() {
            const PAIRS_AT: [usize; UUID_DIGITS / 2] =
                [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
            out[..UUID_BYTES].fill(b'-');
            for (at, byte) in PAIRS_AT.into_iter().zip(&coded[..PAIRS_AT.len()]) {
                out[at..at + 2].copy_from_slice(&pairs[usize::from(*byte)]);
            }
        } else {
            for (pair, byte) in out.as_chunks_mut().0.iter_mut().zip(coded) {
                *pair = pairs[usize::from(*byte)];
            }
        }
        &out[..self.text_len()]
    }

    /// Length of the text in bytes.
    #[inline]
    pub(super) const fn text_len(self) -> usize {
        TABLES.by_code[self.0 as usize].1 as usize
    }

    /// Number of coded bytes.
    #[inline]
    pub(super) const fn coded_len(self) -> usize {
        if self.is_uuid() {
            UUID_DIGITS / 2
        } else {
            self.text_len().div_ceil(2)
        }
    }

    /// True if texts with this code are in the same order as their coded bytes. Only hex digits ascend in their alphabets.
    #[inline]
    pub(crate) const fn keeps_order(self) -> bool {
        (TABLES.by_code[self.0 as usize].0 as usize) < UUID_ALPHABETS
    }

    #[inline]
    const fn is_uuid(self) -> bool {
        (self.0 as usize) < UUID_ALPHABETS
    }
}

/// Returns a bit for each alphabet that has all characters of `text`.
#[inline(always)]
fn alphabets_with(text: &[u8]) -> u8 {
    text.iter().fold(u8::MAX, |common, byte| {
        common & TABLES.alphabets_with[usize::from(*byte)]
    })
}

/// Returns the characters between the dashes, if `text` has the length and the dashes of a UUID.
#[inline]
fn uuid_digits(text: &[u8]) -> Option<[u8; UUID_DIGITS]> {
    let text: &[u8; UUID_BYTES] = text.try_into().ok()?;
    if UUID_DASHES.iter().any(|at| text[*at] != b'-') {
        return None;
    }
    let mut digits = [0; UUID_DIGITS];
    digits[..8].copy_from_slice(&text[..8]);
    digits[8..12].copy_from_slice(&text[9..13]);
    digits[12..16].copy_from_slice(&text[14..18]);
    digits[16..20].copy_from_slice(&text[19..23]);
    digits[20..].copy_from_slice(&text[24..]);
    Some(digits)
}

/// Packs the characters of the alphabet with this number, two into a byte. The bits after an odd one are zero.
#[inline]
fn pack(text: &[u8], alphabet: usize, out: &mut [u8; MAX_TEXT_BYTES / 2]) {
    let bits = |character: u8| TABLES.bits[alphabet][usize::from(character)];
    let (pairs, odd) = text.as_chunks();
    for (byte, [high, low]) in out.iter_mut().zip(pairs) {
        *byte = bits(*high) << 4 | bits(*low);
    }
    if let [last] = odd {
        out[pairs.len()] = bits(*last) << 4;
    }
}
