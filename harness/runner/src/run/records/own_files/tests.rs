use super::*;

/// A folder with a temporary parent, which gets the saved documents.
struct Nested {
    parent: tempfile::TempDir,
    path: PathBuf,
}

impl Nested {
    fn new() -> Nested {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("results");
        fs::create_dir(&path).unwrap();
        Nested { parent, path }
    }

    fn path(&self) -> &Path {
        &self.path
    }

    fn saved(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.parent.path().join(SAVED).join("results").join(name)).ok()
    }
}

fn create_files(root: &Path, files: &[&str]) {
    for file in files.iter().map(|file| root.join(file)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
}

/// Removes the campaign in `root`, and returns the files that are left.
fn left_after_removal(root: &Path) -> Vec<String> {
    remove(root, &of_campaign(root)).unwrap();
    let (mut left, mut waiting) = (Vec::new(), children(root));
    while let Some(path) = waiting.pop() {
        match is_folder(&path) {
            true => waiting.extend(children(&path)),
            false => left.insert(0, path.strip_prefix(root).unwrap().display().to_string()),
        }
    }
    left
}

#[test]
fn only_recorded_files_are_removed() {
    let temporary = Nested::new();
    let root = temporary.path();
    adopt_campaign(root).unwrap();
    write(&root.join("findings/1.md"), b"").unwrap();
    for slot in ["runs/ended", "runs/killed"].map(|slot| root.join(slot)) {
        create(&slot, &["stdout.txt"]).unwrap();
        add(&slot, "set/1").unwrap();
        create_files(&slot, &["stdout.txt", "set/1/run.json", "set/1/nodes/n1/data/wal"]);
    }
    let ended = root.join("runs/ended/set/1");
    fs::create_dir_all(ended.join("assertions/n1")).unwrap();
    create_files(&ended, &["nodes/n1/saved-during-the-run"]);
    record_run(&ended);
    let own = [
        "adapter-2.toml",
        "findings/2.md",
        "runs/ended/set/1/assertions/n1/notes",
        "runs/ended/set/1/nodes/n1/saved-during-the-run",
        "runs/ended/set/1/why.txt",
        "runs/killed/set/1/notes",
        "runs/notes",
    ];
    create_files(root, &own);
    assert_eq!(left_after_removal(root), own);
}

#[test]
fn a_campaign_without_a_record_loses_only_the_files_that_it_names() {
    let temporary = Nested::new();
    let root = temporary.path();
    create_files(root, &["findings/1.html", "findings/1.md", "terms-7.toml", "runs/a/stderr.txt"]);
    let search = r#"{"command": "explore --plan /x/terms-7.toml", "adapter": "/a-2.toml"}"#;
    fs::write(root.join("hunt.json"), search).unwrap();
    let own =
        ["a-2.toml", "findings/3.html", "mine/specs.json", "mine/stderr.txt", "runs/copy/log"];
    create_files(root, &own);
    assert_eq!(left_after_removal(root), own);
}

#[test]
fn a_file_that_the_user_has_added_or_changed_is_not_replaced_moved_or_removed() {
    let root = Nested::new();
    let path = |name: &str| root.path().join(name);
    let text = |name: &str| fs::read_to_string(path(name)).unwrap();
    adopt_campaign(root.path()).unwrap();
    for name in ["1.toml", "2.toml"] {
        write(&path(name), b"rate = 1").unwrap();
    }
    write_state(&path("hunt.json"), &1).unwrap();
    for name in ["1.toml", "added.md", "hunt.json"] {
        fs::write(path(name), "rate = 7").unwrap();
    }
    for (name, written) in
        [("1.toml", "1.new.toml"), ("2.toml", "2.toml"), ("added.md", "added.new.md")]
    {
        for content in ["second", "third"] {
            assert_eq!(write(&path(name), content.as_bytes()).unwrap(), path(written));
            assert_eq!(text(written), content);
        }
    }
    fs::write(path("1.new.toml"), "mine too").unwrap();
    assert_eq!(write(&path("1.toml"), b"").unwrap(), path("1.new2.toml"));
    assert_eq!(usual_name("findings/1.new2.toml".as_ref()), Path::new("findings/1.toml"));
    assert!(write_state(&path("hunt.json"), &2).is_err());
    for _ in 0..2 {
        let left = left_after_removal(root.path());
        assert_eq!(left, ["1.new.toml", "1.toml", "added.md", RECORD, "hunt.json"]);
    }
    assert_eq!(["1.toml", "added.md", "hunt.json"].map(text), ["rate = 7"; 3]);
}

#[test]
fn an_edit_by_a_command_does_not_change_the_owner_of_a_file() {
    let root = Nested::new();
    adopt_campaign(root.path()).unwrap();
    let files =
        ["own.toml", "changed.toml"].map(|name| write(&root.path().join(name), b"").unwrap());
    fs::write(&files[1], "mine").unwrap();
    for file in &files {
        edit(file, || Ok("rate = 1".to_owned())).unwrap();
    }
    assert_eq!(left_after_removal(root.path()), [RECORD, "changed.toml"]);
}

#[test]
fn a_scenario_that_was_edited_before_its_run_had_a_record_stays() {
    let ends: [fn(&Path); 4] = [
        |_| (),
        record_run,
        record_own_run,
        |run| {
            record_run(run);
            record_own_run(run);
        },
    ];
    for (end, is_edited) in ends.into_iter().flat_map(|end| [(end, false), (end, true)]) {
        let slot = Nested::new();
        let run = slot.path().join("1");
        create(slot.path(), &["1"]).unwrap();
        create_files(&run, &["run.json"]);
        let scenario = write(&run.join("scenario.toml"), b"rate = 1").unwrap();
        if is_edited {
            fs::write(&scenario, "rate = 7").unwrap();
        }
        create_files(&run, &["history.jsonl"]);
        end(&run);
        record_contents(&run).unwrap();
        for _ in 0..2 {
            delete_recorded_files(slot.path()).unwrap();
            assert_eq!((scenario.exists(), slot.path().exists()), (is_edited, is_edited));
        }
        assert_eq!(slot.saved("1/scenario.toml"), None);
    }
}

/// All files have the same age, as after `cp -r`.
#[test]
fn a_document_without_a_checksum_is_saved_before_it_is_replaced_or_removed() {
    let documents =
        ["findings/1.html", "findings/1.md", "findings/1.toml", "runs/a/1/scenario.toml"];
    for has_record in [false, true] {
        let root = Nested::new();
        let path = |name: &str| root.path().join(name);
        create_files(root.path(), &["hunt.json", "runs/a/stderr.txt", "runs/a/1/run.json"]);
        create_files(root.path(), &documents);
        documents.iter().for_each(|name| fs::write(path(name), "mine").unwrap());
        if has_record {
            let names = [&documents[..3], &["hunt.json", "runs/a"]].concat();
            file_record::append(root.path(), &names, &[]).unwrap();
        }
        adopt_campaign(root.path()).unwrap();
        record_run(&path("runs/a/1"));
        record_contents(&path("runs/a/1")).unwrap();
        for content in ["second", "third"] {
            let written = write(&path("findings/1.md"), content.as_bytes()).unwrap();
            assert_eq!(written, path("findings/1.md"));
        }
        remove_file(&path("findings/1.toml")).unwrap();
        assert_eq!(left_after_removal(root.path()), [""; 0]);
        assert!(!root.path().exists());
        assert_eq!(documents.map(|name| root.saved(name).unwrap()), ["mine"; 4]);
    }
}

#[test]
fn a_saved_document_is_never_replaced() {
    let root = Nested::new();
    for content in ["first", "second", "second"] {
        fs::write(root.path().join("1.md"), content).unwrap();
        save_beside(root.path(), &root.path().join("1.md")).unwrap();
        fs::remove_file(root.path().join("1.md")).unwrap();
    }
    let second = format!("1.{}.md", Checksum::of(b"second"));
    assert_eq!(["1.md", &second].map(|name| root.saved(name).unwrap()), ["first", "second"]);
}

#[test]
fn the_younger_scenario_of_a_killed_run_without_checksums_stays() {
    for is_recorded in [false, true] {
        let slot = Nested::new();
        let run = slot.path().join("1");
        create(slot.path(), &["1"]).unwrap();
        create_files(&run, &["run.json", "scenario.toml"]);
        let later = std::time::SystemTime::now() + std::time::Duration::from_mins(1);
        fs::File::open(run.join("scenario.toml")).unwrap().set_modified(later).unwrap();
        if is_recorded {
            record_run(&run);
        }
        delete_recorded_files(slot.path()).unwrap();
        assert!(run.join("scenario.toml").exists() && !run.join("run.json").exists());
    }
}

#[test]
fn files_that_stay_in_a_removed_run_also_outlive_its_campaign() {
    let root = Nested::new();
    adopt_campaign(root.path()).unwrap();
    for (slot, mine) in
        [("a", "notes"), ("b", "set/1/scenario.toml"), ("c", "set/1/nodes/n1/data/x")]
    {
        let slot = root.path().join(slot);
        create(&slot, &["set/1"]).unwrap();
        create_files(&slot.join("set/1"), &["run.json", "nodes/n1/data/wal"]);
        write(&slot.join("set/1/scenario.toml"), b"").unwrap();
        record_run(&slot.join("set/1"));
        record_contents(&slot.join("set/1")).unwrap();
        fs::write(slot.join(mine), "mine").unwrap();
        delete_recorded_files(&slot).unwrap();
    }
    let mut left = left_after_removal(root.path());
    left.retain(|name| !name.ends_with(RECORD));
    let data = "c/set/1/nodes/n1/data";
    assert_eq!(
        left,
        ["a/notes", "b/set/1/scenario.toml", &format!("{data}/wal"), &format!("{data}/x")]
    );
}

#[test]
fn an_edit_is_recognised_in_a_record_without_checksums() {
    let root = Nested::new();
    let path = |name: &str| root.path().join(name);
    let names = ["1.html", "1.md", "1.toml"];
    create_files(root.path(), &names);
    file_record::append(root.path(), &names, &[]).unwrap();
    let later = std::time::SystemTime::now() + std::time::Duration::from_mins(1);
    fs::File::open(path("1.toml")).unwrap().set_modified(later).unwrap();
    let written = names.map(|name| write(&path(name), b"new").unwrap());
    assert_eq!(written, ["1.html", "1.md", "1.new.toml"].map(path));
}

#[test]
fn a_damaged_record_leads_to_no_other_file() {
    let outer = Nested::new();
    let root = outer.path().join("campaign");
    create_files(outer.path(), &["mine/file", "campaign/runs/notes"]);
    std::os::unix::fs::symlink("../mine", root.join("link")).unwrap();
    fs::write(root.join(RECORD), "\"../mine\"\n\"link/file\"\n\"\"\n\".\"\n\"runs").unwrap();
    assert_eq!(left_after_removal(&root), ["link", "runs/notes"]);
    assert!(outer.path().join("mine/file").exists());
}
