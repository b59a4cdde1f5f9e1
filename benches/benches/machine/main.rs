//! The real server on a simulated machine with up to 128 processors. `benches/README.md` describes the model and the options.

#![allow(clippy::print_stdout, reason = "the tables are the result")]

mod clients;
mod costs;
mod run;
mod workload;

use std::time::Duration;

use darter_benches::Failure;
use darter_benches::chart::Curves;
use darter_benches::contestant::Contestant;
use darter_benches::network::Network;
use darter_benches::pipelines::Pipelines;
use darter_benches::processors::Processors;
use darter_benches::sample::Sample;
use darter_benches::table::{Table, figure};
use darter_benches::template::Template;
use run::{Case, Figures, Run};
use runtime::load::running_time;
use runtime::simulation::Costs;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use workload::{VALUE, WORKLOADS};

/// Arguments of the form `name=value`.
struct Options(Vec<String>);

impl Options {
    fn take(&mut self, name: &str) -> Option<String> {
        let index = self
            .0
            .iter()
            .position(|word| word.split('=').next() == Some(name))?;
        Some(
            self.0
                .remove(index)
                .split_once('=')
                .unwrap_or_default()
                .1
                .to_owned(),
        )
    }

    fn numbers<T: std::str::FromStr>(
        &mut self,
        name: &str,
        default: &str,
    ) -> Result<Vec<T>, Failure> {
        let text = self.take(name).unwrap_or(default.to_owned());
        let numbers = text
            .split_terminator(',')
            .map(str::parse)
            .collect::<Result<_, _>>();
        numbers.map_err(|_| format!("{name} takes numbers, not {text}").into())
    }

    fn number<T: std::str::FromStr>(&mut self, name: &str) -> Result<Option<T>, Failure> {
        Ok(self.numbers(name, "")?.pop())
    }

    /// Takes the options of a case. All that are left then are parameters of the server.
    fn into_case(mut self, costs: Costs, processors: u16) -> Result<Case, Failure> {
        let line = |word: &String| word.replacen('=', " ", 1) + "\n";
        Ok(Case {
            costs,
            processors,
            sockets: self.number("sockets")?,
            cores: self.number("cores")?,
            quota: self.number("quota")?,
            neighbours: self.number("neighbours")?.unwrap_or(0),
            workload: WORKLOADS[0],
            keys: self.number("keys")?.unwrap_or(1_000_000),
            connections: self.number("connections")?.unwrap_or(1024),
            depth: 1,
            is_local: self.take("local").is_some(),
            parameters: self.0.iter().map(line).collect(),
        })
    }
}

fn main() -> Result<(), Failure> {
    let mut options = Options(std::env::args().skip(1).collect());
    // Cargo passes this to benchmarks, but not when it runs them as tests.
    if options.take("--bench").is_none() {
        return Ok(());
    }
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )?;
    let costs = costs::given_or_measured(&options.take("costs").unwrap_or_default())?;
    let costs = costs.times(options.number("factor")?.unwrap_or(1.0));
    println!("costs={}\n", costs::text(costs));
    let sizes = options.numbers("processors", "1,2,4,8,16,32,64,128")?;
    let depths = options.numbers("pipelines", "1,16")?;
    let names = options.take("workloads").unwrap_or("get".into());
    let program = options.take("check");
    let step_to = options.number("step")?;
    let charts = options.take("charts");
    let time = options.number("time")?.unwrap_or(1.0);
    let common = options.into_case(costs, *sizes.last().ok_or("processors needs a number")?)?;
    let mut curves = Vec::new();
    for name in names.split_terminator(',') {
        let workload = *WORKLOADS
            .iter()
            .find(|workload| workload.name == name)
            .ok_or(format!("no workload is called {name}"))?;
        for &depth in &depths {
            let case = Case {
                workload,
                depth,
                ..common.clone()
            };
            let title = format!("{name}, pipelines of {depth}");
            let table = match (&program, step_to) {
                (Some(program), _) => check(&title, &case, program)?,
                (None, Some(rate)) => step(&title, &case, rate)?,
                (None, None) => scale(&title, &case, &sizes, time, &mut curves)?,
            };
            println!("{}", table.markdown());
        }
    }
    charts.map_or(Ok(()), |directory| draw(&directory, &sizes, &curves))
}

