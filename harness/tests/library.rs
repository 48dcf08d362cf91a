//! The library as a program outside of this checkout uses it: runs from ordinary tests, with a
//! client, a workload and a checker of its own.

#![expect(clippy::unwrap_used, reason = "a test that meets the unexpected should stop there")]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use harness::spec::{Step, World};

use harness::systems::{BoxFuture, Client, Completion, NodeStatus, Nodes, System};
use harness::workloads::checker::{Check, CheckerInfo, Verdict};
use harness::workloads::generator::Invocation;
use harness::workloads::generator::weighted::{Argument, WeightedGenerator, WeightedOperation};
use harness::workloads::history::{Operation, Outcome};
use harness::workloads::workload::{Expectation, Interface, Workload};
use harness::{Finished, HuntSpec, NoVerdict, NodeId, Registry, RunSpec, ShrinkSpec, WhySpec};
use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

harness::embed!(
    Registry::default()
        .client("tickets", &[Interface::UniqueIds], |_| Box::new(Tickets))
        .workload(TAKE_TICKETS)
        .checker(DISTINCT)
);

fn main() {
    let tests = vec![
        Test::quick("a_correct_server_is_valid", &[Python], a_correct_server_is_valid),
        Test::quick("a_violation_is_a_result", &[Python], || a_violation_is_a_result(World::Real)),
        Test::quick("a_simulated_violation_is_a_result", &[Python, Simulation], || {
            a_violation_is_a_result(World::Sealed);
        }),
        Test::ci(
            "a_search_and_its_explanations_are_values",
            &[Python, Simulation],
            a_search_and_its_explanations_are_values,
        ),
        Test::quick("a_refused_run_is_an_error_with_its_message", &[], a_refused_run_is_an_error),
    ];
    test_runner::main(tests, 2)
}

/// A server that answers the request `t` with the next number, and any other with the last one. A status request
/// must not take a number, or a control might see none of the repeated numbers.
const ADAPTER_FILE: &str = r#"
format = 2
client.protocol = "tickets"
settings.counter.values = ["saved", "forgotten"]
exits.shutdown = 143
node.own-ports = false
node.start = ["python3", "-c", """
import os, socket
path = "{{ data }}/{{ settings.counter }}"
count = os.path.getsize(path) if os.path.exists(path) and path.endswith("saved") else 0
server = socket.create_server(("{{ ip }}", {{ port }}))
with open(path, "ab", buffering=0) as file:
    while True:
        with server.accept()[0] as client:
            try:
                if client.recv(1) == b"t":
                    count += file.write(b".")
                client.sendall(count.to_bytes(8, "big"))
            except OSError:
                pass
"""]
"#;

struct Tickets;
struct TicketClient(SocketAddr);

async fn ask(address: SocketAddr, request: u8, timeout: Duration) -> std::io::Result<u64> {
    let ticket = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_u8(request).await?;
        stream.read_u64().await
    };
    tokio::time::timeout(timeout, ticket).await?
}

impl Nodes for Tickets {
    fn name(&self) -> &'static str {
        "tickets"
    }

    fn status(&self, address: SocketAddr, timeout: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            ask(address, b's', timeout).await.ok().map(|_| NodeStatus::leading(true, 0))
        })
    }
}

impl System for Tickets {
    fn client(&self, _: NodeId, address: SocketAddr, _: Interface) -> Box<dyn Client> {
        Box::new(TicketClient(address))
    }
}

impl Client for TicketClient {
    fn invoke<'a>(
        &'a mut self,
        call: &'a Invocation,
        timeout: Duration,
    ) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            ask(self.0, b't', timeout)
                .await
                .map_or_else(|error| Completion::info(call, error), Completion::ok)
        })
    }
}

const EXPECTED: &[Expectation] = &[Expectation { model: "tickets", property: "distinct" }];

const TAKE_TICKETS: Workload = Workload {
    name: "tickets",
    about: "Clients take numbers.",
    interface: Interface::UniqueIds,
    required: &["take"],
    clients_per_key: 1,
    generator: |options| {
        let take = WeightedOperation::new("take", 1, Argument::OneOf(Vec::new()));
        Box::new(WeightedGenerator::new(options, vec![take]))
    },
    total: None,
    expectations: EXPECTED,
    local_expectations: EXPECTED,
};

const DISTINCT: CheckerInfo = CheckerInfo {
    models: &["tickets"],
    property: "distinct",
    about: "No number is given out twice.",
    check: |operations, _, _| Ok(distinct(operations)),
};

fn distinct(operations: &[Operation]) -> Check {
    let taken = operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    let mut seen = BTreeSet::new();
    match taken
        .filter_map(|operation| operation.result.as_u64())
        .find(|&number| !seen.insert(number))
    {
        Some(twice) => Check::new("distinct", Verdict::Invalid, format!("{twice} was taken twice")),
        None => Check::new("distinct", Verdict::Valid, format!("{} numbers differ", seen.len())),
    }
}

