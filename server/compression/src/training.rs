//! Trains a dictionary, and compares it with the current one on samples that it has not seen.

use std::sync::Arc;

use zstd_safe::{CCtx, zstd_sys};

use crate::Dictionaries;
use crate::codec::Encoder;

/// A dictionary has one of this many parts of its samples' bytes.
const DICTIONARY_PARTS: usize = 16;
/// One of this many samples is kept for the comparison.
const TEST_PARTS: usize = 6;
/// A new dictionary has to leave at most this share of what the current one leaves. Each stays in memory until its last value is gone.
const WORTHWHILE: f32 = 0.93;
/// Most bytes of one value among the samples. A few long values would otherwise be all of them.
const MAX_SAMPLE_BYTES: usize = 64 << 10;

/// Values, one after the other.
pub(crate) struct Samples {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
    wanted_bytes: usize,
}

impl Samples {
    pub(crate) fn new(wanted_bytes: usize) -> Self {
        Samples {
            bytes: Vec::new(),
            lengths: Vec::new(),
            wanted_bytes,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes() == self.wanted_bytes
    }

    /// Adds as much of a value as fits. Returns true if there is room for more.
    pub(crate) fn add(&mut self, value: &[u8]) -> bool {
        let room = self.wanted_bytes - self.bytes();
        if let len @ 1.. = value.len().min(room).min(MAX_SAMPLE_BYTES) {
            self.bytes.reserve_exact(room);
            self.bytes.extend_from_slice(&value[..len]);
            self.lengths.push(len);
        }
        !self.is_full()
    }

    /// Trains a dictionary on the first `count` samples. None if they are too few or too short.
    fn train(&self, count: usize) -> Option<Vec<u8>> {
        let lengths = &self.lengths[..count];
        let mut dictionary = vec![0u8; self.bytes() / DICTIONARY_PARTS];
        // The crate's safe trainer searches for these parameters. That takes six times as long, and gains 3 %.
        // SAFETY: the parameters are plain numbers, of which 0 selects the default.
        let mut parameters: zstd_sys::ZDICT_fastCover_params_t = unsafe { std::mem::zeroed() };
        // Bytes of the segments that the dictionary consists of, and of the matches by which they are chosen.
        parameters.k = 1024;
        parameters.d = 8;
        // Bits of the trainer's table, which then takes 1.5 MiB.
        parameters.f = 18;
        // Each frame repeats this id, so it should be short.
        parameters.zParams.dictID = 1;
        // SAFETY: each pointer comes with its length, and the lengths of the samples add up to no more than their bytes.
        let len = unsafe {
            zstd_sys::ZDICT_trainFromBuffer_fastCover(
                dictionary.as_mut_ptr().cast(),
                dictionary.len(),
                self.bytes.as_ptr().cast(),
                lengths.as_ptr(),
                lengths.len() as u32,
                parameters,
            )
        };
        // Codes of errors are the largest numbers.
        dictionary.get(..len).map(<[u8]>::to_vec)
    }

    /// The share that `encoder` leaves of the samples after the first `skipped`.
    fn share_left(&self, skipped: usize, encoder: &Encoder) -> f32 {
        let tested = &self.bytes[self.lengths[..skipped].iter().sum()..];
        let mut context = CCtx::create();
        let mut output = Vec::new();
        let mut rest = tested;
        let mut compressed = 0;
        for sample in self.lengths[skipped..]
            .iter()
            .filter_map(|len| rest.split_off(..*len))
        {
            encoder.compress(&mut context, sample, &mut output);
            compressed += output.len();
        }
        compressed as f32 / tested.len() as f32
    }
}

/// The training of a dictionary. If it is dropped without having run, new samples are taken.
pub struct Training {
    dictionaries: Arc<Dictionaries>,
    samples: Samples,
    /// The share that the better dictionary has left.
    share: Option<f32>,
}

impl Training {
    pub(crate) fn new(dictionaries: Arc<Dictionaries>, samples: Samples) -> Self {
        Training {
            dictionaries,
            samples,
            share: None,
        }
    }

    /// Trains the dictionary, and puts it into use if it is better. Takes about a tenth of a second.
    pub fn run(mut self) {
        let samples = &self.samples;
        let trained = samples.lengths.len() - samples.lengths.len().div_ceil(TEST_PARTS);
        let current = self.dictionaries.current();
        let best = self.share.insert(samples.share_left(trained, &current));
        if let Some(dictionary) = samples.train(trained) {
            let encoder = Encoder::new(&dictionary, current.decoder.seed);
            let share = samples.share_left(trained, &encoder);
            if share < *best * WORTHWHILE {
                *best = share;
                self.dictionaries.adopt(encoder);
            }
        }
    }
}

impl Drop for Training {
    fn drop(&mut self) {
        self.dictionaries.end_training(&self.samples, self.share);
    }
}
