//! The sections of INFO and the selection of them by a client.

use super::{
    Report, Text, clients, commands, cores, cpu, key_sizes, keyspace, memory, persistence,
    replication, sentinel, server, stats,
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

/// A section of INFO.
pub(crate) struct Section {
    pub(super) title: &'static str,
    names: &'static [&'static str],
    shown: Shown,
    pub(super) write: Write,
}

const fn section(
    title: &'static str,
    names: &'static [&'static str],
    shown: Shown,
    write: Write,
) -> Section {
    Section {
        title,
        names,
        shown,
        write,
    }
}

/// All sections in the order of INFO.
pub(super) const SECTIONS: &[Section] = &[
    section("Server", &["server"], Shown::Default, server::write),
    section("Clients", &["clients"], Shown::Default, clients::write),
    section("Memory", &["memory"], Shown::Default, memory::write),
    section(
        "Tiering",
        &["tiering"],
        Shown::Default,
        super::tiering::write,
    ),
    section(
        "Persistence",
        &["persistence"],
        Shown::Default,
        persistence::write,
    ),
    section("Stats", &["stats"], Shown::Default, stats::write),
    section(
        "Replication",
        &["replication"],
        Shown::Default,
        replication::write,
    ),
    section("CPU", &["cpu"], Shown::Default, cpu::write),
    section(
        "Modules",
        &["modules", "module_list"],
        Shown::Default,
        super::modules::write,
    ),
    section(
        "Commandstats",
        &["commandstats"],
        Shown::All,
        commands::write_counts,
    ),
    section(
        "Errorstats",
        &["errorstats"],
        Shown::Default,
        commands::write_errors,
    ),
    section(
        "Latencystats",
        &["latencystats"],
        Shown::All,
        commands::write_latencies,
    ),
    section("Cluster", &["cluster"], Shown::Default, |report, text| {
        text.switch(
            "cluster_enabled",
            report.settings.cluster.answers_as_cluster(),
        )
        .gauge("redis_cluster_enabled");
    }),
    section("Keyspace", &["keyspace"], Shown::Default, keyspace::write),
    section(
        "Keysizes",
        &["keysizes"],
        Shown::SinceRedis8,
        key_sizes::write,
    ),
    section(
        "Memcached",
        &["memcached"],
        Shown::ByName,
        super::memcached::write,
    ),
    section(
        "Search",
        &["search"],
        Shown::Everything,
        super::search::write,
    ),
    section("Cores", &["cores"], Shown::Everything, cores::write),
];

/// Sections of a Sentinel. `default`, `all` and `everything` select all of them.
pub(super) const SENTINEL_SECTIONS: &[Section] = &[
    section("Server", &["server"], Shown::Default, server::write),
    section("Clients", &["clients"], Shown::Default, clients::write),
    section("Stats", &["stats"], Shown::Default, |report, text| {
        stats::write(report, text);
        // Scripts search the section `Sentinel` for the word `status` to find the primary.
        let fails = report.sentinel.iter().any(|it| it.is_save_failing);
        text.line(
            "sentinel_last_save_status",
            if fails { "err" } else { "ok" },
        )
        .gauge("darter_sentinel_last_save_status");
    }),
    section("CPU", &["cpu"], Shown::Default, cpu::write),
    section("Sentinel", &["sentinel"], Shown::Default, sentinel::write),
];

/// Sections selected by a client.
pub struct Wanted {
    names: Vec<String>,
}

impl Wanted {
    /// Reads the arguments of INFO. Without arguments `default` is selected; unknown names select nothing.
    pub fn read(args: &Args<'_>) -> Self {
        let words = args.skip(1);
        let mut names: Vec<String> = words
            .iter()
            .map(|word| String::from_utf8_lossy(word).to_ascii_lowercase())
            .collect();
        if names.is_empty() {
            names.push("default".to_owned());
        }
        Wanted { names }
    }

    fn has(&self, name: &str) -> bool {
        self.names.iter().any(|wanted| wanted == name)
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
        shown || section.names.iter().any(|name| self.has(name))
    }

    /// True if section Replication is selected.
    pub fn holds_replication(&self) -> bool {
        self.holds_any(&["Replication"])
    }

    /// True if statistics by command are selected. They are copied from the cores only then.
    pub fn holds_commands(&self) -> bool {
        self.holds_any(&["Commandstats", "Latencystats"])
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
        let wanted = Wanted::read(&words.as_args());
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
        assert_eq!(titles("info everything").len(), 17);
        assert_eq!(titles("info keyspace CPU nope"), ["CPU", "Keyspace"]);
        assert_eq!(titles("info default cores").len(), 14);
        assert!(titles("info nope").is_empty());
    }
}
