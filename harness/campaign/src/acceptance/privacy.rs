//! Keeps private values out of accepted findings, because their file is committed and campaigns store a copy.

use std::collections::BTreeSet;
use std::path::Path;

use runner::failure::FaultsAndSettings;
use runner::run::records::machine_paths::MachinePaths;
use runner::scenario::{PATHS, Scenario};

use super::{Accepted, Entry};
use crate::executor::redaction::Redactor;

impl Entry {
    /// Removes the folders of `paths` and the values of constant settings from a new entry.
    pub fn without_private_values(mut self, paths: &MachinePaths) -> anyhow::Result<Entry> {
        self.drop_constant_settings(&paths.settings);
        let redactor = Redactor::new(paths)?;
        self.title = redactor.text(&self.title);
        for signature in self.failures.iter_mut().chain(&mut self.consequences) {
            *signature = redactor.signature(signature);
        }
        if let Some(Scenario { options, .. }) = &mut self.scenario {
            for name in PATHS {
                options.get(name).into_iter().for_each(|it| options.set(name, redactor.text(&it)));
            }
        }
        Ok(self)
    }

    /// Removes the conditions that are among the `constant` settings, given as `NAME=VALUE`.
    pub(super) fn drop_constant_settings(&mut self, constant: &BTreeSet<String>) {
        let names = self
            .settings
            .intersection(constant)
            .map(|it| FaultsAndSettings::name_of(it).to_owned());
        self.drop_settings_named(names.collect());
    }

    /// Removes the conditions on the settings with these `names`, which are known to be constant.
    pub(super) fn drop_settings_named(&mut self, names: BTreeSet<String>) {
        self.constant_settings.extend(names);
        self.settings.retain(|it| !self.constant_settings.contains(FaultsAndSettings::name_of(it)));
    }
}

impl Accepted {
    /// Lets the entries match runs of this adapter file, although the entries name its constant settings.
    pub fn for_adapter_file(mut self, path: Option<&Path>) -> Accepted {
        let constant = path.map(systems::settings_in).unwrap_or_default().constant;
        self.entries.iter_mut().for_each(|entry| entry.drop_constant_settings(&constant));
        self
    }
}
