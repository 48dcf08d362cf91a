//! The images of an adapter file, and the containers in which its commands run.

use std::io;
use std::path::Path;
use std::sync::Arc;

use images::{Container, Image, ImageError, Source};

use super::Adapter;
use super::mistake::Mistake;
use super::sections::{Argument, Node};
use super::services::ServiceSection;

/// The user of `ordinary-user` in an image whose own is root.
const ORDINARY_USER: &str = "1000:1000";

/// An image, with the container of one of its programs.
#[derive(Debug, Clone)]
pub(crate) struct Stage {
    pub(crate) image: Arc<Image>,
    pub(crate) container: Container,
    /// Replaces the entry point of the image, and its default command too.
    entrypoint: Option<Vec<String>>,
}

impl Stage {
    /// The whole command, as `docker run IMAGE ARGUMENT...` makes it.
    pub(crate) fn with_entrypoint(&self, arguments: Vec<String>) -> Vec<String> {
        match &self.entrypoint {
            Some(own) if own == &[""] => arguments,
            Some(own) => [own.as_slice(), &arguments].concat(),
            None if arguments.is_empty() => {
                [self.image.entrypoint(), self.image.default_command()].concat()
            }
            None => [self.image.entrypoint(), &arguments].concat(),
        }
    }

    fn has_program(&self, program: &str) -> bool {
        self.image.has_program(program) || self.container.is_shared_path(program.as_ref())
    }

    /// Refuses a command whose program the container lacks.
    pub(crate) fn check_program(&self, field: &str, argv: &[String]) -> Result<(), Mistake> {
        let image = self.image.source();
        match argv.first() {
            Some(program) if self.has_program(program) => Ok(()),
            Some(program) => {
                let program = record::program::shown(program);
                Err(Mistake::new(field, format!("the image {image} has no program {program:?}")))
            }
            None => Err(Mistake::new(
                field,
                format!("it is missing, and the image {image} has no command"),
            )),
        }
    }
}

impl Adapter {
    fn image(&self, text: Option<&str>) -> Result<Option<Arc<Image>>, ImageError> {
        text.map(|text| images::load(&Source::new(text, &self.here))).transpose()
    }

    pub(crate) fn image_of(
        &self,
        service: &ServiceSection,
    ) -> Result<Option<Arc<Image>>, ImageError> {
        self.image(service.section.image.as_deref()).map_err(|error| {
            match &service.section.install {
                Some(command) => error.with_hint(command),
                None => error,
            }
        })
    }

    /// The image of the first service that has one.
    pub(crate) fn node_image(&self) -> Result<Option<Arc<Image>>, ImageError> {
        let first = self.declared_services().iter().find(|service| service.section.image.is_some());
        first.map_or(Ok(None), |service| self.image_of(service))
    }

    /// Whether any nodes come from an image.
    pub fn has_node_image(&self) -> bool {
        self.declared_services().iter().any(|service| service.section.image.is_some())
    }

    /// Whether the containers of a service take further commands.
    pub(crate) fn has_agent(&self, service: &ServiceSection) -> bool {
        let Node { ready, post_start, stdin, .. } = &service.section;
        !service.is_of_node_section()
            || self.facts.has_live_commands
            || ready.is_some()
            || stdin.is_some()
            || !post_start.is_empty()
    }

    /// The images of the nodes and clients, which are unpacked if necessary.
    pub fn images(&self) -> Result<Vec<Arc<Image>>, ImageError> {
        let of_nodes =
            self.declared_services().iter().map(|service| self.node_stage(service, None, None));
        let stages = of_nodes.chain([self.client_stage(None)]).collect::<Result<Vec<_>, _>>()?;
        Ok(stages.into_iter().flatten().map(|stage| stage.image).collect())
    }

    /// A container that sees the folder of the run, and that of the adapter file if its commands can name it.
    fn container(
        &self,
        image: &Image,
        user: Option<&str>,
        run: Option<&Path>,
        has_templates: bool,
    ) -> Result<Container, ImageError> {
        let mut container = Container::new(image, user)?;
        for folder in has_templates.then_some(self.here.as_path()).into_iter().chain(run) {
            container.share(image, folder);
        }
        if let Some(run) = run {
            container.share(image, &platform::machine::short_path(run));
        }
        Ok(container)
    }

