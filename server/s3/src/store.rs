//! Signed requests to one bucket.

use crate::credentials::Provider;
use crate::http::{Answer, Handling, Http, REQUEST_TIME, header};
use crate::listing::{NextPage, Page};
use crate::profile::{Profile, variable};
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use rusty_s3::{Method, UrlStyle};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use ureq::http::Request;

pub(crate) struct Store {
    bucket: rusty_s3::Bucket,
    http: Http,
    credentials: Provider,
}

/// A request before it is signed.
pub(crate) struct Call<'c> {
    pub(crate) method: Method,
    pub(crate) key: &'c str,
    /// Names and values, in the order of the names.
    pub(crate) query: &'c [(&'c str, &'c str)],
    /// Further headers to sign: names in lower case, and values. They must be sorted, and come after `content-md5`.
    pub(crate) headers: &'c [(&'c str, &'c str)],
    pub(crate) range: Option<&'c str>,
    pub(crate) body: &'c [u8],
    pub(crate) handling: Handling,
}

impl<'c> Call<'c> {
    pub(crate) fn new(method: Method, key: &'c str) -> Self {
        Call {
            method,
            key,
            query: &[],
            headers: &[],
            range: None,
            body: &[],
            handling: Handling::default(),
        }
    }
}

/// One version of an object.
#[derive(PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) bytes: u64,
    pub(crate) tag: Option<String>,
}

/// The place of the bucket's name in a URL.
fn url_style(profile: &Profile, bucket: &str) -> io::Result<UrlStyle> {
    let setting =
        variable("AWS_S3_ADDRESSING_STYLE").or_else(|| profile.value("s3.addressing_style"));
    match setting.as_deref().unwrap_or("auto") {
        "path" => Ok(UrlStyle::Path),
        "virtual" => Ok(UrlStyle::VirtualHost),
        // The certificate of AWS covers no name with further dots.
        "auto" if profile.custom_endpoint("s3").is_some() || bucket.contains('.') => {
            Ok(UrlStyle::Path)
        }
        "auto" => Ok(UrlStyle::VirtualHost),
        other => Err(io::Error::other(format!(
            "addressing_style is auto, path or virtual, and not {other}"
        ))),
    }
}

impl Store {
    pub(crate) fn new(name: &str) -> io::Result<Store> {
        let profile = Profile::load()?;
        let style = url_style(&profile, name)?;
        let endpoint = profile.endpoint("s3");
        let bucket = endpoint.parse().ok().and_then(|url| {
            rusty_s3::Bucket::new(url, style, name.to_owned(), profile.region()).ok()
        });
        Ok(Store {
            bucket: bucket.ok_or_else(|| {
                // It may hold a password.
                let shown = endpoint.rsplit('@').next().unwrap_or_default();
                io::Error::other(format!(
                    "the endpoint {shown} does not have the form https://HOST, or is an IP address with addressing_style virtual"
                ))
            })?,
            credentials: Provider::find(&profile)?,
            http: Http::new(&profile)?,
        })
    }

    pub(crate) fn send(&self, call: Call<'_>) -> io::Result<Answer> {
        let digest = matches!(call.method, Method::Put)
            .then(|| BASE64_STANDARD.encode(Md5::digest(call.body)));
        let checksum = digest.as_deref().map(|digest| ("content-md5", digest));
        let signed = checksum.into_iter().chain(call.headers.iter().copied());
        self.http.send(call.handling, &|| {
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
                signed.clone(),
            );
            let mut request = Request::builder()
                .method(call.method.to_str())
                .uri(url.as_str());
            for (name, value) in signed
                .clone()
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
        let mut next: Option<NextPage> = None;
        loop {
            let mut query = vec![
                ("delimiter", "/"),
                ("encoding-type", "url"),
                ("prefix", &prefix),
            ];
            match &next {
                None => query.push(("list-type", "2")),
                Some(NextPage::Token(token)) => {
                    query.extend([("continuation-token", &**token), ("list-type", "2")])
                }
                Some(NextPage::Marker(key)) => query.push(("marker", key)),
            }
            query.sort_unstable();
            let answer = self.send(Call {
                query: &query,
                ..Call::new(Method::Get, "")
            })?;
            let page = Page::parse(&String::from_utf8_lossy(answer.body()))
                .ok_or_else(|| io::Error::other("the answer is no listing of a bucket"))?;
            let keys = page.keys.iter();
            let found = keys.filter_map(|key| key.strip_prefix(&prefix)?.split('/').next());
            names.extend(
                found
                    .filter(|name| !matches!(*name, "" | "." | ".."))
                    .map(str::to_owned),
            );
            match page.next {
                None => return Ok(names),
                again if again == next => {
                    return Err(io::Error::other("the store repeats a page of its listing"));
                }
                later => next = later,
            }
        }
    }
}
