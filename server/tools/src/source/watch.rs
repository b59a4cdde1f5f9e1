//! Ends a tool's replication link as soon as a server that knows no observers would wait for it, or count it as a copy.

use super::link::Request;
use crate::reach::client::Client;
use crate::reach::reply::figure;
use data::resp::info::{ListedReplica, field, replicas};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(100);
const LACKS_REPLICAS: &str =
    "the server lacks replicas for min-replicas-to-write, and would count this tool as one";

/// The thread that watches ends when this is dropped.
pub(super) struct Watch {
    reason: Arc<OnceLock<&'static str>>,
}

struct Observer {
    client: Client,
    request: Request,
}

impl Watch {
    /// Errors: the link must not be opened.
    pub(super) fn begin(link: &Client, request: Request) -> Result<Watch, String> {
        let mut observer = Observer {
            client: link.another()?,
            request,
        };
        if observer
            .replicas()?
            .is_some_and(|replicas| replicas.are_too_few)
        {
            return Err(LACKS_REPLICAS.to_owned());
        }
        let closer = link.closer()?;
        let reason = Arc::new(OnceLock::new());
        let weak = Arc::downgrade(&reason);
        std::thread::spawn(move || {
            // The watch ends when the server stops answering, as such a server no longer waits for the link.
            while let (Some(reason), Ok(objection)) = (weak.upgrade(), observer.objection()) {
                if let Some(why) = objection {
                    reason.get_or_init(|| why);
                    return closer.close();
                }
                drop(reason);
                std::thread::sleep(INTERVAL);
            }
        });
        Ok(Watch { reason })
    }

    /// The reason for which it has ended the link, if it has.
    pub(super) fn reason(&self) -> Option<String> {
        self.reason.get().map(|why| (*why).to_owned())
    }
}

/// The replicas that count for `min-replicas-to-write`.
struct GoodReplicas {
    /// True if the servers among them are not enough.
    are_too_few: bool,
    /// True if a tool is among them. It has no port.
    has_tool: bool,
}

impl Observer {
    fn objection(&mut self) -> Result<Option<&'static str>, String> {
        if self
            .client
            .info("server", "shutdown_in_milliseconds")?
            .is_some()
        {
            return Ok(Some("the server shuts down"));
        }
        let is_decisive = self
            .replicas()?
            .is_some_and(|replicas| replicas.are_too_few && replicas.has_tool);
        Ok(is_decisive.then_some(LACKS_REPLICAS))
    }

    /// None if the server does not count its replicas, or will never count this link.
    fn replicas(&mut self) -> Result<Option<GoodReplicas>, String> {
        if self.request == Request::SnapshotOnly {
            return Ok(None);
        }
        let info = self.client.info_section("replication")?.required()?;
        if figure(&info, "min_slaves_good_slaves").is_none()
            || field(&info, "role") != Some("master")
        {
            return Ok(None);
        }
        let mut parameter = |name, usual| {
            self.client
                .parameter(name)
                .ok()
                .and_then(|text| text.parse().ok())
                .unwrap_or(usual)
        };
        let required = parameter("min-replicas-to-write", 1);
        let max_lag = parameter("min-replicas-max-lag", 10);
        let is_good = |replica: &ListedReplica<'_>| {
            replica.is_online && replica.lag.is_some_and(|lag| lag <= max_lag as u64)
        };
        let (tools, servers): (Vec<_>, Vec<_>) = replicas(&info)
            .filter(is_good)
            .partition(|replica| replica.port == 0);
        Ok(Some(GoodReplicas {
            are_too_few: servers.len() < required,
            has_tool: !tools.is_empty(),
        }))
    }
}
