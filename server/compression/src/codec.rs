//! Compresses and expands single values.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use engine::keyspace::HashSeed;
use engine::keyspace::cold::Outline;
use engine::keyspace::entry::{Dictionary, Expander};
use engine::shard::compression::Compressor;
use engine::value::string::{StringRef, StringValue};
use engine::value::{Encoding, Type, Value, ValueRef};
use persistence::tier::CODEC;
use zstd_safe::{CCtx, CDict, DCtx, DDict};

use crate::Dictionaries;
use crate::dictionaries::Sizes;

/// Level 1 is hardly faster with a dictionary, and leaves a tenth more. Level 5 leaves a tenth less, in over twice the time.
const LEVEL: i32 = 3;
/// Bytes that a shard compresses between two reports, which take a lock.
const REPORT_BYTES: usize = 64 << 10;

thread_local! {
    /// It holds nothing between two values.
    static EXPANDING: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// A dictionary for compressing. It ends when the next one is in use.
pub(crate) struct Encoder {
    dictionary: CDict<'static>,
    pub(crate) decoder: Arc<Decoder>,
}

/// The same dictionary for expanding. It ends with its last value.
pub(crate) struct Decoder {
    dictionary: DDict<'static>,
    pub(crate) seed: HashSeed,
}

impl Encoder {
    /// The dictionary may be empty.
    pub(crate) fn new(dictionary: &[u8], seed: HashSeed) -> Encoder {
        Encoder {
            dictionary: CDict::create(dictionary, LEVEL),
            decoder: Arc::new(Decoder {
                dictionary: DDict::create(dictionary),
                seed,
            }),
        }
    }

    /// Replaces the contents of `output`.
    pub(crate) fn compress(&self, context: &mut CCtx<'_>, input: &[u8], output: &mut Vec<u8>) {
        output.clear();
        output.reserve(zstd_safe::compress_bound(input.len()));
        context
            .compress_using_cdict(output, input, &self.dictionary)
            .expect("there is room for any result");
    }

    pub(crate) fn bytes(&self) -> usize {
        self.dictionary.sizeof()
    }
}

impl Decoder {
    pub(crate) fn bytes(&self) -> usize {
        self.dictionary.sizeof()
    }
}

impl Expander for Decoder {
    fn expand(&self, bytes: &[u8], outline: Outline) -> Value {
        let len = zstd_safe::get_frame_content_size(bytes)
            .ok()
            .flatten()
            .expect("a frame states its size");
        let mut plain = Vec::with_capacity(len as usize);
        EXPANDING
            .with_borrow_mut(|context| {
                context.decompress_using_ddict(&mut plain, bytes, &self.dictionary)
            })
            .expect("this dictionary has made the frame");
        match (outline.value_type, outline.encoding) {
            (Type::String, Encoding::Raw) => Value::String(StringValue::Raw(plain)),
            _ => (CODEC.decode)(&plain, self.seed).expect("the same codec has encoded the value"),
        }
    }
}

/// The compressor of a shard. It takes no memory before its first value.
pub struct ShardCompressor {
    dictionaries: Arc<Dictionaries>,
    working: Option<Working>,
}

struct Working {
    context: CCtx<'static>,
    encoder: Arc<Encoder>,
    /// Only values keep it alive, so its references count them.
    handle: Weak<Dictionary>,
    /// The work since the last report.
    unreported: Sizes,
    /// True if each value is reported, as a sample.
    is_sampling: bool,
    encoded: Vec<u8>,
    compressed: Vec<u8>,
}

impl ShardCompressor {
    /// A compressor that shares these dictionaries with the other shards.
    pub fn new(dictionaries: Arc<Dictionaries>) -> Self {
        ShardCompressor {
            dictionaries,
            working: None,
        }
    }
}

impl Compressor for ShardCompressor {
    fn compress(&mut self, value: ValueRef<'_>) -> (&[u8], Arc<Dictionary>) {
        let working = self.working.get_or_insert_with(|| Working {
            context: CCtx::create(),
            encoder: self.dictionaries.current(),
            handle: Weak::new(),
            unreported: Sizes::default(),
            is_sampling: true,
            encoded: Vec::new(),
            compressed: Vec::new(),
        });
        let plain = match value {
            ValueRef::String(StringRef::Raw(bytes)) => bytes,
            _ => {
                working.encoded.clear();
                (CODEC.encode)(value, &mut working.encoded);
                &working.encoded
            }
        };
        if working.is_sampling || working.unreported.plain >= REPORT_BYTES {
            working.is_sampling = self
                .dictionaries
                .report(std::mem::take(&mut working.unreported), plain);
            let current = self.dictionaries.current();
            if !Arc::ptr_eq(&current, &working.encoder) {
                working.encoder = current;
                working.handle = Weak::new();
            }
        }
        working
            .encoder
            .compress(&mut working.context, plain, &mut working.compressed);
        working.unreported.add(Sizes {
            plain: plain.len(),
            compressed: working.compressed.len(),
        });
        let handle = working.handle.upgrade().unwrap_or_else(|| {
            let handle = self.dictionaries.new_handle(&working.encoder);
            working.handle = Arc::downgrade(&handle);
            handle
        });
        (&working.compressed, handle)
    }

    fn buffer_bytes(&self) -> usize {
        self.working.as_ref().map_or(0, |working| {
            working.context.sizeof() + working.encoded.capacity() + working.compressed.capacity()
        })
    }

    fn free_buffers(&mut self) {
        if let Some(working) = &mut self.working {
            working.context = CCtx::create();
            working.encoded = Vec::new();
            working.compressed = Vec::new();
        }
    }
}
