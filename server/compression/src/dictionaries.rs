//! The dictionaries of a server, and the moments at which a new one is trained: at the start, when values compress clearly worse or
//! better than before, and otherwise seldom.

use std::sync::{Arc, Weak};

use engine::keyspace::HashSeed;
use engine::keyspace::entry::Dictionary;
use parking_lot::Mutex;

use crate::codec::{Decoder, Encoder};
use crate::training::{Samples, Training};

/// Bytes of samples for the first dictionary. Values compress only half as well until it is there.
const FIRST_SAMPLES: usize = 256 << 10;
/// Bytes of samples for each later one.
const SAMPLES: usize = 2 << 20;
/// Bytes of values whose sizes are compared with the usual ones.
const WINDOW: usize = 4 << 20;
/// Factor by which the compressed share of a window has to differ for a new training.
const CHANGE: f32 = 1.2;
/// Number of windows after which a training follows anyway. It costs as much as compressing three.
const MOST_WINDOWS: u32 = 64;
/// Limit of [`Figures::bytes`]. No training begins until enough old dictionaries have lost their last values.
pub const MOST_BYTES: usize = 8 << 20;

/// Bytes of some values.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sizes {
    pub plain: usize,
    pub compressed: usize,
}

impl Sizes {
    pub(crate) fn add(&mut self, more: Sizes) {
        self.plain += more.plain;
        self.compressed += more.compressed;
    }
}

enum Phase {
    /// Values become samples until these are full.
    Sampling(Samples),
    /// A thread has the samples, of these bytes.
    Training(usize),
    /// The current dictionary is good enough.
    Watching {
        window: Sizes,
        /// Number of complete windows.
        windows: u32,
        /// The compressed share of the samples.
        usual: f32,
    },
}

struct State {
    /// None before the first value.
    current: Option<Arc<Encoder>>,
    phase: Phase,
    /// The trained dictionaries.
    decoders: Vec<Weak<Decoder>>,
    handles: Vec<Weak<Dictionary>>,
}

impl State {
    fn bytes(&self) -> usize {
        let samples = match &self.phase {
            Phase::Sampling(samples) => samples.bytes(),
            Phase::Training(bytes) => *bytes,
            Phase::Watching { .. } => 0,
        };
        let decoders: usize = self
            .decoders
            .iter()
            .filter_map(Weak::upgrade)
            .map(|decoder| decoder.bytes())
            .sum();
        samples + decoders + self.current.as_ref().map_or(0, |encoder| encoder.bytes())
    }
}

/// Figures for reports.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// Number of compressed values.
    pub values: usize,
    /// Number of trained dictionaries in use.
    pub dictionaries: usize,
    /// Memory of dictionaries and samples.
    pub bytes: usize,
}

/// The state that the compressors of all shards share.
pub struct Dictionaries {
    seed: HashSeed,
    state: Mutex<State>,
}

impl Dictionaries {
    /// No dictionary yet, for shards with this seed.
    pub fn new(seed: HashSeed) -> Self {
        let state = State {
            current: None,
            phase: Phase::Sampling(Samples::new(FIRST_SAMPLES)),
            decoders: Vec::new(),
            handles: Vec::new(),
        };
        Dictionaries {
            seed,
            state: Mutex::new(state),
        }
    }

    /// The current figures.
    pub fn figures(&self) -> Figures {
        let state = self.state.lock();
        Figures {
            values: state.handles.iter().map(Weak::strong_count).sum(),
            dictionaries: state
                .decoders
                .iter()
                .filter(|decoder| decoder.strong_count() > 0)
                .count(),
            bytes: state.bytes(),
        }
    }

    pub(crate) fn current(&self) -> Arc<Encoder> {
        self.state
            .lock()
            .current
            .get_or_insert_with(|| Arc::new(Encoder::new(&[], self.seed)))
            .clone()
    }

    pub(crate) fn new_handle(&self, encoder: &Encoder) -> Arc<Dictionary> {
        let handle = Arc::new(Dictionary(encoder.decoder.clone()));
        let handles = &mut self.state.lock().handles;
        handles.retain(|handle| handle.strong_count() > 0);
        handles.push(Arc::downgrade(&handle));
        handle
    }

    /// Takes the sizes of a shard's latest values, and its `next` one. Returns true if more samples are wanted.
    pub(crate) fn report(&self, sizes: Sizes, next: &[u8]) -> bool {
        let state = &mut *self.state.lock();
        match &mut state.phase {
            Phase::Sampling(samples) => return samples.add(next),
            Phase::Training(_) => {}
            Phase::Watching { window, .. } if window.plain < WINDOW => window.add(sizes),
            Phase::Watching {
                window,
                windows,
                usual,
            } => {
                let change = window.compressed as f32 / window.plain as f32 / *usual;
                *window = sizes;
                *windows = windows.saturating_add(1);
                let is_due = *windows >= MOST_WINDOWS || change.max(change.recip()) > CHANGE;
                if is_due && state.bytes() + SAMPLES <= MOST_BYTES {
                    state.phase = Phase::Sampling(Samples::new(SAMPLES));
                }
            }
        }
        false
    }

    /// Takes the samples if they are complete. The caller runs the training on another thread.
    pub fn take_training(self: &Arc<Self>) -> Option<Training> {
        let phase = &mut self.state.lock().phase;
        match std::mem::replace(phase, Phase::Training(0)) {
            Phase::Sampling(samples) if samples.is_full() => {
                *phase = Phase::Training(samples.bytes());
                Some(Training::new(self.clone(), samples))
            }
            other => {
                *phase = other;
                None
            }
        }
    }

    /// Makes `encoder` the current one.
    pub(crate) fn adopt(&self, encoder: Encoder) {
        let mut state = self.state.lock();
        state.decoders.retain(|decoder| decoder.strong_count() > 0);
        state.decoders.push(Arc::downgrade(&encoder.decoder));
        state.current = Some(Arc::new(encoder));
    }

    /// Ends a training. `share` is what the current dictionary has left of the samples, unless the training has not run.
    pub(crate) fn end_training(&self, samples: &Samples, share: Option<f32>) {
        self.state.lock().phase = match share.filter(|_| samples.bytes() >= SAMPLES) {
            Some(usual) => Phase::Watching {
                window: Sizes::default(),
                windows: 0,
                usual,
            },
            None => Phase::Sampling(Samples::new(SAMPLES)),
        };
    }
}
