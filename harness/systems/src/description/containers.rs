//! The images of a description, and the containers in which its commands run.

use std::io;
use std::path::Path;
use std::sync::Arc;

use images::{Container, Image, ImageError, Source};

use super::Adapter;
use super::mistake::Mistake;
use super::sections::Argument;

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
        self.image.has_program(program) || self.container.shares(program.as_ref())
    }

    /// Refuses a command whose program the container lacks.
    pub(crate) fn check_program(&self, field: &str, argv: &[String]) -> Result<(), Mistake> {
        let image = self.image.source();
        match argv.first() {
            Some(program) if self.has_program(program) => Ok(()),
            Some(program) => {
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

    pub(crate) fn node_image(&self) -> Result<Option<Arc<Image>>, ImageError> {
        self.image(self.node.image.as_deref())
    }

    /// Whether its nodes come from an image.
    pub fn has_node_image(&self) -> bool {
        self.node.image.is_some()
    }

    /// The images of its nodes and clients, which are unpacked if necessary.
    pub fn images(&self) -> Result<Vec<Arc<Image>>, ImageError> {
        let stages = [self.node_stage(None, None)?, self.client_stage(None)?];
        Ok(stages.into_iter().flatten().map(|stage| stage.image).collect())
    }

    /// A container that sees the folder of the description and that of the run.
    fn container(
        &self,
        image: &Image,
        user: Option<&str>,
        run: Option<&Path>,
    ) -> Result<Container, ImageError> {
        let mut container = Container::new(image, user)?;
        for folder in [self.here.as_path()].into_iter().chain(run) {
            container.share(image, folder);
        }
        if let Some(run) = run {
            container.share(image, &platform::machine::short_path(run));
        }
        Ok(container)
    }

    /// The surroundings of a node; none if it has no image. `newer` is the image of an upgrade.
    pub(crate) fn node_stage(
        &self,
        newer: Option<&Source>,
        run: Option<&Path>,
    ) -> Result<Option<Stage>, ImageError> {
        let Some(first) = self.node_image()? else { return Ok(None) };
        let image = newer.map_or(Ok(first), images::load)?;
        let mut container = self.container(&image, self.node.user.as_deref(), run)?;
        if self.node.ordinary_user && container.is_root() {
            container = self.container(&image, Some(ORDINARY_USER), run)?;
        }
        Ok(Some(Stage { image, container, entrypoint: self.node.entrypoint.clone() }))
    }

    /// The surroundings of a client program; none if it has no image.
    pub(crate) fn client_stage(&self, run: Option<&Path>) -> Result<Option<Stage>, ImageError> {
        let Some(image) = self.image(self.client.image.as_deref())? else { return Ok(None) };
        let container = self.container(&image, None, run)?;
        Ok(Some(Stage { image, container, entrypoint: self.client.entrypoint.clone() }))
    }

    /// The command of this machine that runs a command such as `cluster.init`. That runs in the image of
    /// the nodes if it has the program, unless the program is that of the client. Otherwise it runs where
    /// the client does.
    pub(crate) fn placed(&self, argv: Vec<String>, run: Option<&Path>) -> io::Result<Vec<String>> {
        let Some(program) = argv.first() else { return Ok(argv) };
        let is_of_client =
            matches!(self.client.run.first(), Some(Argument::One(own)) if own == program);
        let of_nodes = self
            .node_stage(None, run)?
            .filter(|stage| !is_of_client && stage.image.has_program(program));
        Ok(match of_nodes.or(self.client_stage(run)?) {
            Some(stage) => stage.container.command(argv),
            None => argv,
        })
    }
}
