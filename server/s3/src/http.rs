//! HTTP with time limits and retries.

use crate::profile::{Profile, read_file};
use crate::proxy::proxy_for;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use ureq::http::{Request, Response, StatusCode};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, AsSendBody, Body};

const CONNECTING_TIME: Duration = Duration::from_secs(15);
/// Longest time in which a request may make no progress.
const SILENCE: Duration = Duration::from_secs(30);
/// Time limit for a whole request. Completing a large upload takes minutes.
pub(crate) const REQUEST_TIME: Duration = Duration::from_secs(900);
/// The pauses between this many attempts add up to 25 seconds.
const ATTEMPTS: u32 = 9;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// Largest body of an answer, in bytes.
pub(crate) const LARGEST_BODY: u64 = 16 << 20;
/// Codes of errors that may pass, although their status does not say so.
const PASSING: [&str; 4] = [
    "RequestTimeout",
    "BadDigest",
    "Throttling",
    "IDPCommunicationError",
];

pub(crate) type Answer = Response<Vec<u8>>;

pub(crate) struct Http {
    agent: Agent,
    attempts: u32,
}

/// The ways in which a request differs from the usual.
#[derive(Clone, Copy, Default)]
pub(crate) struct Handling {
    /// True for the agent beside a container, whose token no proxy may see.
    pub(crate) avoids_proxy: bool,
    /// True if a failure is not worth the time of further attempts.
    pub(crate) is_tried_once: bool,
    /// True for the end of an upload. A store may be silent while it works, and may send its status before it knows the result.
    pub(crate) completes_upload: bool,
}

/// A failed attempt.
enum Failure {
    Passing(io::Error),
    Final(io::Error),
}

/// The text of the first element with this name.
pub(crate) fn element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    rest.split('<').next().map(str::trim)
}

pub(crate) fn header<'a>(answer: &'a Answer, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

fn trusted_roots(profile: &Profile) -> io::Result<RootCerts> {
    let system = || Some(openssl_probe::probe().cert_file?.display().to_string());
    let text = profile
        .setting("ca_bundle")
        .or_else(system)
        .map(|path| read_file(&path))
        .transpose()?
        .unwrap_or_default();
    let mut roots = Vec::new();
    for item in parse_pem(text.as_bytes()) {
        if let PemItem::Certificate(root) = item.map_err(io::Error::other)? {
            roots.push(root.to_owned());
        }
    }
    Ok(RootCerts::new_with_certs(&roots))
}

impl Http {
    pub(crate) fn new(profile: &Profile) -> io::Result<Http> {
        let tls = TlsConfig::builder()
            .root_certs(trusted_roots(profile)?)
            .unversioned_rustls_crypto_provider(Arc::new(
                rustls::crypto::aws_lc_rs::default_provider(),
            ));
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_connect(Some(CONNECTING_TIME))
            .timeout_per_write(Some(SILENCE))
            .timeout_global(Some(REQUEST_TIME));
        let attempts = profile
            .setting("max_attempts")
            .map_or(Ok(ATTEMPTS), |text| text.parse());
        let attempts =
            attempts.map_err(|_| io::Error::other("AWS_MAX_ATTEMPTS must be a number"))?;
        Ok(Http {
            agent: config.build().into(),
            attempts,
        })
    }

    /// Sends a request until it succeeds. `build` makes it anew for each attempt, so that its signature is fresh.
    ///
    /// # Errors
    /// The last failure. Only the status 404 has the kind `NotFound`, and only 403 `PermissionDenied`.
    pub(crate) fn send<'b>(
        &self,
        handling: Handling,
        build: &dyn Fn() -> io::Result<Request<&'b [u8]>>,
    ) -> io::Result<Answer> {
        let mut attempt = 1;
        loop {
            // A missing file with credentials must not look like a missing object.
            match self.attempt(build().map_err(io::Error::other)?, handling) {
                Ok(answer) => return Ok(answer),
                Err(Failure::Passing(_)) if attempt < self.attempts && !handling.is_tried_once => {
                    std::thread::sleep(FIRST_PAUSE * (1 << (attempt - 1).min(8)))
                }
                Err(Failure::Passing(error) | Failure::Final(error)) => return Err(error),
            }
            attempt += 1;
        }
    }

    fn run(
        &self,
        request: Request<impl AsSendBody>,
        handling: Handling,
    ) -> Result<Response<Body>, ureq::Error> {
        let proxy = if handling.avoids_proxy {
            None
        } else {
            proxy_for(request.uri())
                .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?
        };
        let silence = (!handling.completes_upload).then_some(SILENCE);
        let configured = self
            .agent
            .configure_request(request)
            .proxy(proxy)
            .timeout_per_read(silence);
        self.agent.run(configured.build())
    }

    fn attempt(&self, request: Request<&[u8]>, handling: Handling) -> Result<Answer, Failure> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let is_post = request.method() == "POST";
        let cut = |error: ureq::Error| match error {
            ureq::Error::BadUri(_) => {
                Failure::Final(io::Error::other("an endpoint needs the form https://HOST"))
            }
            // TLS reports a wrong certificate in this way.
            ureq::Error::Io(error) if error.kind() == ErrorKind::InvalidData => {
                Failure::Final(io::Error::other(format!("{host}: {error}")))
            }
            error => Failure::Passing(io::Error::other(format!("{host}: {error}"))),
        };
        let sent = if is_post || request.method() == "PUT" {
            self.run(request, handling)
        } else {
            self.run(request.map(drop), handling)
        };
        let (head, mut body) = sent.map_err(cut)?.into_parts();
        let body = body
            .with_config()
            .limit(LARGEST_BODY)
            .read_to_vec()
            .map_err(cut)?;
        // The status of a POST is sent before its work is done.
        let lacks_result = is_post && {
            let text = String::from_utf8_lossy(&body);
            element(&text, "Code").is_some()
                || handling.completes_upload && !text.contains("CompleteMultipartUploadResult")
        };
        if head.status.is_success() && !lacks_result {
            return Ok(Response::from_parts(head, body));
        }
        Err(refusal(&host, &Response::from_parts(head, body)))
    }
}

fn refusal(host: &str, answer: &Answer) -> Failure {
    let (status, body) = (answer.status(), String::from_utf8_lossy(answer.body()));
    let code = element(&body, "Code")
        .or(status.canonical_reason())
        .unwrap_or_default();
    let mut text = format!("{host} answers {} {code:.100}", status.as_u16());
    text.extend(element(&body, "Message").map(|message| format!(": {message:.300}")));
    text.extend(
        header(answer, "x-amz-bucket-region")
            .map(|region| format!(" (the bucket has AWS_REGION={region})")),
    );
    let text = text.replace(char::is_control, " ");
    let may_pass = status.is_success() || status.is_server_error() || PASSING.contains(&code);
    match status {
        StatusCode::NOT_FOUND => Failure::Final(io::Error::new(ErrorKind::NotFound, text)),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT => {
            Failure::Passing(io::Error::other(text))
        }
        _ if may_pass => Failure::Passing(io::Error::other(text)),
        StatusCode::FORBIDDEN => Failure::Final(io::Error::new(ErrorKind::PermissionDenied, text)),
        _ => Failure::Final(io::Error::other(text)),
    }
}