/// The results of one workload, by the size of the machine.
struct Curve {
    name: String,
    points: Vec<Point>,
}

/// The results on one machine.
struct Point {
    figures: Figures,
    /// The rate as a multiple of that on the smallest machine.
    ratio: f64,
}

/// The median of several rounds. The speed of the real machine drifts, so each round also measures the smallest simulated one.
fn compare(run: &Run, smallest: Option<&Run>, length: Duration, time: f64) -> Point {
    const ROUNDS: u32 = 5;
    // One saturated core answers all its clients at once, after up to 30 ms.
    const ON_SMALLEST: Duration = Duration::from_millis(300);
    let round = |_| {
        let figures = run.pass(length / ROUNDS);
        let ratio = smallest.map_or(1.0, |smallest| {
            figures.rate / smallest.pass(ON_SMALLEST.mul_f64(time)).rate
        });
        Point { figures, ratio }
    };
    let mut rounds: Vec<Point> = (0..ROUNDS).map(round).collect();
    rounds.sort_by(|one, other| {
        // On the smallest machine all ratios are 1.
        let by_rate = one.figures.rate.total_cmp(&other.figures.rate);
        one.ratio.total_cmp(&other.ratio).then(by_rate)
    });
    rounds.swap_remove(rounds.len() / 2)
}

const SCALE_COLUMNS: [&str; 13] = [
    "processors",
    "sockets",
    "serving",
    "holding",
    "1000/s",
    "ratio",
    "p99 us",
    "CPU us",
    "messages",
    "loans",
    "ticks",
    "changes",
    "real s",
];

/// Measures the highest rate on machines of these sizes. `time` multiplies all periods.
fn scale(
    title: &str,
    case: &Case,
    sizes: &[u16],
    time: f64,
    curves: &mut Vec<Curve>,
) -> Result<Table, Failure> {
    let mut table = Table::new(&format!("Simulated: {title}"), &SCALE_COLUMNS);
    let mut points: Vec<Point> = Vec::new();
    let mut smallest: Option<Run> = None;
    let period = |millis| Duration::from_millis(millis).mul_f64(time);
    for &processors in sizes {
        let began = running_time();
        let case = Case {
            processors,
            ..case.clone()
        };
        let run = Run::start(&case)?;
        let millis = (1500 / u64::from(processors)).max(40);
        let calm = millis.clamp(if processors > 32 { 100 } else { 250 }, 500);
        run.settle(period(calm), period(1000));
        let before = run.info();
        let point = compare(&run, smallest.as_ref(), period(millis), time);
        let Point { figures, ratio } = &point;
        let after = run.info();
        let growth = |field| after.number(field) - before.number(field);
        let for_each = |field| growth(field) / growth("total_commands_processed");
        let cores = [
            processors.into(),
            case.sockets().into(),
            after.number("darter_serving_cores"),
            after.number("darter_holding_cores"),
        ];
        let mut cells = Vec::from(cores.map(|count| count.to_string()));
        cells.extend([figures.rate / 1000.0, *ratio, figures.p99, figures.cpu].map(figure));
        cells.extend(
            [
                "total_core_messages",
                "total_core_loans",
                "eventloop_cycles",
            ]
            .map(for_each)
            .map(figure),
        );
        cells.push(growth("total_core_reassignments").to_string());
        cells.push(figure((running_time() - began).as_secs_f64()));
        table.row(cells);
        points.push(point);
        smallest.get_or_insert(run);
    }
    curves.push(Curve {
        name: title.to_owned(),
        points,
    });
    Ok(table)
}

