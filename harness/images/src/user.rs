//! Finds the ids of a user in the files of an image.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::unistd::{Gid, setgid, setgroups, setuid};
use serde::{Deserialize, Serialize};

use crate::refuse;

/// The user of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) home: String,
    /// All its groups.
    #[serde(default)]
    pub(crate) groups: Vec<u32>,
}

/// The fields of the line that has this name or this number.
fn find<'a>(table: &'a str, wanted: &str) -> Option<Vec<&'a str>> {
    let mut lines = table.lines().map(|line| Vec::from_iter(line.split(':')));
    lines.find(|fields| fields[0] == wanted || fields.get(2) == Some(&wanted))
}

impl User {
    /// Reads `USER` or `USER:GROUP`, each a name or a number. An empty text is root.
    pub(crate) fn parse(text: &str, passwd: &str, groups: &str) -> io::Result<User> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let user = if user.is_empty() || user == "root" { "0" } else { user };
        let fields = find(passwd, user).unwrap_or_default();
        let number = |fields: &[&str], place: usize| fields.get(place)?.parse().ok();
        let Some(uid) = number(&fields, 2).or_else(|| user.parse().ok()) else {
            return refuse(format!("its /etc/passwd has no user {user:?}"));
        };
        let gid = match group {
            "" => number(&fields, 3).unwrap_or(0),
            _ => group_id(group, groups)?,
        };
        let if_member = |line: &str| {
            let entry = Vec::from_iter(line.split(':'));
            entry.get(3)?.split(',').find(|member| fields.first() == Some(member))?;
            number(&entry, 2).filter(|other| *other != gid)
        };
        // As in Docker, a group that is named is the only group.
        let further = groups.lines().filter(|_| group.is_empty()).filter_map(if_member);
        let home = fields.get(5).unwrap_or(&"/").to_string();
        Ok(User { uid, gid, home, groups: [gid].into_iter().chain(further).collect() })
    }

    /// Lets a command run as this user. `Command::uid` would drop the further groups.
    pub(crate) fn apply_to(&self, command: &mut Command) {
        let User { uid, gid, .. } = *self;
        let groups = Vec::from_iter(self.groups.iter().copied().map(Gid::from_raw));
        let change = move || {
            setgroups(&groups)?;
            setgid(gid.into())?;
            Ok(setuid(uid.into())?)
        };
        // SAFETY: the closure makes three system calls, and allocates nothing.
        unsafe { command.pre_exec(change) };
    }
}

/// The id of a group that is given by its name or number.
pub(crate) fn group_id(group: &str, groups: &str) -> io::Result<u32> {
    let id = group.parse().ok().or_else(|| find(groups, group)?.get(2)?.parse().ok());
    id.map_or_else(|| refuse(format!("its /etc/group has no group {group:?}")), Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_looked_up_as_in_docker() {
        let parse = |text| {
            User::parse(
                text,
                "root:x:0:0::/root:/bin/sh\ndb:x:999:998::/var/db:\n",
                "staff:x:50:\ncerts:x:101:web,db\n",
            )
        };
        let shown = |text| {
            parse(text).map(|user| format!("{}:{} {}", user.uid, user.gid, user.home)).unwrap()
        };
        assert_eq!(
            ["", "db", "999", "db:staff", "7", "7:8"].map(shown),
            ["0:0 /root", "999:998 /var/db", "999:998 /var/db", "999:50 /var/db", "7:0 /", "7:8 /"]
        );
        assert_eq!(
            ["db", "db:staff", "7"].map(|text| parse(text).unwrap().groups),
            [vec![998, 101], vec![50], vec![0]]
        );
        assert!(parse("nobody").is_err() && parse("db:wheel").is_err());
    }
}
