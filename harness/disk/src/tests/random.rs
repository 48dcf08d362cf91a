//! Compares a disk with a model that stores whole states: random operations, then a power loss.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::{Inode, NameRule, ROOT, Tree, Unsynced};

/// One change of a file in the model.
struct Step {
    state: Vec<u8>,
    offset: usize,
    data: Vec<u8>,
}

/// States that a power loss may leave: the first is the durable one, the last is the current one.
#[derive(Default)]
struct Model {
    names: Vec<BTreeMap<String, u64>>,
    files: BTreeMap<u64, Vec<Step>>,
    /// The number of steps of a file that the next commit of the journal makes durable.
    flushes: BTreeMap<u64, usize>,
}

impl Model {
    fn now(&self) -> &BTreeMap<String, u64> {
        self.names.last().unwrap()
    }

    fn rename(&mut self, change: impl FnOnce(&mut BTreeMap<String, u64>)) {
        let mut names = self.now().clone();
        change(&mut names);
        self.names.push(names);
    }

    fn flush(&mut self, number: u64) {
        self.flushes.insert(number, self.files[&number].len() - 1);
    }

    /// Whether the content or a name of a file is not durable.
    fn has_changed(&self, number: u64) -> bool {
        let own = |state: usize| self.names[state].iter().filter(move |(_, it)| **it == number);
        self.files[&number].len() > 1 || (1..self.names.len()).any(|state| own(state).ne(own(0)))
    }

    fn commit(&mut self) {
        self.names.drain(..self.names.len() - 1);
        for (number, steps) in std::mem::take(&mut self.flushes) {
            self.files.get_mut(&number).unwrap().drain(..steps);
        }
    }

    /// Whether each page has the content that it had at some time, and the size is one that the file
    /// had, or a page border inside a write.
    fn may_hold(&self, number: u64, content: &[u8]) -> bool {
        let steps = &self.files[&number];
        let size = content.len();
        let has_size = |step: &Step| {
            let written = step.offset..step.offset + step.data.len();
            step.state.len() == size || (size.is_multiple_of(4096) && written.contains(&size))
        };
        let has_page = |(index, page): (usize, &[u8])| {
            steps.iter().any(|step| {
                let old = step.state.iter().skip(index * 4096).chain(std::iter::repeat(&0));
                page.iter().eq(old.take(page.len()))
            })
        };
        steps.iter().any(has_size) && content.chunks(4096).enumerate().all(has_page)
    }
}

fn overwrite(content: &mut Vec<u8>, offset: usize, data: &[u8]) {
    let end = offset + data.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(data);
}

/// The files in the backing directory.
fn contents(backing: &Path) -> BTreeMap<String, (u64, Vec<u8>)> {
    let files = std::fs::read_dir(backing.join("files")).unwrap();
    files
        .map(|entry| {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            (name, (entry.metadata().unwrap().ino(), std::fs::read(entry.path()).unwrap()))
        })
        .collect()
}

fn open(tree: &mut Tree, name: &str) -> (std::sync::Arc<Inode>, File) {
    let inode = tree.look_up(ROOT, name.as_ref()).unwrap();
    let file = inode.open().unwrap();
    (inode, file)
}

fn one_operation(tree: &mut Tree, model: &mut Model, rng: &mut ChaCha8Rng) {
    let name = format!("f{}", rng.random_range(0..5));
    let Some(&number) = model.now().get(&name) else {
        let (inode, _) = tree.create(ROOT, name.as_ref(), 0o600).unwrap();
        let number = inode.number;
        model.rename(|names| {
            let _ = names.insert(name, number);
        });
        let empty = Step { state: Vec::new(), offset: 0, data: Vec::new() };
        model.files.insert(number, vec![empty]);
        return;
    };
    let (inode, file) = open(tree, &name);
    assert_eq!(inode.number, number);
    let mut state = model.files[&number].last().unwrap().state.clone();
    match rng.random_range(0..12) {
        0..=4 => {
            let append = rng.random_bool(0.5);
            let offset = if append { state.len() } else { rng.random_range(0..9000) };
            let length = *[1, 100, 700, 5000].choose(rng).unwrap();
            let data: Vec<u8> = (0..length).map(|_| rng.random()).collect();
            tree.write(&inode, &file, offset as u64, &data).unwrap();
            overwrite(&mut state, offset, &data);
            model.files.get_mut(&number).unwrap().push(Step { state, offset, data });
        }
        5 => {
            let size = rng.random_range(0..9000);
            tree.truncate(&inode, size as u64).unwrap();
            state.resize(size, 0);
            let step = Step { state, offset: size, data: Vec::new() };
            model.files.get_mut(&number).unwrap().push(step);
            model.flush(number);
        }
        6 => {
            tree.remove(ROOT, name.as_ref()).unwrap();
            model.rename(|names| {
                let _ = names.remove(&name);
            });
        }
        7 | 8 => {
            let other = format!("f{}", rng.random_range(0..5));
            // Renaming a file to another name of the same file does nothing.
            if model.now().get(&other) == Some(&number) {
                return;
            }
            tree.rename((ROOT, name.as_ref()), (ROOT, other.as_ref())).unwrap();
            if model.now().contains_key(&other) {
                model.flush(number);
            }
            model.rename(|names| {
                names.remove(&name);
                names.insert(other, number);
            });
        }
        9 => {
            let other = format!("f{}", rng.random_range(5..8));
            if !model.now().contains_key(&other) {
                tree.link(number, ROOT, other.as_ref()).unwrap();
                model.rename(|names| {
                    let _ = names.insert(other, number);
                });
            }
        }
        10 => {
            let moment = tree.now();
            tree.sync(number, moment);
            if model.has_changed(number) {
                model.flush(number);
                model.commit();
            }
        }
        _ => {
            let moment = tree.now();
            tree.sync(ROOT, moment);
            if model.names.len() > 1 {
                model.commit();
            }
        }
    }
}

