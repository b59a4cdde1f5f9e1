//! The word of `REPLCONF capa` by which a replica tells its primary about its data. Other servers ignore unknown words there.

use super::DataVersion;

const PREFIX: &str = "data:";
const NO_PROMOTION: &str = "promotable=0";
const FETCH: &str = "fetches=1";

/// A replica's report on its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The version of the data.
    pub version: DataVersion,
    /// False if its settings or a refused write keep the replica from becoming the primary.
    pub may_be_promoted: bool,
    /// True if the sender is the receiver's primary, which fetches the receiver's newer data.
    pub is_fetching: bool,
}

impl Offer {
    pub(crate) fn to_word(self) -> String {
        let marks = [
            (!self.may_be_promoted, NO_PROMOTION),
            (self.is_fetching, FETCH),
        ];
        let marks = marks.into_iter().filter(|(is_set, _)| *is_set);
        marks.fold(format!("{PREFIX}{}", self.version), |word, (_, mark)| {
            word + "," + mark
        })
    }

    /// None if the word is another capability.
    pub(crate) fn parse(word: &[u8]) -> Option<Offer> {
        let text = std::str::from_utf8(word).ok()?.strip_prefix(PREFIX)?;
        let has = |mark| text.split(',').any(|field| field == mark);
        Some(Offer {
            version: DataVersion::parse(text)?,
            may_be_promoted: !has(NO_PROMOTION),
            is_fetching: has(FETCH),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::tests::any_counter;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_offer_is_read_back(counter in any_counter(), may_be_promoted: bool, is_fetching: bool) {
            let offer = Offer { version: counter.version, may_be_promoted, is_fetching };
            prop_assert_eq!(Offer::parse(offer.to_word().as_bytes()), Some(offer));
        }
    }
}
