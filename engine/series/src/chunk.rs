//! Chunks: runs of samples with ascending times, in the bits of RedisTimeSeries. So saving one is copying it.
//!
//! ```text
//! plain       (time u64 | value f64) .., little-endian
//! compressed  the first sample is in the head. For each further one, lowest bit first:
//!   time      n ones, a zero unless n is 6 | change of the step, signed, in 0, 5, 8, 11, 15, 32 or 64 bits
//!   value     xor the last value:  0                                              they are equal
//!                                  1 0 | bits of the last window
//!                                  1 1 | leading zeros 5 | length - 1 6 | bits    a new window
//! ```

use crate::settings::Policy;
use crate::{MAX_TIME, Sample, Span};

const STEP_WIDTHS: [u32; 7] = [0, 5, 8, 11, 15, 32, 64];
/// Bits that describe a new window.
const WINDOW_BITS: u32 = 11;
/// Bytes of a sample in a plain chunk.
pub const PLAIN_BYTES: usize = 16;
/// Bytes with which a chunk begins to grow.
const FIRST_ROOM: usize = 64;

/// The form of a series' chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Differences between samples.
    Compressed,
    /// Whole samples.
    Plain,
}

/// What is known about a chunk without its data, and the state with which its next sample is encoded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Head {
    /// The oldest sample.
    pub first: Sample,
    /// The newest sample.
    pub last: Sample,
    /// Time between the last two samples.
    pub step: u64,
    /// Number of samples, at least one.
    pub count: u32,
    /// Number of used bits.
    pub bits: u32,
    /// Bits above the last window.
    pub leading: u8,
    /// Bits below the last window.
    pub trailing: u8,
    /// The form of the data.
    pub form: Form,
}

/// The lowest `width` bits of a number.
#[derive(Clone, Copy)]
struct Field {
    bits: u64,
    width: u32,
}

impl Field {
    fn new(bits: u64, width: u32) -> Field {
        Field {
            bits: lowest(bits, width),
            width,
        }
    }
}

fn lowest(bits: u64, width: u32) -> u64 {
    bits & u64::MAX.checked_shr(64 - width).unwrap_or(0)
}

fn sign_extended(bits: u64, width: u32) -> u64 {
    if width == 0 {
        0
    } else {
        (((bits << (64 - width)) as i64) >> (64 - width)) as u64
    }
}

/// The 64 bits from the position `at` on. Those beyond the data are zero.
#[inline(always)]
fn peek(data: &[u8], at: usize) -> u64 {
    let rest = data.get(at / 8..).unwrap_or_default();
    let bytes = rest.first_chunk().copied().unwrap_or_else(|| padded(rest));
    (u128::from_le_bytes(bytes) >> (at % 8)) as u64
}

#[cold]
fn padded(rest: &[u8]) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..rest.len()].copy_from_slice(rest);
    bytes
}

impl Head {
    /// The state before any data.
    pub fn new(first: Sample, form: Form) -> Head {
        Head {
            first,
            last: first,
            step: 0,
            count: 1,
            bits: 0,
            leading: 32,
            trailing: 32,
            form,
        }
    }

    /// The times from its first sample to its last.
    pub fn span(&self) -> Span {
        Span {
            from: self.first.time,
            to: self.last.time,
        }
    }

    /// Size of the used data in bytes, in whole words.
    pub fn used_bytes(&self) -> usize {
        (self.bits as usize).div_ceil(64) * 8
    }

    /// Returns the fields of the next sample, and takes it into the state of the compression.
    fn compress(&mut self, sample: Sample) -> [Field; 4] {
        let step = sample.time - self.last.time;
        let change = step.wrapping_sub(std::mem::replace(&mut self.step, step));
        let ones = STEP_WIDTHS
            .iter()
            .take_while(|width| sign_extended(change, **width) != change)
            .count();
        let prefix = Field::new((1 << ones) - 1, (ones as u32 + 1).min(6));
        let change = Field::new(change, STEP_WIDTHS[ones]);
        let xor = sample.value.to_bits() ^ self.last.value.to_bits();
        if xor == 0 {
            return [prefix, change, Field::new(0, 1), Field::new(0, 0)];
        }
        let leading = xor.leading_zeros().min(31);
        let trailing = xor.trailing_zeros();
        let length = 64 - leading - trailing;
        let window = u32::from(64 - self.leading - self.trailing);
        if leading >= self.leading.into()
            && trailing >= self.trailing.into()
            && window < length + WINDOW_BITS
        {
            return [
                prefix,
                change,
                Field::new(1, 2),
                Field::new(xor >> self.trailing, window),
            ];
        }
        self.leading = leading as u8;
        self.trailing = trailing as u8;
        let control = Field::new(
            (3 | leading << 2 | (length - 1) << 7).into(),
            2 + WINDOW_BITS,
        );
        [prefix, change, control, Field::new(xor >> trailing, length)]
    }

