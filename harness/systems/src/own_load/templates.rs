//! Finds the test commands in the containers of an adapter file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use images::Image;
use platform::NodeId;
use workloads::generator::GeneratorOptions;
use workloads::workload::Workload;

use super::composer::TestCommandScheduler;
use crate::Adapter;
use crate::adapter_file::leak;
use crate::adapter_file::mistake::Mistake;
use crate::adapter_file::services::ServiceSection;

/// The folder of the templates in a container.
pub(crate) const FOLDER: &str = "/opt/antithesis/test/v1";
/// The beginning of the files there that are no commands.
const HELPER: &str = "helper_";
/// Maximum number of symbolic links in a row that the kernel follows.
const LINKS_MAX: usize = 40;
/// The workload of a system without templates.
const SERVICES: &str = "services";

/// The rules by which a command runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

impl Kind {
    const ALL: [Kind; 7] = [
        Kind::First,
        Kind::Parallel,
        Kind::Serial,
        Kind::Singleton,
        Kind::Anytime,
        Kind::Eventually,
        Kind::Finally,
    ];

    /// The beginning of its commands' names before `_`, and the function of their operations.
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Kind::First => super::FIRST,
            Kind::Parallel => "parallel_driver",
            Kind::Serial => "serial_driver",
            Kind::Singleton => record::commands::SINGLETON,
            Kind::Anytime => "anytime",
            Kind::Eventually => "eventually",
            Kind::Finally => "finally",
        }
    }

    pub(super) fn is_driver(self) -> bool {
        matches!(self, Kind::Parallel | Kind::Serial | Kind::Singleton)
    }

    pub(super) fn is_final(self) -> bool {
        matches!(self, Kind::Eventually | Kind::Finally)
    }

    /// The kind of a file, which may have its template in front.
    pub(super) fn of(name: &str) -> Option<Kind> {
        let name = name.rsplit('/').next()?;
        Kind::ALL
            .into_iter()
            .find(|kind| name.strip_prefix(kind.prefix()).is_some_and(|rest| rest.starts_with('_')))
    }
}

/// A command in one container.
#[derive(Debug, Clone)]
pub(crate) struct TestCommand {
    pub(super) kind: Kind,
    /// `TEMPLATE/FILE`.
    pub(crate) name: String,
    pub(super) node: NodeId,
}

struct Template {
    workload: &'static Workload,
    commands: Vec<TestCommand>,
}

/// The templates of an adapter file; one without commands if it has none.
pub(crate) struct OwnLoad {
    templates: Vec<Template>,
    /// A sentence for each file that is left out.
    pub(crate) remarks: Vec<String>,
}

impl std::fmt::Debug for OwnLoad {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_list().entries(self.workloads().map(|workload| workload.name)).finish()
    }
}

/// Whether commands are sought in images too, which may have to be fetched.
#[derive(Clone, Copy)]
pub(crate) enum Images {
    Read,
    Ignored,
}

/// The files of a container before its start.
struct Files<'a> {
    image: Option<&'a Image>,
    /// The source of each mount that is a copy, by its path.
    copies: BTreeMap<PathBuf, PathBuf>,
}

impl Files<'_> {
    fn find(&self, path: &Path) -> Option<PathBuf> {
        let mounted = self.copies.iter().rev().find_map(|(point, source)| {
            Some(source.iter().chain(path.strip_prefix(point).ok()?).collect())
        });
        mounted.or_else(|| self.image?.find(path))
    }

    /// Like `find`, for a file that may be a symbolic link to another path of the container.
    fn follow(&self, mut path: PathBuf) -> Option<PathBuf> {
        for _ in 0..LINKS_MAX {
            let place = self.find(&path)?;
            match place.read_link() {
                Ok(target) => path = path.parent()?.join(target),
                Err(_) => return Some(place),
            }
        }
        None
    }

    fn names(&self, folder: &Path) -> BTreeSet<String> {
        let own = self.find(folder).and_then(|place| place.read_dir().ok());
        let own = own.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mounted = self
            .copies
            .keys()
            .filter_map(|point| Some(point.strip_prefix(folder).ok()?.iter().next()?.to_owned()));
        own.chain(mounted).map(|name| name.to_string_lossy().into_owned()).collect()
    }
}

impl OwnLoad {
    pub(crate) fn discover(adapter: &Adapter, images: Images) -> Result<OwnLoad, Mistake> {
        let mut found: BTreeMap<String, Vec<TestCommand>> = BTreeMap::new();
        let mut remarks = BTreeSet::new();
        for service in adapter.declared_services().iter().filter(|service| !service.section.job) {
            let failed = |reason: String| Mistake::new(&service.field, reason);
            let image = match images {
                Images::Read => {
                    adapter.image_of(service).map_err(|error| failed(error.to_string()))?
                }
                Images::Ignored => None,
            };
            let copies = service.section.mounts.iter().filter_map(|mount| {
                Some((PathBuf::from(&mount.path), adapter.folder()?.join(mount.copy.as_ref()?)))
            });
            for mount in
                service.section.mounts.iter().filter(|mount| mount.path.starts_with(FOLDER))
            {
                let source =
                    mount.copy.as_ref().and_then(|source| Some(adapter.folder()?.join(source)));
                if let Some(source) = source.filter(|source| !source.exists()) {
                    return Err(failed(format!(
                        "{}, the source of its test commands, is missing",
                        source.display()
                    )));
                }
            }
            let files = Files { image: image.as_deref(), copies: copies.collect() };
            for template in files.names(FOLDER.as_ref()) {
                let commands =
                    commands(&files, &template, service, &mut remarks).map_err(failed)?;
                if !commands.is_empty() {
                    found.entry(template).or_default().extend(commands);
                }
            }
        }
        let mut templates = found
            .into_iter()
            .map(|(name, commands)| Template::new(&name, commands))
            .collect::<Result<Vec<_>, _>>()?;
        if templates.is_empty() {
            let about = "The services make their own load, and check it with assertions.";
            templates.push(Template { workload: workload(SERVICES, about), commands: Vec::new() });
        }
        Ok(OwnLoad { templates, remarks: remarks.into_iter().collect() })
    }

