//! The facts by which every report names a client. They are copied when the event happens, as the client may leave or change them.

use engine::session::client::options::ClientOptions;
use engine::user_data::UserData;
use runtime::net::PeerAddr;
use std::fmt;

/// Number of bytes that reports keep of each name. Clients choose their names, at any length.
pub const MAX_NAME_BYTES: usize = 256;

/// A client at one moment. It is displayed with the fields of CLIENT LIST.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientIdentity {
    /// Its CLIENT ID; 0 if the client is unknown.
    pub id: u64,
    /// Address and port.
    pub peer: String,
    /// Name set with CLIENT SETNAME.
    pub name: Box<[u8]>,
    /// Name of its ACL user.
    pub user: Box<[u8]>,
    /// Name of its library, set with CLIENT SETINFO.
    pub lib_name: Box<[u8]>,
    /// Version of that library.
    pub lib_version: Box<[u8]>,
}

impl ClientIdentity {
    /// Copies the facts of a connected client.
    pub fn new(id: u64, peer: &PeerAddr, user: &[u8], options: &ClientOptions) -> Self {
        ClientIdentity {
            id,
            peer: peer.to_string(),
            name: shortened(options.name()).into(),
            user: shortened(user).into(),
            lib_name: shortened(&options.lib_name).into(),
            lib_version: shortened(&options.lib_version).into(),
        }
    }

    /// The address without its port.
    pub fn host(&self) -> &str {
        self.peer
            .rsplit_once(':')
            .map_or(&self.peer, |(host, _)| host)
    }

    /// The text for the log, which follows `hide-user-data-from-log`.
    pub fn logged(&self) -> String {
        self.fields(
            &UserData(self.name.escape_ascii()),
            &UserData(self.user.escape_ascii()),
        )
    }

    fn fields(&self, name: &dyn fmt::Display, user: &dyn fmt::Display) -> String {
        format!(
            "id={} addr={} name={name} user={user} lib-name={} lib-ver={}",
            self.id,
            self.peer,
            self.lib_name.escape_ascii(),
            self.lib_version.escape_ascii()
        )
    }
}

impl fmt::Display for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fields(&self.name.escape_ascii(), &self.user.escape_ascii()))
    }
}

/// The part of a name that reports keep.
pub fn shortened(name: &[u8]) -> &[u8] {
    &name[..name.len().min(MAX_NAME_BYTES)]
}
