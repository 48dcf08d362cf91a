//! The switch for the one mistake that a process makes. `mistakes.toml` describes them.

use std::sync::OnceLock;

static CHOSEN: OnceLock<Mistake> = OnceLock::new();

macro_rules! mistakes {
    ($($name:ident)*) => {
        #[derive(Clone, Copy, Debug, PartialEq)]
        pub enum Mistake { $($name),* }
        const ALL: &[Mistake] = &[$(Mistake::$name),*];
    };
}

mistakes! {
    AnswerByIndex AppendNotSynced CommitMostCommonIndex CommitPastMatch HeartbeatUnchecked
    LastTermLostInSnapshot LeadsOnInNewerTerm MatchFromOwnLog OldLeaderObeyed OldLogAfterSnapshot
    OldReplyCounted OldTermCommitted OldVoteCounted OpenWritesRefused ReadBeforeFirstCommit
    ReadWithoutQuorum SnapshotNotSynced TruncateWithoutConflict VoteByLastTerm VoteByLength
    VoteClearedInTerm VoteCountedTwice VoteNotSaved VotesCarriedOver
}

impl Mistake {
    pub fn is_made(self) -> bool {
        CHOSEN.get() == Some(&self)
    }
}

pub fn choose(name: &str) -> Result<(), String> {
    match ALL.iter().find(|each| format!("{each:?}").to_lowercase() == name.replace('-', "")) {
        Some(&mistake) => _ = CHOSEN.set(mistake),
        None if name == "none" => {}
        None => return Err(format!("there is no mistake `{name}`")),
    }
    Ok(())
}
