//! The installed version of an adapter file's system, and the runs that this version does not support.

use std::io;
use std::path::Path;
use std::time::Duration;

use images::Source;

use super::Adapter;
use super::mistake::Mistake;
use super::scope::Scope;
use super::sections::Argument;
use super::template_check::sample_nodes;
use crate::{NotInstalled, Settings, SystemOptions, Unsupported, installed, short_command};

/// Time for a program to print its version. A Java program on a busy machine takes seconds.
const TIMEOUT: Duration = Duration::from_secs(30);

impl Adapter {
    /// The installed version; empty if the adapter file has no command for it.
    pub fn version(&self) -> Result<String, NotInstalled> {
        if let Some(known) = self.installed_version.get() {
            return Ok(known.clone());
        }
        let scope = Scope::new(self);
        let render = |field: &str, words: &[Argument]| {
            scope.render_command(field, words).map_err(|mistake| {
                NotInstalled::new("find its programs", io::Error::other(mistake.to_string()))
            })
        };
        let of_image = |error| NotInstalled::new("use its image", io::Error::from(error));
        let image = self.node_image().map_err(of_image)?;
        for needed in render("version.needs", &self.version.needs)? {
            let is_in_image = image.as_ref().is_some_and(|image| {
                image.has_program(&needed) || image.find(needed.as_ref()).is_some()
            });
            if !is_in_image {
                installed::require(&needed)?;
            }
        }
        let argv = render("version.command", &self.version.command)?;
        if argv.is_empty() {
            return Ok(String::new());
        }
        // A user's command may have a password, and the error is published with the results.
        let shown = match self.is_built_in() {
            true => argv.join(" "),
            false => format!("{} of version.command", record::program::shown(&argv[0])),
        };
        let failed = |error| NotInstalled::new(format!("run {shown}"), error);
        let placed = self.host_command(argv.clone(), None).map_err(failed)?;
        let version = self.version_from(&placed).map_err(failed)?;
        Ok(self.installed_version.get_or_init(|| version).clone())
    }

    /// `version` of the templates of a node; empty if they do not name it. `upgrade` is the folder or
    /// the image of an upgraded node. A program that cannot tell its version shows why when it starts.
    pub(crate) fn version_of_start(&self, upgrade: Option<&Path>) -> String {
        if !self.facts.variables.contains("version") || self.version.command.is_empty() {
            return String::new();
        }
        match upgrade {
            Some(upgrade) => self.upgraded_version(upgrade).unwrap_or_default(),
            None => self.version().unwrap_or_default(),
        }
    }

    fn upgraded_version(&self, upgrade: &Path) -> io::Result<String> {
        let programs = (!self.has_node_image()).then_some(upgrade);
        let scope = Scope::new(self).with_programs(programs);
        let argv = scope.render_command("version.command", &self.version.command)?;
        let newer = Source::new(&upgrade.to_string_lossy(), Path::new("/"));
        self.version_from(&match self.node_stage(
            self.service_of(platform::NodeId(1))?,
            Some(&newer),
            None,
        )? {
            Some(stage) => stage.container.host_command(argv),
            None => argv,
        })
    }

    fn version_from(&self, argv: &[String]) -> io::Result<String> {
        let finished = short_command::run(argv, TIMEOUT)?;
        let stderr = finished.stderr.clone();
        let stdout = finished.into_stdout().map_err(io::Error::other)?;
        Ok(self.version_in(&format!("{stdout}\n{stderr}")))
    }

    /// The version in the output of a command: by the pattern, or the first number with a dot, or
    /// the first line.
    pub(crate) fn version_in(&self, output: &str) -> String {
        let found = match &self.version.pattern {
            Some(pattern) => pattern
                .0
                .captures(output)
                .and_then(|groups| groups.get(1).or(groups.get(0)))
                .map(|group| group.as_str()),
            None => output
                .split_whitespace()
                .map(|word| word.trim_start_matches(|letter: char| !letter.is_ascii_digit()))
                .find(|word| word.contains('.')),
        };
        found.or_else(|| output.trim().lines().next()).unwrap_or_default().to_owned()
    }

    /// Whether a run with these settings is possible.
    pub fn check_run(&self, settings: &Settings, nodes: u16) -> Result<(), Unsupported> {
        let system = self.name();
        let installed = self.version().map_err(|missing| Unsupported::NotInstalled {
            system,
            missing,
            install: self.facts.install,
        })?;
        if installed::is_older(&installed, self.facts.least_version) {
            return Err(Unsupported::TooOld { system, least: self.facts.least_version, installed });
        }
        let refusal = self.refusal_reason(settings, nodes, &installed);
        match refusal.unwrap_or_else(|mistake| Some(mistake.to_string())) {
            Some(reason) => Err(Unsupported::Settings { system, reason }),
            None => Ok(()),
        }
    }

    /// The reason of the first `[[refuse]]` that applies.
    pub(crate) fn refusal_reason(
        &self,
        settings: &Settings,
        nodes: u16,
        version: &str,
    ) -> Result<Option<String>, Mistake> {
        let scope =
            Scope::new(self).with_settings(settings).with("nodes", nodes).with("version", version);
        for (index, refused) in self.refusals.iter().enumerate() {
            let field = format!("refuse[{index}]");
            if scope.condition_holds(&field, Some(&refused.condition))? {
                return scope.text(&format!("{field}.reason"), &refused.reason).map(Some);
            }
        }
        let options = SystemOptions { settings: settings.clone(), ..self.sample_options() };
        self.check_client_program(&options).map(|()| None)
    }

    /// Checks that the client program exists, as far as that is possible before a run.
    pub(super) fn check_client_program(&self, options: &SystemOptions) -> Result<(), Mistake> {
        let scope = Scope::new(self).of_run(options).with_peers(&sample_nodes());
        let argv = scope.render_command("client.run", &self.client.run)?;
        let stage = self
            .client_stage(None)
            .map_err(|error| Mistake::new("client.image", error.to_string()))?;
        match (stage, argv.first()) {
            (Some(stage), _) => stage.check_program("client.run", &stage.with_entrypoint(argv)),
            (None, Some(program)) => super::find_program("client.run", program),
            (None, None) => Ok(()),
        }
    }
}
