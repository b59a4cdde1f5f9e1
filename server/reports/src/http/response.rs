//! Responses, with the headers that keep other web sites from using them.

/// Content security policy that allows nothing. The page adds its own script and style.
const POLICY: &str =
    "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

/// Status of a response.
#[derive(Clone, Copy)]
pub(super) enum Status {
    Ok,
    BadRequest,
    NeedsLogin,
    Forbidden,
    NotFound,
    WrongMethod,
    TooLarge,
    Unavailable,
}

impl Status {
    /// The end of the first line, and the header that the status requires.
    fn lines(self) -> &'static str {
        match self {
            Status::Ok => "200 OK",
            Status::BadRequest => "400 Bad Request",
            Status::NeedsLogin => {
                "401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"Darter\", charset=\"UTF-8\""
            }
            Status::Forbidden => "403 Forbidden",
            Status::NotFound => "404 Not Found",
            Status::WrongMethod => "405 Method Not Allowed\r\nAllow: GET, HEAD",
            Status::TooLarge => "431 Request Header Fields Too Large",
            Status::Unavailable => "503 Service Unavailable",
        }
    }
}

/// A response. Its headers contain nothing of the request.
#[derive(Clone)]
pub(super) struct Response {
    status: Status,
    media_type: &'static str,
    /// Further directives of the content security policy, each after a semicolon.
    pub(super) allowed: String,
    body: String,
}

impl Response {
    pub(super) fn document(media_type: &'static str, body: String) -> Self {
        Response {
            status: Status::Ok,
            media_type,
            allowed: String::new(),
            body,
        }
    }

    /// A response of one line.
    pub(super) fn text(status: Status, line: &str) -> Self {
        Response {
            status,
            ..Response::document("text/plain", format!("{line}\n"))
        }
    }

    pub(super) fn to_bytes(&self, is_head: bool) -> Vec<u8> {
        let text = format!(
            "HTTP/1.1 {}\r\n\
             Content-Type: {}; charset=utf-8\r\n\
             Content-Length: {}\r\n\
             Content-Security-Policy: {POLICY}{}\r\n\
             Cross-Origin-Resource-Policy: same-origin\r\n\
             X-Content-Type-Options: nosniff\r\n\
             Cache-Control: no-store\r\n\
             Connection: close\r\n\r\n{}",
            self.status.lines(),
            self.media_type,
            self.body.len(),
            self.allowed,
            if is_head { "" } else { &self.body }
        );
        text.into_bytes()
    }
}