    pub(crate) fn workloads(&self) -> impl Iterator<Item = &'static Workload> {
        self.templates.iter().map(|template| template.workload)
    }

    fn all_commands(&self) -> impl Iterator<Item = &TestCommand> {
        self.templates.iter().flat_map(|template| &template.commands)
    }

    pub(crate) fn has_commands(&self) -> bool {
        self.all_commands().next().is_some()
    }

    pub(crate) fn has_commands_on(&self, node: NodeId) -> bool {
        self.all_commands().any(|command| command.node == node)
    }

    pub(crate) fn has_drivers_on(&self, node: NodeId) -> bool {
        self.all_commands().any(|command| command.node == node && command.kind.is_driver())
    }

    pub(crate) fn commands(&self, workload: &str) -> &[TestCommand] {
        let template = self.templates.iter().find(|template| template.workload.name == workload);
        template.map_or(&[], |template| &template.commands)
    }

    /// The generator for workers that are assigned round-robin to the nodes with commands.
    pub(crate) fn generator(
        &self,
        workload: &str,
        options: &GeneratorOptions,
    ) -> TestCommandScheduler {
        let nodes: BTreeSet<NodeId> = self.all_commands().map(|command| command.node).collect();
        TestCommandScheduler::new(
            self.commands(workload),
            nodes.into_iter().collect(),
            options.seed,
        )
    }
}

fn workload(name: &str, about: &'static str) -> &'static Workload {
    Box::leak(Box::new(Workload::of_adapter_file(leak(name), about, &[], &[])))
}

/// The commands of a template in the containers of a service.
fn commands(
    files: &Files<'_>,
    template: &str,
    service: &ServiceSection,
    remarks: &mut BTreeSet<String>,
) -> Result<Vec<TestCommand>, String> {
    let folder = Path::new(FOLDER).join(template);
    let mut all = Vec::new();
    for file in files.names(&folder).into_iter().filter(|file| !file.starts_with(HELPER)) {
        let place = files.follow(folder.join(&file));
        let metadata = place.as_ref().and_then(|place| place.metadata().ok());
        let name = format!("{template}/{file}");
        let is_executable =
            metadata.as_ref().is_some_and(|it| it.permissions().mode() & 0o111 != 0);
        match Kind::of(&file) {
            _ if metadata.as_ref().is_some_and(std::fs::Metadata::is_dir) => {
                let nested = files.names(&folder.join(&file));
                if let Some(inner) = nested.iter().find(|inner| Kind::of(inner).is_some()) {
                    return Err(format!(
                        "the test command {inner:?} would never run: it lies in the subfolder {name:?}\n\
                         hint: move it up, or begin the name of the subfolder with {HELPER}"
                    ));
                }
            }
            None if is_executable => {
                let prefixes = Kind::ALL.map(|kind| format!("{}_", kind.prefix())).join(", ");
                return Err(format!(
                    "the test file {name:?} would never run: its name has no known prefix\n\
                     hint: begin its name with one of {prefixes}, or with {HELPER} if it is no command"
                ));
            }
            None => drop(remarks.insert(format!(
                "the test file {name:?} is left out: it is not executable, and has no known prefix"
            ))),
            Some(_) if !is_executable => {
                return Err(format!("the test command {name:?} is not executable"));
            }
            Some(_) if let Some(flaw) = place.as_deref().and_then(script_flaw) => {
                return Err(format!("the test command {name:?} cannot be executed: it has {flaw}"));
            }
            Some(kind) => all.extend(service.nodes().map(|node| TestCommand {
                kind,
                name: name.clone(),
                node,
            })),
        }
    }
    Ok(all)
}

/// The reason why the kernel would not find the interpreter of a script, which would look like a failed test.
fn script_flaw(script: &Path) -> Option<&'static str> {
    let mut beginning = [0; 256];
    let length = std::fs::File::open(script).ok()?.read(&mut beginning).ok()?;
    match beginning[..length].split(|byte| *byte == b'\n').next()? {
        [b'#', b'!', .., b'\r'] => Some("Windows line endings (CRLF)"),
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] => Some("a byte order mark"),
        _ => None,
    }
}

impl Template {
    fn new(name: &str, commands: Vec<TestCommand>) -> Result<Template, Mistake> {
        if !commands.iter().any(|command| command.kind.is_driver() || command.kind == Kind::Anytime)
        {
            return Err(Mistake::new(
                "service",
                format!("the test template {name:?} has no driver and no `anytime_` command"),
            ));
        }
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let plain: String =
            name.chars().map(|letter| if is_plain(letter) { letter } else { '_' }).collect();
        // A recorded run with the name of a built-in workload would be judged as that.
        let is_taken = workloads::registry::workload(&plain).is_some()
            || !plain.starts_with(char::is_alphanumeric);
        let name = if is_taken { format!("template-{plain}") } else { plain };
        Ok(Template { workload: workload(&name, "The commands of this test template."), commands })
    }
}
