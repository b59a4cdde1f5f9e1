//! Point-in-time read of a chain: a copy of its numbers, and such a read of each bitmap.

use super::{Bloom, Filter, Shape, Summary};
use crate::table::past::PastReads;

/// What the reader receives, in the order of a snapshot.
#[derive(Clone, Copy, Debug)]
pub enum Piece<'a> {
    /// The chain, with the number of its filters.
    Chain(Summary, usize),
    /// A filter begins.
    Begin(Shape),
    /// The next bytes of its bitmap.
    Bitmap(&'a [u8]),
    /// The filter ends.
    End(Shape),
}

#[derive(Debug)]
pub(super) struct Past {
    /// None once the reader has received it.
    summary: Option<Summary>,
    shapes: Vec<Shape>,
    /// Index of the filter that is being read.
    current: usize,
}

impl Bloom {
    /// Continues the point-in-time read. Returns true if there is more; otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Piece<'_>)) -> bool {
        let Some(past) = &mut self.past else {
            return false;
        };
        if let Some(summary) = past.summary.take() {
            reader(Piece::Chain(summary, past.shapes.len()));
        } else {
            let bitmap = &mut self.filters[past.current].bitmap;
            if bitmap.read_past(&mut |bytes| reader(Piece::Bitmap(bytes))) {
                return true;
            }
            reader(Piece::End(past.shapes[past.current]));
            past.current += 1;
        }
        match past.shapes.get(past.current) {
            Some(shape) => reader(Piece::Begin(*shape)),
            None => self.past = None,
        }
        self.past.is_some()
    }
}

impl PastReads for Bloom {
    fn begin_past_read(&mut self) {
        if self.past.is_none() {
            let shapes = self.filters.iter().map(Filter::shape).collect();
            self.past = Some(Box::new(Past {
                summary: Some(self.summary),
                shapes,
                current: 0,
            }));
            self.filters
                .iter_mut()
                .for_each(|filter| filter.bitmap.begin_past_read());
        }
    }

    /// Filters that the reader has not received completely.
    fn past_read_left(&self) -> Option<usize> {
        self.past
            .as_ref()
            .map(|past| past.shapes.len() - past.current)
    }

    fn end_past_read(&mut self) {
        self.past = None;
        self.filters
            .iter_mut()
            .for_each(|filter| filter.bitmap.end_past_read());
    }
}
