//! Many waiting clients: the cost of a job and of a change of the layout, and their moves to other cores.

use darter_tests::hand_driven::{ClientId, HandDriven};
use darter_tests::instructions::with_counter;

const CORES: u16 = 8;
/// The commands of workers. `#` stands for a worker's number.
const MOVE: &str = "BLMOVE jobs own:# LEFT LEFT 0";
const POP: &str = "BLPOP jobs own:# 0";

struct Scene {
    server: HandDriven,
    operator: ClientId,
    workers: Vec<ClientId>,
}

impl Scene {
    fn new(serving: u16, workers: usize, line: &str) -> Self {
        let mut server = HandDriven::with_layouts(CORES, serving);
        let operator = server.connect();
        let workers: Vec<_> = (0..workers).map(|_| server.connect()).collect();
        for (number, worker) in workers.iter().enumerate() {
            server.ask(*worker, &line.replace('#', &number.to_string()));
        }
        Scene {
            server,
            operator,
            workers,
        }
    }

    fn ask(&mut self, line: &str) -> String {
        self.server.ask(self.operator, line)
    }

    fn count(&mut self, field: &str) -> u64 {
        let info = self.ask("INFO server clients stats");
        let value = info
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.and_then(|value| value.parse().ok()).expect(field)
    }

    /// Changes the layout, which takes a second.
    fn serve_with(&mut self, cores: u16) {
        self.ask(&format!("CONFIG SET serving-cores {cores}"));
        (0..20).for_each(|_| self.server.pass(50));
        assert_eq!(self.count("darter_active_cores"), u64::from(cores));
    }

    /// Pushes a job, which must go to this worker before the next command runs.
    fn give_job_to(&mut self, number: usize) {
        assert_eq!(self.ask("RPUSH jobs job\r\nLLEN jobs"), ":1\r\n:0\r\n");
        let reply = self.server.take_text(self.workers[number]);
        assert!(reply.ends_with("$3\r\njob\r\n"), "{number}: {reply}");
    }
}

#[test]
fn workers_keep_their_places_in_line_and_let_their_cores_park() {
    for line in [
        MOVE,
        POP,
        "BLPOP jobs 0",
        "BLMOVE jobs {jobs}:# LEFT LEFT 0",
    ] {
        let mut scene = Scene::new(CORES, 60, line);
        assert!(
            scene
                .workers
                .iter()
                .any(|worker| scene.server.core_of(*worker) >= CORES / 2)
        );
        for (round, cores) in [CORES / 2, 1, CORES].into_iter().enumerate() {
            scene.serve_with(cores);
            (0..20).for_each(|number| scene.give_job_to(20 * round + number));
        }
        assert_eq!(scene.count("total_blocking_keys"), 0);
    }
}

#[test]
fn a_push_to_many_workers_also_serves_those_who_wait_at_their_lists() {
    let mut scene = Scene::new(1, 40, MOVE);
    for number in 0..40 {
        let next = scene.server.connect();
        scene
            .server
            .ask(next, &format!("BLMOVE own:{number} done LEFT LEFT 0"));
    }
    scene.serve_with(CORES);
    let push = format!("RPUSH jobs{}\r\nLLEN done", " job".repeat(40));
    assert_eq!(scene.ask(&push), ":40\r\n:40\r\n");
}

#[test]
fn a_moved_worker_keeps_its_deadline_and_its_socket_is_watched() {
    let mut scene = Scene::new(CORES, 16, "BLPOP jobs own:# 2\r\nPING");
    scene.serve_with(1);
    for worker in scene.workers.split_off(8) {
        scene.server.end_input(worker);
    }
    scene.server.pass(900);
    assert_eq!(scene.count("blocked_clients"), 8);
    scene.server.pass(110);
    for worker in scene.workers {
        assert_eq!(scene.server.take_text(worker), "*-1\r\n+PONG\r\n");
    }
}

#[test]
fn transactions_keep_their_watches_and_let_their_cores_park() {
    let mut scene = Scene::new(CORES, 16, "WATCH a:# b:#\r\nMULTI\r\nINCR n:#");
    scene.ask("SET a:3 1");
    scene.serve_with(1);
    scene.ask("SET b:4 1");
    scene.serve_with(CORES);
    scene.ask("SET a:5 1");
    for (number, worker) in scene.workers.iter().enumerate() {
        let expected = if (3..=5).contains(&number) {
            "*-1\r\n"
        } else {
            "*1\r\n:1\r\n"
        };
        assert_eq!(scene.server.ask(*worker, "EXEC"), expected, "{number}");
    }
    assert_eq!(scene.count("total_watched_keys"), 0);
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_jobs_and_not_the_workers() {
    with_counter("work_follows_the_jobs_and_not_the_workers", |count| {
        for line in [MOVE, POP] {
            let [few, many] = [10, 300].map(|workers| {
                let mut scene = Scene::new(CORES, workers, line);
                let before = count();
                for number in 0..10 {
                    scene.give_job_to(number);
                    let again = line.replace('#', &number.to_string());
                    scene.server.ask(scene.workers[number], &again);
                }
                count() - before
            });
            assert!(2 * many < 3 * few, "{line}: {few} and {many} instructions");
        }
    });
}
