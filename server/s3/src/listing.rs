//! Reads one page of a bucket's listing. Namespaces are ignored, as by AWS's own tools: Google's store has its own, and others none.

use xmlparser::{ElementEnd, Token, Tokenizer};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// The keys of objects, and the prefixes that stand for directories.
    pub(crate) keys: Vec<String>,
    pub(crate) next: Option<NextPage>,
}

/// The parameter of a query that asks for the next page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextPage {
    Token(String),
    /// The store knows only the first version of listings, which goes on after a key.
    Marker(String),
}

/// An element without inner ones.
struct Leaf {
    /// The names from the root on, with slashes between them.
    path: String,
    text: String,
}

/// Replaces references such as `&amp;` and `&#34;`.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('&');
    let mut plain = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = part.split_once(';')?;
        plain.push(match name {
            "amp" => '&',
            "lt" => '<',
            "gt" => '>',
            "quot" => '"',
            "apos" => '\'',
            _ => char::from_u32(match name.strip_prefix("#x") {
                Some(digits) => u32::from_str_radix(digits, 16).ok()?,
                None => name.strip_prefix('#')?.parse().ok()?,
            })?,
        });
        plain.push_str(rest);
    }
    Some(plain)
}

/// None unless it is a whole document with the root `ListBucketResult`. A page that was cut must not look like a short listing.
fn leaves(xml: &str) -> Option<Vec<Leaf>> {
    let mut found = Vec::new();
    let mut path = Vec::new();
    let mut text = String::new();
    for token in Tokenizer::from(xml) {
        match token.ok()? {
            Token::ElementStart { local, .. } => {
                path.push(local.as_str());
                text.clear();
            }
            Token::Text { text: escaped } => text += &unescape(escaped.as_str())?,
            Token::Cdata { text: plain, .. } => text += plain.as_str(),
            Token::ElementEnd { end, .. } if end != ElementEnd::Open => {
                if path == ["ListBucketResult"] {
                    return Some(found);
                }
                found.push(Leaf {
                    path: path.get(1..)?.join("/"),
                    text: std::mem::take(&mut text),
                });
                path.pop();
            }
            _ => {}
        }
    }
    None
}

impl Page {
    /// None if this is no listing.
    pub(crate) fn parse(xml: &str) -> Option<Page> {
        let leaves = leaves(xml)?;
        let text_of = |path: &str| {
            let found = leaves.iter().find(|leaf| leaf.path == path);
            found
                .map(|leaf| leaf.text.as_str())
                .filter(|text| !text.is_empty())
        };
        // Some stores ignore the request for encoded keys.
        let is_encoded = text_of("EncodingType") == Some("url");
        let decoded = |key: &str| {
            if !is_encoded {
                return key.to_owned();
            }
            let query = format!("={}", key.replace('&', "%26"));
            url::form_urlencoded::parse(query.as_bytes())
                .map(|(_, value)| value)
                .collect()
        };
        let is_key = |leaf: &&Leaf| matches!(&*leaf.path, "Contents/Key" | "CommonPrefixes/Prefix");
        let keys = Vec::from_iter(leaves.iter().filter(is_key).map(|leaf| decoded(&leaf.text)));
        let next = match (text_of("IsTruncated"), text_of("NextContinuationToken")) {
            (Some("false"), _) | (None, None) => None,
            (_, Some(token)) => Some(NextPage::Token(token.to_owned())),
            (Some(_), None) => {
                let marker = text_of("NextMarker").map(decoded);
                Some(NextPage::Marker(
                    marker.or_else(|| keys.iter().max().cloned())?,
                ))
            }
        };
        Some(Page { keys, next })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn listing(attributes: &str, inner: &str) -> String {
        format!(
            "<?xml version='1.0'?><ListBucketResult {attributes}><Prefix>p/</Prefix>{inner}</ListBucketResult>"
        )
    }

    #[test]
    fn a_cut_listing_names_its_next_page_in_either_version() {
        let next = |inner: &str| Page::parse(&listing("", inner)).map(|page| page.next);
        let cut = "<IsTruncated>true</IsTruncated>";
        assert_eq!(
            next("<IsTruncated>false</IsTruncated><NextContinuationToken/>"),
            Some(None)
        );
        assert_eq!(
            next(&format!(
                "{cut}<NextContinuationToken>a&amp;b</NextContinuationToken>"
            )),
            Some(Some(NextPage::Token("a&b".to_owned())))
        );
        assert_eq!(
            next(&format!("{cut}<Contents><Key>k</Key></Contents>")),
            Some(Some(NextPage::Marker("k".to_owned())))
        );
        assert_eq!(next(cut), None);
        assert_eq!(Page::parse("<html><body/></html>"), None);
    }

    proptest! {
        #[test]
        fn keys_survive_each_namespace_and_encoding_but_no_cut(key in "[a-c +%&<=é/]{1,12}", is_encoded: bool, cut: prop::sample::Index) {
            let (encoding, text) = if is_encoded {
                ("<EncodingType>url</EncodingType>", url::form_urlencoded::byte_serialize(key.as_bytes()).collect())
            } else {
                ("", key.replace('&', "&amp;").replace('<', "&#x3c;"))
            };
            let inner = format!("<Contents><Key>{text}</Key></Contents><CommonPrefixes><Prefix>{text}</Prefix></CommonPrefixes>{encoding}");
            for namespace in ["", "xmlns='http://doc.s3.amazonaws.com/2006-03-01'"] {
                let xml = listing(namespace, &inner);
                prop_assert_eq!(Page::parse(&xml).map(|page| page.keys), Some(vec![key.clone(); 2]));
                prop_assert_eq!(Page::parse(&String::from_utf8_lossy(&xml.as_bytes()[..cut.index(xml.len())])), None);
            }
        }
    }
}
