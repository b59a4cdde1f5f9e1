//! The sections of INFO and the selection of them by a client.

use super::audience::Audience;
use super::{
    Report, Text, client_stats, clients, commands, cores, cpu, key_sizes, keyspace, memcached,
    memory, modules, persistence, replication, search, sentinel, server, stats, tiering,
};
use engine::command::args::Args;

/// Writes the lines of a section, without its heading.
type Write = fn(&Report, &mut Text);

/// Arguments of INFO that include a section without naming it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shown {
    /// None, `default`, `all` and `everything`.
    Default,
    /// As `Default`, but with `redis-version 7.2.4` as `ByName`.
    SinceRedis8,
    /// `all` and `everything`.
    All,
    /// Only `everything`.
    Everything,
    /// None of them.
    ByName,
}

/// A section of INFO. Clients select it by its title, in any case.
pub(crate) struct Section {
    pub(super) title: &'static str,
    shown: Shown,
    pub(super) write: Write,
}

const fn section(title: &'static str, shown: Shown, write: Write) -> Section {
    Section {
        title,
        shown,
        write,
    }
}

/// All sections in the order of INFO.
pub(super) const SECTIONS: &[Section] = &[
    section("Server", Shown::Default, server::write),
    section("Clients", Shown::Default, clients::write),
    section("Memory", Shown::Default, memory::write),
    section("Tiering", Shown::Default, tiering::write),
    section("Persistence", Shown::Default, persistence::write),
    section("Stats", Shown::Default, stats::write),
    section("Replication", Shown::Default, replication::write),
    section("CPU", Shown::Default, cpu::write),
    section("Modules", Shown::Default, modules::write),
    section("Commandstats", Shown::All, commands::write_counts),
    section("Errorstats", Shown::Default, commands::write_errors),
    section("Latencystats", Shown::All, commands::write_latencies),
    section("Cluster", Shown::Default, |report, text| {
        text.switch(
            "cluster_enabled",
            report.settings.cluster.answers_as_cluster(),
        )
        .gauge("redis_cluster_enabled");
    }),
    section("Keyspace", Shown::Default, keyspace::write),
    section("Keysizes", Shown::SinceRedis8, key_sizes::write),
    section("Memcached", Shown::ByName, memcached::write),
    section("Search", Shown::Everything, search::write),
    section("Clientstats", Shown::Everything, client_stats::write),
    section("Cores", Shown::Everything, cores::write),
];

/// Sections of a Sentinel. `default`, `all` and `everything` select all of them.
pub(super) const SENTINEL_SECTIONS: &[Section] = &[
    section("Server", Shown::Default, server::write),
    section("Clients", Shown::Default, clients::write),
    section("Stats", Shown::Default, |report, text| {
        stats::write(report, text);
        // Scripts search the section `Sentinel` for the word `status` to find the primary.
        let fails = report.sentinel.iter().any(|it| it.is_save_failing);
        text.line(
            "sentinel_last_save_status",
            if fails { "err" } else { "ok" },
        )
        .gauge("darter_sentinel_last_save_status");
    }),
    section("CPU", Shown::Default, cpu::write),
    section("Sentinel", Shown::Default, sentinel::write),
];

/// Sections selected by a client.
pub struct Wanted {
    names: Vec<String>,
    pub(super) audience: Audience,
}

impl Wanted {
    /// Reads the arguments of INFO. Without arguments `default` is selected; unknown names select nothing.
    pub fn read(args: &Args<'_>, audience: Audience) -> Self {
        let words = args.skip(1);
        let mut names: Vec<String> = words
            .iter()
            .map(|word| String::from_utf8_lossy(word).into_owned())
            .collect();
        if names.is_empty() {
            names.push("default".to_owned());
        }
        Wanted { names, audience }
    }

    fn has(&self, name: &str) -> bool {
        self.names
            .iter()
            .any(|wanted| wanted.eq_ignore_ascii_case(name))
    }

    pub(super) fn holds(&self, section: &Section) -> bool {
        let shown = match section.shown {
            Shown::SinceRedis8 if !config::identity::reports_redis_8() => false,
            Shown::Default | Shown::SinceRedis8 => {
                self.has("default") || self.has("all") || self.has("everything")
            }
            Shown::All => self.has("all") || self.has("everything"),
            Shown::Everything => self.has("everything"),
            Shown::ByName => false,
        };
        shown || self.has(section.title) || section.title == "Modules" && self.has("module_list")
    }

    /// True if section Replication is selected.
    pub fn holds_replication(&self) -> bool {
        self.holds_any(&["Replication"])
    }

    /// True if statistics by command or client are selected. They are copied from the cores only then.
    pub fn holds_commands(&self) -> bool {
        self.holds_any(&["Commandstats", "Latencystats", "Clientstats"])
    }

    fn holds_any(&self, titles: &[&str]) -> bool {
        let mut sections = SECTIONS.iter();
        sections.any(|section| titles.contains(&section.title) && self.holds(section))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn titles(line: &str) -> Vec<&'static str> {
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let wanted = Wanted::read(&words.as_args(), Audience::Info);
        SECTIONS
            .iter()
            .filter(|section| wanted.holds(section))
            .map(|section| section.title)
            .collect()
    }

    #[test]
    fn sections_are_chosen_by_name_or_group() {
        assert_eq!(titles("info").len(), 13);
        assert_eq!(titles("info"), titles("info DEFAULT"));
        assert_eq!(titles("info all").len(), 15);
        assert_eq!(titles("info everything").len(), 18);
        assert_eq!(titles("info keyspace CPU nope"), ["CPU", "Keyspace"]);
        assert_eq!(titles("info default cores").len(), 14);
        assert!(titles("info nope").is_empty());
    }
}
