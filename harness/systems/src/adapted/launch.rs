//! Renders an adapter file to the files and the command of one start of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use images::{AddedFile, Bind, Container, DiskRoot, Image, Source};
use parking_lot::Mutex;
use platform::NodeId;
use platform::machine::{TMP, own_tmp};

use super::channels::Channels;
use super::volumes::{self, Volumes};
use super::{assertions, live, temporary};
use crate::adapter_file::containers::Stage;
use crate::adapter_file::mistake::Mistake;
use crate::adapter_file::scope::{Scope, by_name};
use crate::adapter_file::services::ServiceSection;
use crate::adapter_file::{Syntax, find_program};
use crate::ordinary_user::as_ordinary_user;
use crate::setup::Starts;
use crate::start_script::StartScript;
use crate::{Adapter, NodeContext, SystemOptions};

/// The file in a node's folder that shows that its data was migrated.
const MIGRATED: &str = "migrated";
/// The folder in a node's folder with the texts of the files that belong into its container.
const FOR_CONTAINER: &str = "container-files";

/// The variable that names a node's files in the machine's /tmp, which it would not see otherwise.
const FILES_IN_TMP: &str = "BREAKWATER_FILES_IN_TMP";

/// The history of the nodes, as far as their commands depend on it.
#[derive(Default)]
pub(super) struct Launcher {
    starts: Starts,
    /// The nodes that have had their first start in the current cluster.
    pub(super) started: Mutex<BTreeSet<NodeId>>,
    /// The folder with the new programs of each upgraded node, or the source of its new image.
    upgrades: Mutex<BTreeMap<NodeId, PathBuf>>,
    /// For each node from an image, the start at which it last had no data.
    fresh_starts: Mutex<BTreeMap<NodeId, u64>>,
    /// The division of each image whose containers have their root on a disk, by its digest.
    roots: Mutex<BTreeMap<String, DiskRoot>>,
    in_memory: Mutex<BTreeMap<NodeId, InMemory>>,
    channels: Option<Arc<Channels>>,
}

/// The places in which the container of a service can write, and that are not on its disk.
struct InMemory {
    layer: PathBuf,
    mounts: Vec<Bind>,
}

/// One start of a node.
pub(super) struct Launch {
    files: Vec<NodeFile>,
    volumes: Option<Volumes>,
    pub(super) argv: Vec<OsString>,
}

struct NodeFile {
    path: PathBuf,
    text: String,
    mode: Option<u32>,
    rewrite: bool,
}

impl From<Mistake> for io::Error {
    fn from(mistake: Mistake) -> io::Error {
        io::Error::other(mistake.to_string())
    }
}

impl Launcher {
    pub(super) fn new(channels: Option<Arc<Channels>>) -> Launcher {
        Launcher { channels, ..Launcher::default() }
    }

    pub(super) fn data_in_memory(
        &self,
        node: NodeId,
        service: &ServiceSection,
    ) -> BTreeMap<PathBuf, u64> {
        let versions =
            |places: &InMemory| images::file_versions(&places.layer, places.mounts.clone());
        let mut files = self.in_memory.lock().get(&node).map(versions).unwrap_or_default();
        // No machine keeps /run, and Python compiles its modules again.
        let not_data = || service.section.not_data.iter().map(String::as_str).chain(["/run"]);
        files.retain(|path, _| {
            !not_data().any(|folder| path.starts_with(folder))
                && !path.iter().any(|name| name == "__pycache__")
        });
        files
    }

    pub(super) fn set_upgraded_programs(&self, node: NodeId, programs: &Path) {
        self.upgrades.lock().insert(node, programs.to_owned());
    }

