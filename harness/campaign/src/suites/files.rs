//! The files that suite runs write.

use std::path::Path;

use platform::output;
use report::exit_code::Exit;
use report::file_record::{HTML, is_intact, with_checksum};
use report::files;
use runner::run::records::own_files;

use runner::run::Run;
use systems::seed::stream_seed;

use super::index::SuiteRunRow;
use super::record::{CaseRecord, FORMAT, Record, SuiteRunRecord};
use super::regressions::{Changes, RegressionArgs};
use super::trends::{self, Named};
use super::{index, junit, last_good, sample_report};
use crate::comparison::case_metrics::CaseMetrics;
use crate::evaluation::{Definitions, Evaluation};
use crate::executor::folder::{CampaignFolder, CampaignFolders, INDEX, JUNIT};
use crate::executor::redaction::Redactor;
use crate::executor::run_record::RunRecord;
use crate::render::issues;
use crate::render::links::write_index;
use crate::render::markdown::JobSummary;

pub(super) const RECORD: &str = "record.json";
/// Number of earlier suite runs that a suite reads, for its baselines, its trends and the order of its cases.
const RECENT: usize = trends::NIGHTS_MAX;
/// Number of those whose outcomes it keeps in memory. They may give a new finding its last good commit.
const WITH_OUTCOMES: usize = 7;

impl Record {
    pub(super) fn read(folder: &Path) -> anyhow::Result<Record> {
        let bytes = std::fs::read(folder.join(RECORD))?;
        let mut record: Record = serde_json::from_slice(&bytes)?;
        anyhow::ensure!(record.format == FORMAT, "its format {} is not known", record.format);
        crate::stored::suite_run::upgrade(&mut record, &bytes, folder)?;
        Ok(record)
    }

    /// Writes the record atomically.
    pub(super) fn save(&self, night: &CampaignFolder) -> anyhow::Result<()> {
        own_files::write_state(&night.path.join(RECORD), self)
    }

    /// Adds a run that has ended, and the metrics in its files.
    pub(super) fn add_run(&mut self, run: RunRecord, recorded: Option<&Run>) {
        let is_judged =
            matches!(run.exit(), Exit::Valid | Exit::Invalid | Exit::Unknown | Exit::NotRecovered);
        if let Some(recorded) = recorded
            && is_judged
            && run.metrics.is_some()
            && !run.repetition
        {
            match CaseMetrics::of(recorded) {
                Ok(metrics) => self.metrics.entry(run.case.clone()).or_default().add(&metrics),
                Err(error) => output::note(&format!(
                    "warning: the metrics of a run are missing from the suite's results: {error}"
                )),
            }
        }
        self.runs.push(run);
    }

    /// After the last run: compares the suite run with its `history`, and writes all its files. `earlier` are the suite
    /// runs in the same parent folder, which are not its history if it is a shard.
    pub(super) fn publish(
        &mut self,
        nights: &CampaignFolders,
        night: &CampaignFolder,
        earlier: &[SuiteRunRecord],
        history: &[SuiteRunRecord],
        options: RegressionArgs,
    ) -> anyhow::Result<(Evaluation, JobSummary)> {
        self.changes = Changes::since_earlier_runs(night.name(), self, history, options);
        self.can_be_last_good = last_good::can_be_last_good(self);
        let definitions = self.definitions();
        self.campaign.compare(
            night.name(),
            self.explored,
            definitions,
            history.iter().map(|it| (&*it.name, &it.record.campaign, it.record.definitions())),
        );
        self.campaign.history.redact_records(&Redactor::of_results(&night.path)?);
        let week = history
            .iter()
            .map(|it| &it.record)
            .filter(|it| is_within_week(&it.started, &self.started));
        let week =
            Vec::from_iter(week.filter_map(|it| it.own_lines.as_ref().or(it.lines.as_ref())));
        if let Some(lines) = self.lines.as_mut().filter(|it| it.has_all_lines()) {
            self.own_lines = Some(lines.clone());
            week.into_iter().for_each(|earlier| lines.join(earlier));
        }
        self.sample_report = sample_report::copy_sample_report(self, night)?;
        self.write_trends(nights, night, earlier)?;
        self.write_pages(nights, night, earlier)?;
        let evaluation = self.evaluate();
        let summary = self.summary(&evaluation, &night.path).save(&night.path)?;
        issues::write(&format!("Suite {}", self.suite), &self.suite, &self.campaign, &night.path)?;
        // The record comes last: a command that is killed before it has a result must be continued.
        self.save(night)?;
        Ok((evaluation, summary))
    }

    fn definitions(&self) -> Definitions {
        let of_case = |case: &CaseRecord| {
            let text = format!("{} {:?}", case.id, Vec::from_iter(case.defining_arguments()));
            (case.id.clone(), format!("{:016x}{}", stream_seed(0, &text), case.digest))
        };
        self.cases.iter().map(of_case).collect()
    }