/// Offers a tenth of `rate`, and then all of it.
fn step(title: &str, case: &Case, rate: f64) -> Result<Table, Failure> {
    let columns = [
        "until ms",
        "serving",
        "holding",
        "1000/s",
        "p99 us",
        "changes so far",
    ];
    let mut table = Table::new(&format!("Simulated step at 0 ms: {title}"), &columns);
    let run = Run::start(case)?;
    run.offer(rate / 10.0);
    let mut now = -5000_i64;
    for end in [-1000, 0, 50, 100, 150, 200, 250, 1000, 3000, 5000, 7000] {
        if now == 0 {
            run.offer(rate);
        }
        let figures = run.pass(Duration::from_millis(now.abs_diff(end)));
        let info = run.info();
        let [serving, holding, changes] = [
            "darter_serving_cores",
            "darter_holding_cores",
            "total_core_reassignments",
        ]
        .map(|field| info.number(field).to_string());
        table.row(vec![
            end.to_string(),
            serving,
            holding,
            figure(figures.rate / 1000.0),
            figure(figures.p99),
            changes,
        ]);
        now = end;
    }
    Ok(table)
}

/// Compares the model with real runs of `program`. Both have two processors, which they share with their clients.
fn check(title: &str, case: &Case, program: &str) -> Result<Table, Failure> {
    let columns = [
        "cores",
        "real 1000/s",
        "model / real",
        "real CPU us",
        "model / real",
    ];
    let mut table = Table::new(&format!("The model against real runs: {title}"), &columns);
    let network = Network::new()?;
    for cores in [1, 2, 4, 16, 64] {
        let holders = if cores > 4 { cores / 4 } else { cores };
        let flags = [
            "--serving-cores",
            &cores.to_string(),
            "--holding-cores",
            &holders.to_string(),
        ];
        let contestant =
            Contestant::new("darter", program.as_ref(), &flags).under(&["chrt", "-b", "0"]);
        let server = network
            .servers
            .start(&contestant, cores, &Processors::first(2))?;
        let real = network.clients.run(|| {
            Processors::first(2).stay()?;
            server.connect()?.load(case.keys, VALUE.as_bytes())?;
            let command = case
                .workload
                .command
                .replace('@', "key:__rand_int__")
                .replace("value", VALUE);
            let template =
                Template::repeating(&[command.split(' ').collect()], case.depth, case.keys);
            let mut pipelines = Pipelines::of(template, case.connections, &server)?;
            let samples = (0..3).map(|_| pipelines.run(Duration::from_millis(500)));
            Ok(Sample::median(&samples.collect::<Result<Vec<_>, _>>()?))
        })?;
        drop(server);
        let parameters = format!("serving-cores {cores}\nholding-cores {holders}\n");
        let run = Run::start(&Case {
            processors: 2,
            cores: Some(cores),
            is_local: true,
            parameters,
            ..case.clone()
        })?;
        run.pass(Duration::from_millis(300));
        let model = run.pass(Duration::from_millis(500));
        let mut cells = vec![cores.to_string()];
        cells.extend(
            [
                real.seen.rate / 1000.0,
                model.rate / real.seen.rate,
                real.cpu,
                model.cpu / real.cpu,
            ]
            .map(figure),
        );
        table.row(cells);
    }
    Ok(table)
}

fn draw(directory: &str, sizes: &[u16], curves: &[Curve]) -> Result<(), Failure> {
    let write = |file: &str, axis, value: fn(&Point) -> f64| {
        let points = |curve: &Curve| {
            let point = |(size, point): (&u16, _)| [f64::from(*size), value(point)];
            (
                curve.name.clone(),
                sizes.iter().zip(&curve.points).map(point).collect(),
            )
        };
        let chart = Curves {
            title: "Simulated, not measured on a real machine".to_owned(),
            axes: ["simulated processors", axis],
            curves: curves.iter().map(points).collect(),
        };
        std::fs::write(format!("{directory}/{file}.svg"), chart.svg())
    };
    write(
        "simulated-rate",
        "rate, as a multiple of one processor's",
        |point| point.ratio,
    )?;
    Ok(write(
        "simulated-p99",
        "p99 in ms, at the highest rate",
        |point| point.figures.p99 / 1000.0,
    )?)
}