    /// Renders the next start of a node. `protocol` has the variables of its protocol.
    pub(super) fn next(
        &self,
        adapter: &Adapter,
        options: &SystemOptions,
        context: &NodeContext,
        protocol: serde_json::Value,
    ) -> io::Result<Launch> {
        let starts = self.starts.record_start(context.node);
        let service = adapter.service_of(context.node)?;
        let node = &service.section;
        let is_first = self.started.lock().insert(context.node)
            || (context.joins && volumes::is_empty(service, &context.data));
        let own = volumes::own_context(service, context);
        let setup = options.setup.as_ref().map(|setup| {
            let member = usize::from(context.node.0) - 1;
            let parameters = adapter.parameters().iter();
            by_name(parameters.map(|known| (known.name, setup.of_node(known, member, starts))))
        });
        let upgrade = self.upgrades.lock().get(&context.node).cloned();
        let scope = Scope::new(adapter)
            .with_programs(upgrade.as_deref().filter(|_| !adapter.has_node_image()))
            .of_run(options)
            .of_start(&own, is_first)
            .in_service(service, context.node)
            .with("setup", setup)
            .with("version", adapter.version_of_start(upgrade.as_deref()))
            .with("protocol", protocol);

        let (field, command) = if !is_first && !node.restart.is_empty() {
            ("restart", &node.restart)
        } else if context.joins && !node.join.is_empty() {
            ("join", &node.join)
        } else {
            ("start", &node.start)
        };
        let field = &format!("{}.{field}", service.field);
        let argv = scope.render_command(field, command)?;
        let mut environment =
            scope.render_environment(&format!("{}.env", service.field), &node.env)?;
        let files = files(adapter, service, &scope, &own.data)?;
        let mut migrate = match adapter.upgrade.as_ref().filter(|_| upgrade.is_some()) {
            Some(section) => scope.render_command("upgrade.migrate", &section.migrate)?,
            None => Vec::new(),
        };
        let mut script = StartScript::of_node(context, adapter.folder());
        if adapter.compose.is_some() {
            // A compose file takes values from the user's environment, which may be secret.
            script.comment(&format!("the service {} of the compose file", service.name));
        } else {
            node.image.iter().for_each(|image| script.comment(&format!("in the image {image}")));
            files.iter().for_each(|file| script.file(&file.path, &file.text, file.mode));
            script.command(&environment, &argv);
        }
        script.record(context);
        let marker = context.log.with_file_name(MIGRATED);
        // A wrapper would report a missing program as an exit status of the node.
        let is_found_later = |argv: &[String]| {
            environment.iter().any(|(name, _)| name == "PATH")
                || files
                    .iter()
                    .any(|file| argv.first().is_some_and(|program| file.path == Path::new(program)))
        };

        let newer = upgrade.map(|source| Source::new(&source.to_string_lossy(), Path::new("/")));
        let Some(mut stage) =
            adapter.node_stage(service, newer.as_ref(), options.folder.as_deref())?
        else {
            if !adapter.is_built_in() && !is_found_later(&argv) {
                find_program(field, argv.first().map_or("", String::as_str))?;
            }
            if let Some(channels) = &self.channels {
                environment.extend(assertions::environment(
                    &channels.assertions,
                    &context.node.to_string(),
                    starts + 1,
                )?);
            }
            let mut files = files;
            environment.extend(place_in_tmp(&mut files, &own_tmp(&context.log)));
            let argv = with_environment(environment, after_migration(migrate, &marker, argv));
            let argv = argv.into_iter().map(OsString::from).collect();
            let argv = if node.ordinary_user { as_ordinary_user(argv) } else { argv };
            return Ok(Launch { files, volumes: None, argv });
        };
        let volumes = self.furnish(&mut stage, adapter, context, starts, &options.cluster)?;
        if stage.container.is_new && own.data.is_dir() {
            stage.container.give_to_user(&own.data)?;
        }
        let argv = stage.with_entrypoint(argv);
        // A mount, another working folder or a job may bring the program.
        let is_of_image = node.mounts.is_empty() && node.working_folder.is_none();
        if !is_found_later(&argv) && is_of_image {
            stage.check_program(field, &argv)?;
        }
        stage.container.environment.extend(environment);
        if let Some(channels) = &self.channels {
            channels.connect(&mut stage.container, context.node, starts + 1)?;
        }
        let texts = context.log.with_file_name(FOR_CONTAINER);
        let files = files.into_iter().map(|file| file.placed(&mut stage, &volumes, &texts));
        let files = files.collect::<io::Result<_>>()?;
        if !migrate.is_empty() {
            migrate = stage.container.host_command(migrate);
        }
        let argv = after_migration(migrate, &marker, stage.container.host_command(argv));
        Ok(Launch {
            files,
            volumes: Some(volumes),
            argv: argv.into_iter().map(OsString::from).collect(),
        })
    }