fn run(
    folder: &tempfile::TempDir,
    change: impl FnOnce(RunSpec) -> RunSpec,
) -> Result<Finished, NoVerdict> {
    let adapter_file = folder.path().join("tickets.toml");
    std::fs::write(&adapter_file, ADAPTER_FILE).unwrap();
    let spec = RunSpec::new(adapter_file)
        .workload("tickets")
        .faults("kill")
        .nodes(1)
        .time_limit(Duration::from_secs(8), Duration::from_secs(3))
        .seed(1)
        .out(folder.path().join("results"))
        .rate(30.0);
    let spec = change(spec);
    // A function with `#[test]` has a thread of its own too.
    std::thread::spawn(move || spec.run()).join().unwrap()
}

fn a_correct_server_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    let finished = run(&folder, |spec| spec).unwrap();
    finished.assert_valid();
    assert!(finished.summary().contains("Valid    (safe)    distinct"), "{}", finished.summary());
    let metrics = finished.figures().unwrap();
    let outage = format!("longest write outage {}", metrics.write_outage.unwrap());
    assert!(finished.summary().contains(&outage));
    assert!(finished.failures().is_empty());
    assert!(finished.folder.join("report.html").is_file());
}

fn a_violation_is_a_result(world: World) {
    let folder = tempfile::tempdir().unwrap();
    let forgets = |spec: RunSpec| spec.settings("counter=forgotten").world(world);
    let finished = run(&folder, forgets).unwrap();
    assert_eq!(finished.results.verdict, Verdict::Invalid);
    assert!(finished.results.checks[0].summary.ends_with("was taken twice"));
    assert_eq!(Vec::from_iter(finished.failures().iter().map(|it| it.verdict)), [Verdict::Invalid]);
    assert!(
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| finished.assert_valid())).is_err()
    );
}

fn a_search_and_its_explanations_are_values() {
    let folder = tempfile::tempdir().unwrap();
    let adapter_file = folder.path().join("tickets.toml");
    let choices =
        "hunt.options = { workload = ['tickets'], faults = ['kill'], nodes = [1], rate = [10] }";
    std::fs::write(&adapter_file, format!("{choices}\n{ADAPTER_FILE}")).unwrap();
    let mut search = HuntSpec::new(adapter_file);
    search.settings = Some("counter=forgotten".to_owned());
    search.world = Some(World::Sealed);
    search.findings = Some(1);
    search.explain_budget = Some(Duration::ZERO);
    search.out = folder.path().join("results");
    let hunted = search.run().unwrap();
    assert_eq!((hunted.exit_code, hunted.findings.len()), (1, 1), "{}", hunted.summary);
    assert!(
        hunted.findings[0].summary.ends_with("was taken twice")
            && hunted.findings[0].page.is_file()
    );
    assert!(std::panic::catch_unwind(|| hunted.assert_valid()).is_err());

    let step = |text: &str| text.parse::<Step>().unwrap();
    let steps = vec![step("500ms for 200ms: pause one"), step("1s for 200ms: kill one")];
    let short = |spec: RunSpec| {
        spec.settings("counter=forgotten").world(World::Sealed).duration(Duration::from_secs(2))
    };
    let finished = run(&folder, |spec| short(spec).faults("none").steps(steps)).unwrap();
    let mut shrinking = ShrinkSpec::new(&finished.folder);
    shrinking.tries = 1;
    shrinking.runs = 1;
    let shrunk = shrinking.run().unwrap();
    assert_eq!((shrunk.exit_code, shrunk.failed), (0, 1), "{}", shrunk.summary);
    assert_eq!(harness::scenario::Scenario::read(&shrunk.scenario).unwrap().kinds(), ["kill"]);

    let mut why = WhySpec::new(shrunk.run.unwrap());
    why.futures = 1;
    let explained = why.run().unwrap();
    let certain = explained.certain.unwrap_or_else(|| panic!("{}", explained.summary));
    assert_eq!(
        (explained.exit_code, (certain.as_millis() + 50) / 100),
        (0, 10),
        "{}",
        explained.summary
    );

    let refused = ShrinkSpec::new(folder.path()).run().unwrap_err();
    assert!(matches!(refused, NoVerdict::Ended { exit_code: 254, .. }), "{refused}");
}

fn a_refused_run_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let error = run(&folder, |spec| spec.faults("meteor")).unwrap_err();
    assert!(
        matches!(&error, NoVerdict::Ended { exit_code: 254, messages } if messages.contains("meteor")),
        "{error}"
    );
}
