//! Writes an object of unknown size, in parts of one size, which some stores demand.
//!
//! Invariant: the object appears only when it is closed, with the bytes of all successful writes. Dropping it before aborts the upload.

use crate::UploadOptions;
use crate::http::{Handling, element, header};
use crate::store::{Call, Store};
use persistence::disk::DiskFile;
use rusty_s3::Method;
use std::io::{self, ErrorKind};
use std::sync::Arc;

const MAX_PARTS: usize = 10_000;

pub(crate) struct Upload {
    store: Arc<Store>,
    key: String,
    options: UploadOptions,
    /// The bytes that are not sent yet.
    buffer: Vec<u8>,
    sent: u64,
    /// The open multipart upload. An object of one part needs none.
    id: Option<String>,
    /// The ETag of each part.
    tags: Vec<String>,
}

impl Upload {
    pub(crate) fn new(store: Arc<Store>, key: String, options: UploadOptions) -> Upload {
        Upload {
            store,
            key,
            options,
            buffer: Vec::new(),
            sent: 0,
            id: None,
            tags: Vec::new(),
        }
    }

    fn open_id(&mut self) -> io::Result<String> {
        if self.id.is_none() {
            let answer = self.store.send(Call {
                query: &[("uploads", "")],
                headers: &self.options.encryption_headers(),
                ..Call::new(Method::Post, &self.key)
            })?;
            self.id =
                element(&String::from_utf8_lossy(answer.body()), "UploadId").map(str::to_owned);
        }
        self.id
            .clone()
            .ok_or_else(|| io::Error::other("the store begins no upload"))
    }

    fn send_part(&mut self) -> io::Result<()> {
        if self.tags.len() == MAX_PARTS {
            return Err(io::Error::other(format!(
                "an object has at most {MAX_PARTS} parts: raise --part-size"
            )));
        }
        let id = self.open_id()?;
        let length = self.buffer.len().min(self.options.part_bytes);
        let answer = self.store.send(Call {
            query: &[
                ("partNumber", &(self.tags.len() + 1).to_string()),
                ("uploadId", &id),
            ],
            body: &self.buffer[..length],
            ..Call::new(Method::Put, &self.key)
        })?;
        let tag = header(&answer, "etag")
            .ok_or_else(|| io::Error::other("the store names no ETag for a part"))?;
        self.tags.push(tag.to_owned());
        self.buffer.drain(..length);
        self.sent += length as u64;
        Ok(())
    }

    fn complete(&mut self) -> io::Result<()> {
        let id = self.open_id()?;
        let mut parts = "<CompleteMultipartUpload>".to_owned();
        for (number, tag) in (1..).zip(&self.tags) {
            let tag = tag.replace('&', "&amp;").replace('<', "&lt;");
            parts += &format!("<Part><ETag>{tag}</ETag><PartNumber>{number}</PartNumber></Part>");
        }
        parts += "</CompleteMultipartUpload>";
        let answer = self.store.send(Call {
            query: &[("uploadId", &id)],
            body: parts.as_bytes(),
            handling: Handling {
                completes_upload: true,
                ..Handling::default()
            },
            ..Call::new(Method::Post, &self.key)
        });
        match answer {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            // The upload is also gone if an earlier attempt has succeeded without an answer.
            _ if self.store.head(&self.key)?.bytes == self.sent => self.id = None,
            _ => return Err(io::Error::other("the store has not kept all parts")),
        }
        Ok(())
    }
}

impl DiskFile for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        while self.buffer.len() >= self.options.part_bytes {
            self.send_part()?;
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Nothing of an object is durable before its end.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn close(&mut self) -> io::Result<()> {
        if self.id.is_none() && self.buffer.len() <= self.options.part_bytes {
            return self
                .store
                .send(Call {
                    headers: &self.options.encryption_headers(),
                    body: &self.buffer,
                    ..Call::new(Method::Put, &self.key)
                })
                .map(drop);
        }
        while !self.buffer.is_empty() {
            self.send_part()?;
        }
        self.complete()
    }

    fn second_handle(&self) -> io::Result<Box<dyn DiskFile>> {
        Err(ErrorKind::Unsupported.into())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(id) = &self.id {
            // The caller reports the error that led here. Parts that stay are left to the bucket's lifecycle rule.
            let _ = self.store.send(Call {
                query: &[("uploadId", id)],
                ..Call::new(Method::Delete, &self.key)
            });
        }
    }
}
