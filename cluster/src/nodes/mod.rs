//! The nodes of a cluster, as one of them knows them.

mod data_report;
mod endpoint;
mod flags;
mod forgotten;
mod id;
mod info;
mod member_records;
mod node;
mod table;
mod text;

pub use data_report::{DataReport, Fitness};
pub use endpoint::{ClientEndpoint, Endpoint};
pub use flags::NodeFlags;
pub use forgotten::Forgotten;
pub use id::{GroupId, NodeId};
pub use info::NodeInfo;
pub use member_records::MemberRecords;
pub use node::{Contact, Health, Node, Report, Role, Vote};
pub use table::{NodeKey, Table};
pub use text::{Address, HostName, NodeName};