    /// Gives the container of a node its folders and the names of its peers. Like a container of Docker,
    /// it keeps its writable layer until it gets another image; a wipe of its data takes the layer too.
    /// Its /tmp begins and ends with the layer.
    fn furnish(
        &self,
        stage: &mut Stage,
        adapter: &Adapter,
        context: &NodeContext,
        starts: u64,
        run: &str,
    ) -> io::Result<Volumes> {
        let service = adapter.service_of(context.node)?;
        let is_new = volumes::is_empty(service, &context.data);
        let mut fresh_starts = self.fresh_starts.lock();
        let fresh_start = fresh_starts.entry(context.node).or_default();
        if is_new {
            *fresh_start = starts;
        }
        let Stage { image, container, .. } = stage;
        let digest = image.digest().replace(':', "-");
        // `doctor` makes several runs in one process.
        let run: String = run.chars().filter(char::is_ascii_alphanumeric).collect();
        let layer =
            images::layers_folder().join(format!("{}-{fresh_start}-{digest}-{run}", context.node));
        container.is_new = container.has_all_users && (is_new || !layer.exists());
        container.agent = adapter.has_agent(service).then(|| live::socket(context.node));
        let tmp = own_tmp(&context.log);
        if tmp.is_dir() && !layer.exists() {
            std::fs::remove_dir_all(&tmp).and_then(|()| std::fs::create_dir(&tmp))?;
        }
        container.layer = Some(layer.clone());
        for folder in context.log.parent().into_iter().chain([context.data.as_path()]) {
            container.share(image, folder);
        }
        let shared = images::layers_folder().join(format!("shared-{run}"));
        let volumes = Volumes::new(adapter, service, image, context, &shared, is_new)?;
        if !service.is_of_node_section() {
            let volumes = volumes.with_root(image, self.disk_root(image, &context.data)?);
            volumes.mount_in(container);
            self.in_memory.lock().insert(
                context.node,
                InMemory { layer, mounts: volumes.writable_in_memory.clone() },
            );
            adapter.add_names(container, service, context.node);
            return Ok(volumes);
        }
        container
            .hosts
            .extend(context.peers.iter().map(|(node, address)| format!("{} {node}", address.ip())));
        volumes.mount_in(container);
        if tmp.is_dir() {
            container.mount_tmp(image, tmp);
        }
        Ok(volumes)
    }

    fn disk_root(&self, image: &Image, data: &Path) -> io::Result<DiskRoot> {
        let mut roots = self.roots.lock();
        let folder = data.join(volumes::ROOT);
        if let Some(known) = roots.get(image.digest()) {
            return Ok(known.with_folder(folder));
        }
        let root = DiskRoot::new(image, folder)?;
        roots.insert(image.digest().to_owned(), root.clone());
        Ok(root)
    }
}

fn files(
    adapter: &Adapter,
    service: &ServiceSection,
    scope: &Scope<'_>,
    data: &Path,
) -> Result<Vec<NodeFile>, Mistake> {
    let mut files = Vec::new();
    for (index, file) in service.section.files.iter().enumerate() {
        let field = format!("{}.files[{index}]", service.field);
        if !scope.condition_holds(&field, file.condition.as_deref())? {
            continue;
        }
        let path = PathBuf::from(scope.text(&format!("{field}.path"), &file.path)?);
        files.push(NodeFile {
            path: if adapter.format == Syntax::Templates { data.join(path) } else { path },
            text: scope.text(&format!("{field}.text"), &file.text)?,
            mode: file.mode,
            rewrite: file.rewrite,
        });
    }
    Ok(files)
}

/// Moves the files in /tmp to `own`, the /tmp of a node, if it has one. Returns a variable that names
/// those that stay, because they are in an entry of the machine.
fn place_in_tmp(files: &mut [NodeFile], own: &Path) -> Option<(String, String)> {
    let mut staying = Vec::new();
    for file in files.iter_mut().filter(|file| file.path.starts_with(TMP) && own.is_dir()) {
        match temporary::in_own(own, &file.path) {
            Some(path) => file.path = path,
            None => staying.push(file.path.to_string_lossy().into_owned()),
        }
    }
    (!staying.is_empty()).then(|| (FILES_IN_TMP.to_owned(), staying.join(":")))
}