    /// Writes the page of trends up to this suite run, which is the newest.
    pub(super) fn write_trends(
        &self,
        nights: &CampaignFolders,
        night: &CampaignFolder,
        earlier: &[SuiteRunRecord],
    ) -> anyhow::Result<()> {
        let earlier = earlier.iter().map(|SuiteRunRecord { name, record }| Named { name, record });
        let all = [Named { name: night.name(), record: self }].into_iter().chain(earlier);
        write_page(&nights.path().join(trends::FILE), &trends::render(&self.suite, all))
    }

    /// Writes the page and the JUnit file of this suite run, which is the newest, and the overview of all suite runs.
    pub(super) fn write_pages(
        &self,
        nights: &CampaignFolders,
        night: &CampaignFolder,
        earlier: &[SuiteRunRecord],
    ) -> anyhow::Result<()> {
        let earlier = earlier.iter().map(|it| (it.name.as_str(), &it.record));
        let all = Vec::from_iter([(night.name(), self)].into_iter().chain(earlier));
        let rows = Vec::from_iter(all.iter().map(|(name, record)| SuiteRunRow::new(name, record)));
        self.write_own_pages(night, &rows[1..])?;
        let folders = nights.all();
        let older =
            folders.iter().filter(|it| it.path.join(INDEX).exists()).map(CampaignFolder::name);
        let older = Vec::from_iter(older.filter(|name| all.iter().all(|it| it.0 != *name)));
        write_page(
            &nights.path().join(INDEX),
            &index::render_suite_runs(&self.suite, &rows, &older),
        )
    }

    pub(super) fn write_own_pages(
        &self,
        night: &CampaignFolder,
        earlier: &[SuiteRunRow],
    ) -> anyhow::Result<()> {
        let evaluation = self.evaluate();
        write_index(&night.path, &index::render(self, &evaluation, earlier))?;
        own_files::write(&night.path.join(JUNIT), junit::render(self, &evaluation)?.as_bytes())?;
        Ok(())
    }
}

/// Writes a page about all executions of a suite, unless the user has changed it. The parent folder of the
/// executions has no record of files, so each such page ends with its own checksum.
pub(super) fn write_page(path: &Path, page: &str) -> anyhow::Result<()> {
    let old = std::fs::read_to_string(path).unwrap_or_default();
    let is_replaced = match is_intact(&old, HTML) {
        Some(is_intact) => is_intact,
        // Version 0.4.0 wrote no checksum.
        None if old.contains("<footer>Breakwater") && old.trim_end().ends_with("</html>") => {
            own_files::save_beside(path, path)?;
            true
        }
        None => path.symlink_metadata().is_err(),
    };
    if is_replaced {
        return Ok(files::write_atomically(path, with_checksum(page, HTML).as_bytes())?);
    }
    output::note(&format!(
        "warning: {} has your changes, so it is not updated\nhint: `serve` shows the current page",
        path.display()
    ));
    Ok(())
}

fn is_within_week(earlier: &str, now: &str) -> bool {
    let times = earlier.parse::<jiff::Timestamp>().ok().zip(now.parse::<jiff::Timestamp>().ok());
    times.is_some_and(|(earlier, now)| now.duration_since(earlier).as_hours() < 7 * 24)
}

/// The records of the latest suite runs in `folder`, newest first.
pub(super) fn recent_records(folder: &CampaignFolders) -> Vec<SuiteRunRecord> {
    let (mut recent, mut has_finding_records) = (Vec::new(), false);
    for mut night in folder.all().iter().filter_map(read_record).take(RECENT) {
        has_finding_records |= night.record.campaign.history.records.is_some();
        // Without records of findings, they are built from the outcomes.
        if has_finding_records && recent.len() >= WITH_OUTCOMES {
            night.record.campaign.journal.runs = Vec::new();
        }
        recent.push(night);
    }
    recent.sort_by(|one, other| other.record.started.cmp(&one.record.started));
    recent
}

/// The record of this suite run. One that is unreadable, or of another format, gives a warning.
pub(super) fn read_record(night: &CampaignFolder) -> Option<SuiteRunRecord> {
    let record = night.read_if_present(RECORD, Record::read)?;
    Some(SuiteRunRecord { name: night.name().to_owned(), record })
}

#[cfg(test)]
mod tests {
    use super::super::record::fixtures::{case, record};
    use super::*;

    #[test]
    fn nights_are_found_again_in_the_order_of_their_starts() {
        let out = tempfile::tempdir().unwrap();
        let nights = CampaignFolders::new(out.path(), "nightly").unwrap();
        for (name, started) in
            [("2026-11-23", "21T02"), ("2026-11-22", "22T02"), ("2026-11-22.2", "22T20")]
        {
            let mut record = record(vec![case("register", "kill")], Vec::new());
            record.started = format!("2026-11-{started}");
            std::fs::create_dir_all(nights.campaign(name).path).unwrap();
            record.save(&nights.campaign(name)).unwrap();
        }
        std::fs::create_dir(out.path().join("nightly/broken")).unwrap();
        std::fs::write(out.path().join("nightly/broken/record.json"), "{").unwrap();
        let names: Vec<String> =
            recent_records(&nights).into_iter().map(|night| night.name).collect();
        assert_eq!(names, ["2026-11-22.2", "2026-11-22", "2026-11-23"]);
    }
}