fn after_random_operations(seed: u64, unsynced: Option<u64>) {
    let folder = tempfile::tempdir().unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut tree = Tree::open(folder.path(), NameRule::Journal).unwrap();
    let mut model = Model { names: vec![BTreeMap::new()], ..Model::default() };
    for round in 0..8 {
        for _ in 0..rng.random_range(1..60) {
            one_operation(&mut tree, &mut model, &mut rng);
        }
        tree.forget_all();
        let what = format!("seed {seed}, round {round}");
        tree.lose_power(unsynced.map_or(Unsynced::Lost, Unsynced::Torn)).unwrap();
        assert_eq!(tree.last_loss().beyond_ext4, [""; 0], "{what}");
        let found = contents(folder.path());
        let names = found.iter().map(|(name, (number, _))| (name.clone(), *number)).collect();
        if unsynced.is_some() {
            assert!(model.names.contains(&names), "{what}: {names:?}");
        } else {
            assert_eq!(model.names[0], names, "{what}");
        }
        for (name, (number, content)) in &found {
            let is_right = match unsynced {
                None => model.files[number][0].state == *content,
                Some(_) => model.may_hold(*number, content),
            };
            assert!(is_right, "{what}: {name} has {} bytes", content.len());
        }
        assert!(std::fs::read_dir(folder.path().join("lost")).unwrap().next().is_none());
        let durable = |content: &Vec<u8>| Step { state: content.clone(), offset: 0, data: vec![] };
        model.files =
            found.values().map(|(number, content)| (*number, vec![durable(content)])).collect();
        model.names = vec![names];
        model.flushes.clear();
    }
}

#[test]
fn what_was_not_synchronised_is_lost_and_nothing_else() {
    for seed in 0..60 {
        after_random_operations(seed, None);
    }
}

#[test]
fn what_survives_by_chance_on_ext4_is_whole_pages_and_the_first_names() {
    for seed in 0..60 {
        after_random_operations(seed, Some(seed));
    }
}

/// Directories are created, moved, removed and synced at random, around a file that is durable.
#[test]
fn any_subset_of_directory_operations_can_be_reverted() {
    for seed in 0..150 {
        let folder = tempfile::tempdir().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut tree = Tree::open(folder.path(), NameRule::Directory).unwrap();
        let (kept, file) = tree.create(ROOT, "kept".as_ref(), 0o600).unwrap();
        tree.write(&kept, &file, 0, b"durable").unwrap();
        tree.sync_all();
        let mut directories = vec![ROOT];
        for _ in 0..120 {
            let mut place = || {
                let name = *["a", "b", "c"].choose(&mut rng).unwrap();
                (*directories.choose(&mut rng).unwrap(), std::ffi::OsStr::new(name))
            };
            let ((parent, name), other) = (place(), place());
            let number = |(parent, name)| {
                Inode::find(tree.inode(parent).unwrap(), name).ok().map(|found| found.number)
            };
            let (moved, replaced) = (number((parent, name)), number(other));
            let is_directory = |number: Option<u64>| directories.contains(&number.unwrap_or(0));
            // The kernel sends no other renames. Other operations fail as often as not.
            let may_move = replaced.is_none()
                || (moved != replaced && is_directory(moved) == is_directory(replaced));
            match rng.random_range(0..10) {
                0 | 1 => {
                    let made = tree.make_directory(parent, name, 0o700);
                    directories.extend(made.map(|inode| inode.number));
                }
                2 | 3 => drop(tree.create(parent, name, 0o600)),
                4 | 5 if tree.remove(parent, name).is_ok() => {
                    directories.retain(|&directory| Some(directory) != moved);
                }
                6..=8 if may_move && tree.rename((parent, name), other).is_ok() => {
                    directories.retain(|&directory| Some(directory) != replaced);
                }
                9 => {
                    let moment = tree.now();
                    tree.sync(parent, moment);
                }
                _ => {}
            }
        }
        let unsynced = if seed % 5 == 0 { Unsynced::Lost } else { Unsynced::Torn(seed) };
        tree.lose_power(unsynced).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(std::fs::read(folder.path().join("files/kept")).unwrap(), b"durable");
        assert!(std::fs::read_dir(folder.path().join("lost")).unwrap().next().is_none());
    }
}
