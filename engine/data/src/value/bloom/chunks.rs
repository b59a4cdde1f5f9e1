//! The chunks of BF.SCANDUMP and BF.LOADCHUNK: a header, then the bitmaps one after the other. Numbers are little-endian.
//!
//! ```text
//! header  items u64 | filters u32 | options u32 | expansion u32 | filter ..
//! filter  bytes u64 | bits u64 | items u64 | error f64 | bits per item f64 | hashes u32 | capacity u64 | 0 u8
//! ```

use std::ops::Range;

use super::{Bloom, Filter, MOST_BYTES, Shape, Summary};

/// Sizes of the fields in bytes.
const CHAIN_FIELDS: [usize; 4] = [8, 4, 4, 4];
const FILTER_FIELDS: [usize; 8] = [8, 8, 8, 8, 8, 4, 8, 1];
/// Maximum size of a chunk of a bitmap.
const CHUNK_BYTES: usize = 16 << 20;
/// The same for a chain with cold blocks, which are in memory together with the reply.
const COLD_CHUNK_BYTES: usize = 1 << 20;

/// Reason why a chunk does not fit a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkError {
    /// It begins after the last bitmap.
    Offset,
    /// It extends beyond the bitmap in which it begins.
    Length,
}

fn write_fields<const N: usize>(sizes: [usize; N], fields: [u64; N], out: &mut Vec<u8>) {
    for (size, field) in sizes.into_iter().zip(fields) {
        out.extend_from_slice(&field.to_le_bytes()[..size]);
    }
}

fn read_fields<const N: usize>(sizes: [usize; N], bytes: &mut &[u8]) -> Option<[u64; N]> {
    let mut fields = [[0; 8]; N];
    for (size, field) in sizes.into_iter().zip(&mut fields) {
        field[..size].copy_from_slice(bytes.split_off(..size)?);
    }
    Some(fields.map(u64::from_le_bytes))
}

impl Bloom {
    /// The first chunk, which has everything but the bitmaps.
    pub fn header(&self) -> Vec<u8> {
        let (
            Summary {
                items,
                options,
                expansion,
            },
            mut out,
        ) = (self.summary, Vec::new());
        write_fields(
            CHAIN_FIELDS,
            [items, self.filters.len() as u64, options, expansion.into()],
            &mut out,
        );
        for Filter { shape, .. } in &self.filters {
            let [error, per_item] = [shape.error, shape.bits_per_item].map(f64::to_bits);
            let fields = [
                shape.bits / 8,
                shape.bits,
                shape.items,
                error,
                per_item,
                shape.hashes,
                shape.capacity,
                0,
            ];
            write_fields(FILTER_FIELDS, fields, &mut out);
        }
        out
    }

    /// A chain with empty bitmaps. None if the header is damaged, or if they are too large.
    pub fn from_header(mut header: &[u8]) -> Option<Bloom> {
        let [items, count, options, expansion] = read_fields(CHAIN_FIELDS, &mut header)?;
        let summary = Summary {
            items,
            options,
            expansion: expansion as u32,
        };
        let (mut shapes, mut room) = (Vec::new(), MOST_BYTES as u64);
        for _ in 0..count {
            let [bytes, bits, items, error, per_item, hashes, capacity, power] =
                read_fields(FILTER_FIELDS, &mut header)?;
            room = room
                .checked_sub(bytes)
                .filter(|_| bytes == bits / 8 && power == 0)?;
            let [error, bits_per_item] = [error, per_item].map(f64::from_bits);
            shapes.push(Shape {
                capacity,
                error,
                hashes,
                bits_per_item,
                bits,
                items,
            });
        }
        Bloom::from_shapes(summary, &shapes).filter(|_| header.is_empty())
    }

    /// The filter that has the byte at `offset` of all bitmaps.
    pub fn filter_around(&self, offset: usize) -> Option<&Filter> {
        self.filters.get(
            self.filters
                .partition_point(|filter| filter.bitmap().end <= offset),
        )
    }

    /// The cells of the chunk that begins at `offset` of all bitmaps; None after their end.
    pub fn chunk(&self, offset: usize) -> Option<Range<usize>> {
        let len = if self.cells.cold_blocks() > 0 {
            COLD_CHUNK_BYTES
        } else {
            CHUNK_BYTES
        };
        Some(offset..self.filter_around(offset)?.bitmap().end.min(offset + len))
    }

    /// Overwrites the bitmaps from `offset` on.
    pub fn load_chunk(&mut self, offset: usize, chunk: &[u8]) -> Result<(), ChunkError> {
        let filter = self.filter_around(offset).ok_or(ChunkError::Offset)?;
        if offset + chunk.len() > filter.bitmap().end {
            return Err(ChunkError::Length);
        }
        self.cells.write(offset, chunk);
        Ok(())
    }
}
