//! Hello messages, by which Sentinels find each other and spread configurations.
//!
//! ```text
//! 10.0.0.9,26379,<id of the sender>,5,mymaster,10.0.0.1,6379,3
//! ip      ,port ,id                ,e,group   ,primary's ip,port,config epoch        e: current epoch
//! ```

use super::address::Address;
use super::election::HIGHEST_EPOCH;

/// Length of the longest id, in bytes. Redis's have 40 digits.
const LONGEST_ID: usize = 64;

/// A hello message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    /// Address of the sender.
    pub(super) sender: Address,
    /// Id of the sender.
    pub(super) id: String,
    /// Current epoch of the sender.
    pub(super) epoch: u64,
    /// Name of the group.
    pub(super) group: String,
    /// Address of the group's primary.
    pub(super) primary: Address,
    /// Epoch in which the primary got its role.
    pub(super) config_epoch: u64,
}

impl Hello {
    /// Parses a message. None if it is malformed.
    pub(super) fn parse(message: &[u8]) -> Option<Hello> {
        let fields: Vec<&str> = std::str::from_utf8(message).ok()?.split(',').collect();
        let [
            ip,
            port,
            id,
            epoch,
            group,
            primary_ip,
            primary_port,
            config_epoch,
        ] = fields[..]
        else {
            return None;
        };
        let epoch_of = |text: &str| text.parse().ok().filter(|epoch| *epoch <= HIGHEST_EPOCH);
        Some(Hello {
            sender: Address::new(ip, port.parse().ok()?)?,
            id: is_id(id).then(|| id.to_owned())?,
            epoch: epoch_of(epoch)?,
            group: group.to_owned(),
            primary: Address::new(primary_ip, primary_port.parse().ok()?)?,
            config_epoch: epoch_of(config_epoch)?,
        })
    }
}

/// True if `id` can be the id of a Sentinel.
pub(super) fn is_id(id: &str) -> bool {
    !id.is_empty() && id.len() <= LONGEST_ID && id.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ID: &str = "0123456789012345678901234567890123456789";

    #[test]
    fn a_message_has_eight_fields() {
        let message = format!("10.0.0.9,26379,{ID},5,mymaster,10.0.0.1,6379,3");
        let hello = Hello::parse(message.as_bytes()).expect("a valid message");
        assert_eq!(
            hello.sender,
            Address::new("10.0.0.9", 26379).expect("an address")
        );
        assert_eq!((hello.id.as_str(), hello.epoch), (ID, 5));
        assert_eq!((hello.group.as_str(), hello.config_epoch), ("mymaster", 3));
        assert_eq!(hello.primary.host(), "10.0.0.1");
        assert_eq!(Hello::parse(format!("{message},7").as_bytes()), None);
        assert_eq!(Hello::parse(message.replace(",3", "").as_bytes()), None);
        assert_eq!(
            Hello::parse(message.replace("26379", "-1").as_bytes()),
            None
        );
        assert_eq!(Hello::parse(message.replace(ID, "a b").as_bytes()), None);
    }

    proptest! {
        #[test]
        fn any_bytes_can_be_parsed(message: Vec<u8>) {
            Hello::parse(&message);
        }

        #[test]
        fn any_fields_can_be_parsed(fields in prop::collection::vec("[0-9a-z.:-]{0,12}", 8)) {
            Hello::parse(fields.join(",").as_bytes());
        }
    }
}