fn with_environment(environment: Vec<(String, String)>, mut argv: Vec<String>) -> Vec<String> {
    if environment.is_empty() {
        return argv;
    }
    // `env` would take such a program for one more variable.
    if argv.first().is_some_and(|program| program.contains('=')) {
        argv.splice(..0, ["sh", "-c", r#"exec "$@""#, "node"].map(str::to_owned));
    }
    let variables = environment.into_iter().map(|(name, value)| format!("{name}={value}"));
    ["env".to_owned()].into_iter().chain(variables).chain(argv).collect()
}

/// A command that migrates until that has succeeded once, and then starts the node. The migration
/// is a part of the node, so that it has the node's log and disk, and a fault can interrupt it.
fn after_migration(migrate: Vec<String>, marker: &Path, start: Vec<String>) -> Vec<String> {
    if migrate.is_empty() {
        return start;
    }
    let last = migrate.len() + 1;
    let words: Vec<String> = (2..=last).map(|number| format!("\"${{{number}}}\"")).collect();
    let script =
        format!(r#"[ -e "$1" ] || {} || exit; : > "$1"; shift {last}; exec "$@""#, words.join(" "));
    let shell = ["sh", "-c", &script, "node", &marker.to_string_lossy()].map(str::to_owned);
    shell.into_iter().chain(migrate).chain(start).collect()
}

impl Launch {
    /// Writes the files so that they survive a power loss.
    pub(super) fn install(&self) -> io::Result<()> {
        self.volumes.iter().try_for_each(Volumes::install)?;
        for file in self.files.iter().filter(|file| file.is_due()) {
            file.write().map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("cannot write {}: {error}", file.path.display()),
                )
            })?;
        }
        Ok(())
    }
}

/// The absolute path without `..`.
fn normalized(path: &Path) -> io::Result<PathBuf> {
    let mut result = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        if part == Component::ParentDir {
            result.pop();
        } else {
            result.push(part);
        }
    }
    Ok(result)
}

impl NodeFile {
    /// The file that the harness writes for a node from an image. Unless the container shares the path
    /// with the machine, that is a file in the folder `texts`, which the container copies when it starts.
    fn placed(self, stage: &mut Stage, volumes: &Volumes, texts: &Path) -> io::Result<NodeFile> {
        let inside = normalized(&self.path)?;
        if stage.container.is_shared_path(&inside) && !volumes.contains_path(&inside) {
            return Ok(self);
        }
        if Container::is_of_kernel(&inside) {
            let path = inside.display();
            return Err(io::Error::other(format!("node.files: {path} is not a path in the image")));
        }
        let path = std::path::absolute(texts.join(stage.container.files.len().to_string()))?;
        let mut added = AddedFile::new(&stage.image, inside, path.clone());
        added.mode = self.mode;
        added.rewrite = self.rewrite;
        stage.container.files.push(added);
        Ok(NodeFile { path, text: self.text, mode: None, rewrite: true })
    }

    /// Whether the file must be written. A file that has the right text stays, because its disk may be full.
    fn is_due(&self) -> bool {
        let is_current =
            || std::fs::read(&self.path).is_ok_and(|text| text == self.text.as_bytes());
        !self.path.exists() || self.rewrite && !is_current()
    }

    fn write(&self) -> io::Result<()> {
        let path = std::path::absolute(&self.path)?;
        // The folders that get a new name: those that are missing, and the first that exists.
        let missing = path.ancestors().skip(1).take_while(|folder| !folder.exists()).count();
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        // The file of the last start may be read-only.
        if self.mode.is_some() && self.path.exists() {
            std::fs::remove_file(&self.path)?;
        }
        let mut file = std::fs::File::create(&self.path)?;
        if let Some(mode) = self.mode {
            file.set_permissions(std::fs::Permissions::from_mode(mode))?;
        }
        file.write_all(self.text.as_bytes())?;
        file.sync_all()?;
        let mut folders = path.ancestors().skip(1).take(missing + 1);
        folders.try_for_each(|folder| std::fs::File::open(folder)?.sync_all())
    }
}
