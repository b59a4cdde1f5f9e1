//! The parts of a request that matter here.

use super::response::{Response, Status};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// Largest head of a request in bytes. Browsers also send the cookies of all other programs on the same host.
const MOST_BYTES: usize = 16 << 10;
const MOST_HEADERS: usize = 100;

/// A GET or HEAD request.
pub(super) struct Request<'a> {
    pub(super) is_head: bool,
    /// Path without the query.
    pub(super) path: &'a str,
    pub(super) host: Option<&'a [u8]>,
    authorization: Option<&'a [u8]>,
}

impl<'a> Request<'a> {
    /// Parses the bytes received so far. None if the request is incomplete.
    ///
    /// # Errors
    /// The response that refuses the request.
    pub(super) fn parse(input: &'a [u8]) -> Result<Option<Self>, Response> {
        let mut headers = [httparse::EMPTY_HEADER; MOST_HEADERS];
        let mut parsed = httparse::Request::new(&mut headers);
        match parsed.parse(&input[..input.len().min(MOST_BYTES)]) {
            Ok(httparse::Status::Complete(_)) => {}
            Ok(httparse::Status::Partial) if input.len() < MOST_BYTES => return Ok(None),
            Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
                return Err(Response::text(Status::TooLarge, "The request is too large"));
            }
            Err(error) => {
                let why = format!("This port expects HTTP/1.1: {error}");
                return Err(Response::text(Status::BadRequest, &why));
            }
        }
        let Some(method @ ("GET" | "HEAD")) = parsed.method else {
            return Err(Response::text(Status::WrongMethod, "Use GET or HEAD"));
        };
        let header = |name: &str| {
            let mut headers = parsed.headers.iter();
            headers.find_map(|it| it.name.eq_ignore_ascii_case(name).then_some(it.value))
        };
        let (host, path) = split_target(parsed.path.unwrap_or_default());
        Ok(Some(Request {
            is_head: method == "HEAD",
            path,
            host: host.map(str::as_bytes).or_else(|| header("host")),
            authorization: header("authorization"),
        }))
    }

    /// User and password of a well-formed Basic login. An empty name means the default user, as in `redis://:password@host`.
    pub(super) fn login(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let (scheme, encoded) = self.authorization?.split_at_checked("Basic ".len())?;
        if !scheme.eq_ignore_ascii_case(b"Basic ") {
            return None;
        }
        let decoded = BASE64_STANDARD.decode(encoded.trim_ascii()).ok()?;
        let mut parts = decoded.splitn(2, |byte| *byte == b':');
        let user = parts.next().filter(|user| !user.is_empty());
        Some((user.unwrap_or(b"default").to_vec(), parts.next()?.to_vec()))
    }
}

/// The host and the path. Only an absolute URL has a host, which overrides the header (RFC 9112 3.2.2).
fn split_target(target: &str) -> (Option<&str>, &str) {
    let target = target.split_once('?').map_or(target, |(path, _)| path);
    let is_http =
        |scheme: &str| scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    match target.split_once("://") {
        Some((scheme, rest)) if is_http(scheme) => {
            let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
            (Some(host), path)
        }
        _ => (None, target),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const VALID: &[u8] =
        b"HEAD /a?b HTTP/1.1\r\nhOST: h:1\r\nAuthorization: basic OnA6cQ==\r\n\r\n";

    #[test]
    fn a_request_is_complete_with_its_last_byte() {
        for cut in 0..VALID.len() {
            assert!(matches!(Request::parse(&VALID[..cut]), Ok(None)), "{cut}");
        }
        let request = Request::parse(VALID).ok().flatten().expect("it is valid");
        assert!(request.is_head);
        assert_eq!((request.path, request.host), ("/a", Some(&b"h:1"[..])));
        assert_eq!(request.login(), Some(("default".into(), "p:q".into())));
    }

    #[test]
    fn an_absolute_url_gives_the_path_and_the_host() {
        for (target, host, path) in [
            ("http://a:1/metrics?b", "a:1", "/metrics"),
            ("HTTPS://[::1]?b/c", "[::1]", "/"),
            ("/http://a/", "header", "/http://a/"),
        ] {
            let text = format!("GET {target} HTTP/1.1\r\nHost: header\r\n\r\n");
            let request = Request::parse(text.as_bytes())
                .ok()
                .flatten()
                .expect(target);
            assert_eq!((request.host, request.path), (Some(host.as_bytes()), path));
        }
    }

    proptest! {
        #[test]
        fn damaged_requests_cause_no_panic(at in 0..VALID.len(), removed in 0..12_usize, added in prop::collection::vec(any::<u8>(), 0..3)) {
            let mut bytes = VALID.to_vec();
            bytes.splice(at..VALID.len().min(at + removed), added);
            if let Ok(Some(request)) = Request::parse(&bytes) {
                prop_assert!(request.login().is_none_or(|(user, _)| !user.is_empty()));
            }
        }
    }
}
