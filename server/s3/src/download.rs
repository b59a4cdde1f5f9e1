//! Reads an object in ranges, so that a cut repeats only one of them, and a slow reader holds no request open.

use crate::http::{LARGEST_BODY, header};
use crate::store::{Call, Object, Store};
use rusty_s3::Method;
use std::io::{self, Cursor, Read};
use std::sync::Arc;

/// Ranges begin small, as some readers only want the head of a file.
const FIRST_RANGE: u64 = 256 << 10;

pub(crate) struct Download {
    store: Arc<Store>,
    key: String,
    object: Object,
    /// Start of the next range.
    next: u64,
    range: Cursor<Vec<u8>>,
}

impl Download {
    pub(crate) fn begin(store: Arc<Store>, key: String, start: u64) -> io::Result<Download> {
        Ok(Download {
            object: store.head(&key)?,
            store,
            key,
            next: start,
            range: Cursor::default(),
        })
    }

    fn fetch(&mut self) -> io::Result<()> {
        let length = self
            .next
            .clamp(FIRST_RANGE, LARGEST_BODY / 2)
            .min(self.object.bytes - self.next);
        let range = format!("bytes={}-{}", self.next, self.next + length - 1);
        self.range = Cursor::default();
        let answer = self.store.send(Call {
            range: Some(&range),
            ..Call::new(Method::Get, &self.key)
        })?;
        if header(&answer, "etag") != self.object.tag.as_deref()
            || answer.body().len() as u64 != length
        {
            return Err(io::Error::other(
                "the object has changed while it was read, or the store serves no ranges",
            ));
        }
        self.next += length;
        self.range = Cursor::new(answer.into_body());
        Ok(())
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.range.position() == self.range.get_ref().len() as u64
            && self.next < self.object.bytes
        {
            self.fetch()?;
        }
        self.range.read(buffer)
    }
}
