//! Signed requests to one bucket.

use crate::credentials::Provider;
use crate::http::{Answer, Http, REQUEST_TIME, header};
use crate::profile::Profile;
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Method, UrlStyle};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use ureq::http::Request;

pub(crate) struct Store {
    pub(crate) bucket: rusty_s3::Bucket,
    http: Http,
    credentials: Provider,
}

/// A request before it is signed.
pub(crate) struct Call<'c> {
    pub(crate) method: Method,
    pub(crate) key: &'c str,
    /// Names and values, in the order of the names.
    pub(crate) query: &'c [(&'c str, &'c str)],
    pub(crate) range: Option<&'c str>,
    pub(crate) body: &'c [u8],
}

impl<'c> Call<'c> {
    pub(crate) fn new(method: Method, key: &'c str) -> Self {
        Call {
            method,
            key,
            query: &[],
            range: None,
            body: &[],
        }
    }
}

/// One version of an object.
#[derive(PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) bytes: u64,
    pub(crate) tag: Option<String>,
}

impl Store {
    pub(crate) fn new(name: &str) -> io::Result<Store> {
        let profile = Profile::load()?;
        // The certificate of AWS covers no name with further dots.
        let style = match profile.custom_endpoint("s3").is_some() || name.contains('.') {
            true => UrlStyle::Path,
            false => UrlStyle::VirtualHost,
        };
        let endpoint = profile.endpoint("s3");
        let bucket = endpoint.parse().ok().and_then(|url| {
            rusty_s3::Bucket::new(url, style, name.to_owned(), profile.region()).ok()
        });
        Ok(Store {
            bucket: bucket.ok_or_else(|| {
                io::Error::other(format!(
                    "the endpoint {endpoint} does not have the form https://HOST"
                ))
            })?,
            credentials: Provider::find(&profile)?,
            http: Http::new(&profile)?,
        })
    }

    pub(crate) fn send(&self, call: Call<'_>) -> io::Result<Answer> {
        let digest = matches!(call.method, Method::Put)
            .then(|| BASE64_STANDARD.encode(Md5::digest(call.body)));
        let signed = digest.as_deref().map(|digest| ("content-md5", digest));
        self.http.send(&|| {
            let keys = self.credentials.keys(&self.http)?;
            let url = rusty_s3::signing::sign(
                &jiff::Timestamp::now(),
                call.method,
                self.bucket.object_url(call.key),
                keys.key(),
                keys.secret(),
                keys.token(),
                self.bucket.region(),
                REQUEST_TIME.as_secs(),
                call.query.iter().copied(),
                signed.into_iter(),
            );
            let mut request = Request::builder()
                .method(call.method.to_str())
                .uri(url.as_str());
            for (name, value) in signed
                .into_iter()
                .chain(call.range.map(|range| ("range", range)))
            {
                request = request.header(name, value);
            }
            request.body(call.body).map_err(io::Error::other)
        })
    }

    pub(crate) fn head(&self, key: &str) -> io::Result<Object> {
        let answer = self.send(Call::new(Method::Head, key))?;
        let bytes = header(&answer, "content-length").and_then(|length| length.parse().ok());
        Ok(Object {
            bytes: bytes.ok_or_else(|| io::Error::other("the store names no size"))?,
            tag: header(&answer, "etag").map(str::to_owned),
        })
    }

    /// Deletes an object, if it exists.
    pub(crate) fn delete(&self, key: &str) -> io::Result<()> {
        match self.send(Call::new(Method::Delete, key)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// The names of the objects and folders in a folder.
    pub(crate) fn list(&self, folder: &str) -> io::Result<BTreeSet<String>> {
        let prefix = if folder.is_empty() {
            String::new()
        } else {
            format!("{folder}/")
        };
        let mut names = BTreeSet::new();
        let mut token: Option<String> = None;
        loop {
            let mut query =
                Vec::from_iter(token.as_deref().map(|token| ("continuation-token", token)));
            query.extend([
                ("delimiter", "/"),
                ("encoding-type", "url"),
                ("list-type", "2"),
                ("prefix", &prefix),
            ]);
            let answer = self.send(Call {
                query: &query,
                ..Call::new(Method::Get, "")
            })?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(answer.body()))
                .map_err(|error| {
                    io::Error::other(format!("the answer is no listing of a bucket: {error}"))
                })?;
            let keys = page
                .contents
                .iter()
                .map(|object| &object.key)
                .chain(page.common_prefixes.iter().map(|folder| &folder.prefix));
            let found = keys.filter_map(|key| key.strip_prefix(&prefix)?.split('/').next());
            names.extend(
                found
                    .filter(|name| !matches!(*name, "" | "." | ".."))
                    .map(str::to_owned),
            );
            match page.next_continuation_token {
                None => return Ok(names),
                next if next == token => {
                    return Err(io::Error::other("the store repeats a page of its listing"));
                }
                next => token = next,
            }
        }
    }
}