    /// The image and the container of a node. `None` if it has no image. `newer` is the image of an upgrade.
    pub(crate) fn node_stage(
        &self,
        service: &ServiceSection,
        newer: Option<&Source>,
        run: Option<&Path>,
    ) -> Result<Option<Stage>, ImageError> {
        let Some(first) = self.image_of(service)? else { return Ok(None) };
        let image = newer.map_or(Ok(first), images::load)?;
        let section = &service.section;
        let with_user = |user: Option<&str>| self.container(&image, user, run, !section.literal);
        let mut container = with_user(section.user.as_deref())?;
        if section.ordinary_user && container.is_root() {
            container = with_user(Some(ORDINARY_USER))?;
        } else if images::has_all_users() {
            container.has_all_users = container.is_root() || !service.is_of_node_section();
        } else if container.is_root()
            && let Some(owner) = substitute_user(section, &image)
        {
            container = with_user(Some(&owner))?;
        }
        section.user_groups.iter().try_for_each(|group| container.add_group(&image, group))?;
        container.has_read_only_root = section.read_only;
        container.environment.retain(|(name, _)| !section.unset_env.contains(name));
        container.stdin = section.stdin;
        container.ulimits = section.ulimits.clone();
        container.dropped_capabilities.clone_from(&section.drop_capabilities);
        if let Some(folder) = &section.working_folder {
            container.working_folder = container.working_folder.join(folder);
        }
        Ok(Some(Stage { image, container, entrypoint: section.entrypoint.clone() }))
    }

    /// The image of a service whose entry point begins as root, and cannot change its user.
    fn confined_root(&self, service: &ServiceSection) -> Option<Arc<Image>> {
        let image = self.image_of(service).ok()??;
        let is_root = Container::new(&image, service.section.user.as_deref()).ok()?.is_root();
        (is_root && !service.section.ordinary_user && !images::has_all_users()).then_some(image)
    }

    /// A sentence if the nodes of a service start with another user than their image names.
    pub(super) fn user_remark(&self, service: &ServiceSection) -> Option<String> {
        let owner = substitute_user(&service.section, &*self.confined_root(service)?)?;
        Some(format!(
            "{} starts as {owner}, the owner of its volume, because only a harness that runs as root lets a container change its user",
            if service.is_of_node_section() { "each node" } else { &service.name }
        ))
    }

    /// A hint for a node that has ended at its start, if its user may be the cause.
    pub(crate) fn user_hint(&self, service: &ServiceSection) -> Option<String> {
        let image = self.confined_root(service)?;
        substitute_user(&service.section, &image).is_none().then(|| {
            format!(
                "its container has no user other than root, because the harness does not run as \
                 root. If the entry point changes its user, name that user in `{}.user`",
                service.field
            )
        })
    }

    /// The image and the container of a client program. `None` if it has no image.
    pub(crate) fn client_stage(&self, run: Option<&Path>) -> Result<Option<Stage>, ImageError> {
        let Some(image) = self.image(self.client.image.as_deref())? else { return Ok(None) };
        let container = self.container(&image, None, run, true)?;
        Ok(Some(Stage { image, container, entrypoint: self.client.entrypoint.clone() }))
    }

    /// The command of this machine that runs a command such as `cluster.init`. That runs in the first image of
    /// the nodes that has the program, unless the program is that of the client. Otherwise it runs where
    /// the client does.
    pub(crate) fn host_command(
        &self,
        argv: Vec<String>,
        run: Option<&Path>,
    ) -> io::Result<Vec<String>> {
        let Some(program) = argv.first() else { return Ok(argv) };
        let is_of_client =
            matches!(self.client.run.first(), Some(Argument::One(own)) if own == program);
        let mut of_nodes = None;
        for service in self.declared_services().iter().filter(|_| !is_of_client) {
            let stage = self.node_stage(service, None, run)?;
            of_nodes = of_nodes.or(stage.filter(|stage| stage.image.has_program(program)));
        }
        Ok(match of_nodes.or(self.client_stage(run)?) {
            Some(stage) => stage.container.host_command(argv),
            None => argv,
        })
    }
}

/// A sentence for each limit that a service does not get on this machine.
pub(super) fn limit_remarks(service: &ServiceSection) -> impl Iterator<Item = String> {
    service.section.ulimits.beyond_machine().map(|(resource, most)| {
        format!("the limit {resource} of {} is at most {most}, as on this machine", service.name)
    })
}

/// The user for an image that would begin as root. Entry points leave out their change of user for it.
fn substitute_user(section: &Node, image: &Image) -> Option<String> {
    let volumes = image
        .volumes()
        .iter()
        .chain(&section.volumes)
        .chain(section.mounts.iter().map(|mount| &mount.path));
    section.user.is_none().then(|| image.owner_of(volumes.map(String::as_str)))?
}