    /// Appends the samples to `out`. Uses only `first`, `count` and `form`, and returns the head that the data really has, or None
    /// for an impossible window.
    pub fn decode(&self, data: &[u8], out: &mut Vec<Sample>) -> Option<Head> {
        let start = out.len();
        out.resize(start + self.count as usize, self.first);
        if self.form == Form::Compressed {
            let mut decoder = Decoder::new(self.first, data);
            for sample in &mut out[start + 1..] {
                *sample = decoder.next_sample()?;
            }
            return Some(decoder.head);
        }
        let mut at = 0;
        for sample in &mut out[start..] {
            *sample = Sample {
                time: peek(data, at),
                value: f64::from_bits(peek(data, at + 64)),
            };
            at += PLAIN_BYTES * 8;
        }
        Some(Head {
            last: *out.last()?,
            count: self.count,
            bits: at.try_into().ok()?,
            ..Head::new(out[start], self.form)
        })
    }

    /// True if both would give all further samples the same bits.
    fn continues_like(&self, other: &Head) -> bool {
        self.last.time == other.last.time
            && self.last.value.to_bits() == other.last.value.to_bits()
            && self.step == other.step
            && self.leading == other.leading
            && self.trailing == other.trailing
    }
}

/// Reads a compressed chunk.
struct Decoder<'a> {
    data: &'a [u8],
    /// The head of the samples so far.
    head: Head,
    /// A bit mask with the width of the last window.
    window: Field,
}

impl<'a> Decoder<'a> {
    fn new(first: Sample, data: &'a [u8]) -> Decoder<'a> {
        Decoder {
            data,
            head: Head::new(first, Form::Compressed),
            window: Field::new(0, 0),
        }
    }

    /// None for an impossible window.
    #[inline(always)]
    fn next_sample(&mut self) -> Option<Sample> {
        let Decoder { data, head, window } = self;
        let mut at = head.bits as usize;
        let mut next = peek(data, at);
        if next & 1 == 0 {
            next >>= 1;
            at += 1;
        } else {
            let ones = next.trailing_ones().min(6) as usize;
            at += (ones + 1).min(6);
            let change = sign_extended(peek(data, at), STEP_WIDTHS[ones]);
            head.step = head.step.wrapping_add(change);
            at += STEP_WIDTHS[ones] as usize;
            next = peek(data, at);
        }
        at += 1;
        let mut value = head.last.value.to_bits();
        if next & 1 == 1 {
            at += 1;
            if next & 2 != 0 {
                let length = ((next >> 7) as u8 & 63) + 1;
                head.leading = (next >> 2) as u8 & 31;
                head.trailing = 64_u8.checked_sub(head.leading + length)?;
                *window = Field::new(u64::MAX, length.into());
                at += WINDOW_BITS as usize;
            }
            value ^= (peek(data, at) & window.bits) << head.trailing;
            at += window.width as usize;
        }
        head.last = Sample {
            time: head.last.time.wrapping_add(head.step),
            value: f64::from_bits(value),
        };
        head.count += 1;
        // This can't overflow: a chunk has a few MiB at most, and a sample beyond its data counts only two bits.
        head.bits = at as u32;
        Some(head.last)
    }
}

/// A chunk in memory. Invariant: its data has whole words, and its unused bits are zero.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// Its head.
    pub head: Head,
    /// Its data, with room for further samples.
    pub data: Box<[u8]>,
}

impl Chunk {
    /// A chunk of one sample.
    pub fn new(first: Sample, form: Form) -> Chunk {
        let mut chunk = Chunk {
            head: Head::new(first, form),
            data: Box::default(),
        };
        if form == Form::Plain {
            chunk.head.count = 0;
            chunk.push(first, PLAIN_BYTES);
        }
        chunk
    }

    /// Checks a chunk from a file, of whose head only `first`, `count` and `form` are used. Leaves its samples in `samples`.
    pub fn checked(claimed: &Head, data: &[u8], samples: &mut Vec<Sample>) -> Option<Chunk> {
        // RedisTimeSeries splits a chunk soon after late samples have made it larger than its limit of 1 MiB.
        const MAX_BYTES: usize = 4 << 20;
        let max_count = match claimed.form {
            Form::Compressed => 1 + data.len() * 4,
            Form::Plain => data.len() / PLAIN_BYTES,
        };
        if data.len() > MAX_BYTES || !(1..=max_count).contains(&(claimed.count as usize)) {
            return None;
        }
        samples.clear();
        let head = claimed.decode(data, samples)?;
        if !samples.is_sorted_by(|one, next| one.time < next.time) || head.last.time > MAX_TIME {
            return None;
        }
        Chunk::prefix(head, data)
    }

    /// Copies as many bits as the head says. None if there are fewer.
    fn prefix(head: Head, data: &[u8]) -> Option<Chunk> {
        let bits = head.bits as usize;
        let used = data.get(..bits.div_ceil(8))?;
        let mut own = vec![0; head.used_bytes()];
        own[..used.len()].copy_from_slice(used);
        if let Some(last) = own.get_mut(bits / 8) {
            *last &= (1 << (bits % 8)) - 1;
        }
        Some(Chunk {
            head,
            data: own.into(),
        })
    }

