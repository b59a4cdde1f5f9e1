//! The state of the server that the machine may read.

use crate::core::context::CoreContext;
use cluster::forwarding::{Division, Facts, Identity};
use engine::command::args::Args;
use engine::command::table::table;
use engine::ordered::OrderedSet;
use engine::resp::command::write_words;
use engine::resp::elements::{array_elements, bulk, element_len};
use lua::Sha;
use peers::link_login::credentials;
use replication::{ReplicationId, ReplicationOffset};

impl Facts for CoreContext {
    fn account(&self) -> Option<(&[u8], &[u8])> {
        let login = &self.settings.replication;
        let user = login.masteruser.as_ref().map(|user| user.as_bytes());
        let password = login.masterauth.as_ref()?.as_bytes();
        Some((user.unwrap_or(b"default"), password))
    }

    fn credentials(&self, identity: &Identity) -> Vec<Vec<u8>> {
        let user = self.users.users.find(&identity.user);
        let password = identity.password.as_ref().map(|password| &*password.0);
        user.map_or_else(Vec::new, |user| credentials(user, password))
    }

    fn is_foreign(&self, history: ReplicationId) -> bool {
        let state = &self.process.replication;
        let was_joined = state.following.report().is_some_and(|it| it.was_joined);
        let own = was_joined.then(|| state.history().id());
        state.is_foreign(own, history)
    }

    fn followed_history(&self) -> Option<ReplicationId> {
        let state = &self.process.replication;
        let report = state.following.report()?;
        (report.was_joined && report.lost.is_none()).then(|| state.history().id())
    }

    fn position(&self) -> (ReplicationId, ReplicationOffset) {
        let history = self.process.replication.history();
        (history.id(), history.offset())
    }

    fn input_lag(&self) -> i64 {
        CoreContext::input_lag(self)
    }

    fn division(&self, args: &Args<'_>) -> Option<Division> {
        Division::of(table().resolve(args).ok()?, args).filter(|_| self.settings.plain.split)
    }

    fn write_scripts(&self, mut requests: &[u8], out: &mut Vec<u8>) {
        let mut names = OrderedSet::new();
        while let Some(len) = element_len(requests) {
            let words = array_elements(&requests[..len]);
            names.extend(words.get(1).and_then(|word| Sha::parse(bulk(word)?)));
            requests = &requests[len..];
        }
        let cache = &self.process.scripting.cache;
        let scripts: Vec<_> = names.into_iter().filter_map(|sha| cache.get(sha)).collect();
        let mut words: Vec<&[u8]> = vec![b"FORWARD", b"SCRIPTS"];
        words.extend(scripts.iter().map(|script| &*script.text));
        write_words(out, &words);
    }
}
