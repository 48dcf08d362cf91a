//! Negative controls: an adapter file with which a test cannot fail passes neither `doctor` nor `hunt`.

use test_runner::Requirement::{Namespaces, Python};
use test_runner::Test;

use crate::binary::TestFolder;
use crate::doctor::{ADAPTER, CLIENT, Edit, STORE, check, edited_example, parts};
use crate::nights::text;

pub(crate) fn tests() -> Vec<Test> {
    let test = |name: &str, test: fn()| Test::ci(&format!("controls::{name}"), &[Python], test);
    vec![
        test("data_beside_the_data_folder_is_named", data_beside_the_data_folder),
        Test::ci("controls::data_in_tmp_is_named", &[Python, Namespaces], data_in_tmp),
        test("a_client_that_answers_alone_is_named", a_client_that_answers_alone),
        test("a_model_that_accepts_everything_is_named", a_model_that_accepts_everything),
        test("the_cluster_is_formed_again_and_clients_get_the_output", the_cluster_is_formed_again),
        test("an_adapter_file_may_keep_no_data", an_adapter_file_may_keep_no_data),
        test("a_search_does_not_pass_after_an_unnoticed_control", a_search_does_not_pass),
    ]
}

const DATA: &str = "\"{{ data }}\",";
const BESIDE: Edit = (ADAPTER, DATA, "\"{{ folder }}/elsewhere\",");
const CREATES: Edit =
    (STORE, "    node = Proxy", "    os.makedirs(folder, exist_ok=True)\n    node = Proxy");
const FAILED: [&str; 1] = ["control register"];

fn data_beside_the_data_folder() {
    check(
        &[BESIDE, CREATES],
        &FAILED,
        &["n1 kept its data in /", "/n1/elsewhere/", "keeps-data = false"],
    );
}

fn the_cluster_is_formed_again() {
    let init = "[cluster]\ninit = ['sh', '-c', 'echo $$ | tee -a {{ here }}/tokens']\n";
    let dir = edited_example(&[(ADAPTER, "", init)]);
    let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).expect("it is there");
    let send = "self.stream.flush()";
    let with_token =
        format!("assert self.init_output == open('tokens').read().split()[-1]; {send}");
    std::fs::write(dir.path().join(CLIENT), read(CLIENT).replace(send, &with_token))
        .expect("it is ours");
    let ended = dir.expect_run(0, &["doctor", "--adapter", ADAPTER, "--workload", "register"]);
    assert!(ended.stdout.contains("invalid by the check"), "{}", ended.stdout);
    assert!(read("tokens").lines().count() >= 3, "the first cluster, and the control twice");
}

fn data_in_tmp() {
    let in_tmp = (ADAPTER, DATA, "\"/tmp/of-{{ node }}\",");
    check(&[in_tmp, CREATES], &FAILED, &["n1 kept its data in /tmp/of-n1/"]);
}

fn a_client_that_answers_alone() {
    let print = "print(json.dumps(reply), flush=True)";
    let hides_errors = "is_write = request.get('f') == 'write'
        print(json.dumps(request | {'type': 'ok'} if is_write else reply), flush=True)";
    let texts = ["while all nodes were killed, write", "reply `ok` after an error"];
    check(&[(CLIENT, print, hides_errors)], &FAILED, &texts);
}

fn a_model_that_accepts_everything() {
    let section = r#"
        [workload.lax]
        model = "lax.jq"
        operations = [{ f = "write", value = { unique = true } }, { f = "read", final = true }]
    "#;
    let doctor = |code, further: &str| {
        // The control starts the cluster a second time, which must also work with nodes that wait.
        let waits = (ADAPTER, "# wait-for-first", "wait-for-first");
        let dir = edited_example(&[waits, (ADAPTER, "", &format!("{section}\n{further}\n"))]);
        std::fs::write(dir.path().join("lax.jq"), "null").expect("the folder is ours");
        dir.expect_run(code, &["doctor", "--adapter", ADAPTER, "--workload", "lax"])
    };
    let ended = doctor(1, "");
    assert_eq!(parts(&ended, "FAILED"), ["control lax"], "{}", ended.stdout);
    assert!(ended.stdout.contains("the model accepts the loss"), "{}", ended.stdout);
    doctor(0, "keeps-data = false");
}

fn an_adapter_file_may_keep_no_data() {
    let dir =
        edited_example(&[BESIDE, CREATES, (ADAPTER, "[node]\n", "[node]\nkeeps-data = false\n")]);
    let ended = dir.expect_run(0, &["doctor", "--adapter", ADAPTER, "--workload", "register"]);
    assert!(ended.stdout.contains("the nodes keep no data"), "{}", ended.stdout);
}

fn a_search_does_not_pass() {
    let options = "options = { nodes = [1], workload = ['register'], faults = ['pause'] }";
    let narrow = (ADAPTER, "# options = { nodes = [3, 5] }", options);
    let hunt = |dir: &TestFolder, code| {
        let line = "hunt --adapter=adapter.toml --world=real --jobs=1 --time-limit=7s --budget=20s";
        dir.expect_run(code, &line.split(' ').collect::<Vec<_>>())
    };
    let dir = edited_example(&[BESIDE, CREATES, narrow]);
    let ended = hunt(&dir, 2);
    let reason = "the negative control of register was unnoticed";
    assert!(ended.stderr.contains(reason) && ended.stdout.contains(reason), "{ended:?}");
    assert!(!ended.stderr.contains("no run fits"), "{}", ended.stderr);
    let nights = std::fs::read_dir(dir.path().join("results/hunt")).expect("it has searched");
    let night = nights.flatten().find(|night| night.path().join("hunt.json").exists());
    let night = night.expect("it has searched").path();
    for file in ["index.html", "summary.md", "junit.xml"] {
        assert!(text(&night.join(file)).contains("kept its data in"), "{file}");
    }
    let night = night.to_str().expect("it is text");
    let explained = dir.expect_run(2, &["hunt", "--continue", night, "--budget=0s"]);
    assert!(explained.stdout.contains(reason), "{}", explained.stdout);
    dir.assert_nothing_runs();
}