    /// A copy of a chunk with a late sample, for which only its neighbours are encoded again. None if that is not enough: the chunk
    /// is plain or would exceed `max_bytes`, the sample is not after its first one, or the policy refuses it.
    pub fn spliced(
        head: &Head,
        data: &[u8],
        mut sample: Sample,
        policy: Policy,
        max_bytes: usize,
    ) -> Option<Chunk> {
        let later = head.span().after(head.first.time);
        if head.form == Form::Plain || !later.covers(Span::at(sample.time)) {
            return None;
        }
        let mut old = Decoder::new(head.first, data);
        let mut earlier = old.head;
        while old.next_sample()?.time < sample.time {
            earlier = old.head;
        }
        let mut chunk = Chunk::prefix(earlier, data)?;
        if old.head.last.time == sample.time {
            sample.value = policy.resolve(old.head.last.value, sample.value).ok()?;
        } else {
            chunk.push(sample, max_bytes).then_some(())?;
            sample = old.head.last;
        }
        loop {
            chunk.push(sample, max_bytes).then_some(())?;
            if old.head.count == head.count {
                return Some(chunk);
            }
            if chunk.head.continues_like(&old.head) {
                break;
            }
            sample = old.next_sample()?;
        }
        let whole = Head {
            count: chunk.head.count + (head.count - old.head.count),
            bits: chunk.head.bits + (head.bits - old.head.bits),
            ..*head
        };
        let rest = (old.head.bits..head.bits)
            .step_by(64)
            .map(|at| Field::new(peek(data, at as usize), (head.bits - at).min(64)));
        chunk.extend(whole, rest, max_bytes).then_some(chunk)
    }

    /// Appends a later sample. Returns false, and changes nothing, if the data would exceed `max_bytes`.
    pub fn push(&mut self, sample: Sample, max_bytes: usize) -> bool {
        let mut head = self.head;
        let fields = match head.form {
            Form::Compressed => head.compress(sample),
            Form::Plain => [
                Field::new(sample.time, 64),
                Field::new(sample.value.to_bits(), 64),
                Field::new(0, 0),
                Field::new(0, 0),
            ],
        };
        head.bits += fields.iter().map(|field| field.width).sum::<u32>();
        head.last = sample;
        head.count += 1;
        self.extend(head, fields, max_bytes)
    }

    /// Appends the fields that lead to `head`, unless the data would exceed `max_bytes`.
    #[inline(always)]
    fn extend(
        &mut self,
        head: Head,
        fields: impl IntoIterator<Item = Field>,
        max_bytes: usize,
    ) -> bool {
        if head.used_bytes() > max_bytes {
            return false;
        }
        if head.used_bytes() > self.data.len() {
            self.resize(room_for(head.used_bytes()).min(max_bytes));
        }
        let mut at = self.head.bits as usize;
        let (words, _) = self.data.as_chunks_mut::<8>();
        let mut word = words
            .get(at / 64)
            .map_or(0, |word| u64::from_le_bytes(*word));
        for field in fields {
            let used = (at % 64) as u32;
            word |= field.bits << used;
            if used + field.width >= 64 {
                words[at / 64] = word.to_le_bytes();
                word = field.bits.checked_shr(64 - used).unwrap_or(0);
            }
            at += field.width as usize;
        }
        if let Some(last) = words.get_mut(at / 64) {
            *last = word.to_le_bytes();
        }
        self.head = head;
        true
    }

    /// Sets the size of the data. Invariant: it is at least [`Head::used_bytes`].
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.data.len() {
            let used = self.head.used_bytes();
            let mut data = vec![0; bytes];
            data[..used].copy_from_slice(&self.data[..used]);
            self.data = data.into();
        }
    }
}

/// Grows by four steps to each doubling, as the size classes of the allocator do.
fn room_for(bytes: usize) -> usize {
    let bytes = bytes.max(FIRST_ROOM);
    bytes.next_multiple_of(bytes.next_power_of_two() / 8)
}

/// Encodes samples in chunks of at most `max_bytes`. A chunk that overflows is halved, so that the next late samples have room.
pub fn pack(samples: &[Sample], form: Form, max_bytes: usize, out: &mut Vec<Chunk>) {
    let Some((first, later)) = samples.split_first() else {
        return;
    };
    let mut chunk = Chunk::new(*first, form);
    chunk.resize(max_bytes.min(samples.len() * PLAIN_BYTES));
    if later.iter().all(|sample| chunk.push(*sample, max_bytes)) {
        chunk.resize(chunk.head.used_bytes());
        return out.push(chunk);
    }
    let (older, newer) = samples.split_at(samples.len() / 2);
    pack(older, form, max_bytes, out);
    pack(newer, form, max_bytes, out);
}
