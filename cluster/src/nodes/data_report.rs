//! A node's state of service, fitness for election and data version. Darter sends them in an extension of each heartbeat:
//!
//! ```text
//!   service=serving,fitness=recent,has_data=1,..      the rest is the text of the version
//! ```

use std::fmt;

use replication::DataVersion;
use replication::lifecycle::Service;

/// The reason that a replica has to stand for election. The later ones are stronger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// None: it can't tell that its data is recent. A primary reports this, too.
    Unproven,
    /// It has followed its primary until a short time ago.
    Recent,
    /// Its primary has restarted with older data.
    Ahead,
}

const SERVICES: [(Service, &str); 4] = [
    (Service::Serving, "service=serving"),
    (Service::Loading, "service=loading"),
    (Service::Comparing, "service=comparing"),
    (Service::Yielding, "service=yielding"),
];
const FITNESSES: [(Fitness, &str); 3] = [
    (Fitness::Unproven, "fitness=unproven"),
    (Fitness::Recent, "fitness=recent"),
    (Fitness::Ahead, "fitness=ahead"),
];

/// A node's report on its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataReport {
    /// A replica also counts as loading during the load of a full sync.
    pub service: Service,
    /// Its reason to stand for election.
    pub fitness: Fitness,
    /// The version of its data.
    pub version: DataVersion,
}

impl DataReport {
    /// None if the text is no report.
    pub fn parse(text: &str) -> Option<DataReport> {
        let has = |wanted: &str| text.split(',').any(|field| field == wanted);
        Some(DataReport {
            service: SERVICES.into_iter().find(|(_, field)| has(field))?.0,
            fitness: FITNESSES.into_iter().find(|(_, field)| has(field))?.0,
            version: DataVersion::parse(text)?,
        })
    }
}

impl fmt::Display for DataReport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let service = SERVICES
            .iter()
            .filter(|(service, _)| *service == self.service);
        let fitness = FITNESSES
            .iter()
            .filter(|(fitness, _)| *fitness == self.fitness);
        for field in service
            .map(|(_, field)| field)
            .chain(fitness.map(|(_, field)| field))
        {
            write!(formatter, "{field},")?;
        }
        self.version.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use replication::version::adapter;

    #[test]
    fn each_report_is_read_back() {
        for (service, _) in SERVICES {
            for (fitness, _) in FITNESSES {
                let report = DataReport {
                    service,
                    fitness,
                    version: adapter::of_offset(7),
                };
                assert_eq!(DataReport::parse(&report.to_string()), Some(report));
            }
        }
        assert_eq!(
            DataReport::parse("service=later,fitness=recent,has_data=1"),
            None
        );
    }
}
