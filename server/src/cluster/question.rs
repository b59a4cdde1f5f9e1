//! Subcommands of CLUSTER that describe the cluster, and their replies.

use std::collections::HashMap;

use cluster::bus::LinkId;
use cluster::describe::{self, Overview, Traffic};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::resp::reply::ReplyWriter;

use super::settings::endpoint_kind;
use crate::config::Settings;

/// State of the cluster and of the bus at one moment.
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) overview: Overview,
    /// Unsent bytes of the links.
    pub(super) traffic: HashMap<LinkId, Traffic>,
    /// Number of links that were closed because of `cluster-link-sendbuf-limit`.
    pub(super) overflows: u64,
}

/// A subcommand that only reads the state.
#[derive(Debug)]
pub(crate) enum Question {
    Info,
    /// Here and below, `with_tls` is true for a client that needs the TLS ports.
    Nodes {
        with_tls: bool,
    },
    Slots {
        with_tls: bool,
    },
    Shards,
    Links,
    MyId,
    MyGroup,
    /// The replicas of the node with this id.
    Replicas {
        id: Box<[u8]>,
        with_tls: bool,
    },
    /// The number of failure reports about the node with this id.
    FailureReports(Box<[u8]>),
}

impl Question {
    /// Parses a command with the right number of arguments. None for other subcommands.
    pub(crate) fn parse(args: &Args<'_>, with_tls: bool) -> Option<Question> {
        Some(match &args.get(1)?.to_ascii_lowercase()[..] {
            b"info" => Question::Info,
            b"nodes" => Question::Nodes { with_tls },
            b"slots" => Question::Slots { with_tls },
            b"shards" => Question::Shards,
            b"links" => Question::Links,
            b"myid" => Question::MyId,
            b"myshardid" => Question::MyGroup,
            b"replicas" | b"slaves" => Question::Replicas {
                id: args.get(2)?.into(),
                with_tls,
            },
            b"count-failure-reports" => Question::FailureReports(args.get(2)?.into()),
            _ => return None,
        })
    }

    /// Writes the reply.
    ///
    /// # Errors
    /// The command names a node that is unknown, or that has the wrong role.
    pub(crate) fn answer(
        &self,
        description: &Description,
        settings: &Settings,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<(), CommandError> {
        let (overview, kind) = (&description.overview, endpoint_kind(settings));
        match self {
            Question::Info => {
                let text = describe::info(overview, description.overflows);
                reply.verbatim("txt", text.as_bytes());
            }
            Question::Nodes { with_tls } => {
                reply.verbatim("txt", describe::nodes(overview, *with_tls).as_bytes())
            }
            Question::Slots { with_tls } => describe::slots(overview, kind, *with_tls, reply),
            Question::Shards => describe::shards(overview, kind, reply),
            Question::Links => {
                let traffic = |link| description.traffic.get(&link).copied().unwrap_or_default();
                describe::links(overview, traffic, reply);
            }
            Question::MyId | Question::MyGroup => {
                let id = overview.me().and_then(|me| match self {
                    Question::MyId => Some(me.id),
                    _ => me.group,
                });
                match id {
                    Some(id) => reply.bulk(id.as_bytes()),
                    None => reply.null(),
                }
            }
            Question::Replicas { id, with_tls } => {
                let lines =
                    describe::replicas(overview, id, *with_tls).map_err(CommandError::with)?;
                reply.array(lines.len());
                lines.iter().for_each(|line| reply.bulk(line.as_bytes()));
            }
            Question::FailureReports(id) => {
                reply.count(describe::failure_reports(overview, id).map_err(CommandError::with)?);
            }
        }
        Ok(())
    }
}
