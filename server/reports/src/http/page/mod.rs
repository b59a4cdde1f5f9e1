//! The status page: one document with its style and script, which fills it from `/status.json`.

use super::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sha2::{Digest, Sha256};

const MARKUP: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = concat!(
    include_str!("formats.js"),
    include_str!("charts.js"),
    include_str!("analysis.js"),
    include_str!("page.js")
);

/// The page, with a policy that allows exactly its own style and script.
pub(super) fn response() -> Response {
    let body = format!("{MARKUP}<script>{SCRIPT}</script>\n").replacen(
        "<style>",
        &format!("<style>{STYLE}"),
        1,
    );
    let [style, script] = [STYLE, SCRIPT].map(|text| BASE64_STANDARD.encode(Sha256::digest(text)));
    let mut response = Response::document("text/html", body);
    // With trusted types, browsers refuse to parse a string as markup.
    response.allowed = format!(
        "; style-src 'sha256-{style}'; script-src 'sha256-{script}'; connect-src 'self'; img-src data:; \
         require-trusted-types-for 'script'"
    );
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_parses_no_markup() {
        for sink in ["HTML", "document.write", "DOMParser", "Fragment", "eval("] {
            assert!(!SCRIPT.contains(sink), "{sink}");
        }
    }

    #[test]
    fn the_policy_has_the_hashes_of_what_is_sent() {
        let sent = String::from_utf8(response().to_bytes(false)).expect("it is text");
        for tag in ["style", "script"] {
            let (head, rest) = sent.split_once(&format!("<{tag}>")).expect("it begins");
            let (content, _) = rest.split_once(&format!("</{tag}>")).expect("it ends");
            // Browsers normalize line ends before they hash.
            let hash = BASE64_STANDARD.encode(Sha256::digest(content.replace('\r', "")));
            assert!(head.contains(&format!("{tag}-src 'sha256-{hash}'")));
        }
    }
}
