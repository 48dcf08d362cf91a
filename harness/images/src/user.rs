//! Finds the ids of a user in the files of an image.

use std::io;

use serde::{Deserialize, Serialize};

use crate::refuse;

/// The user of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) home: String,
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
            "" => Some(number(&fields, 3).unwrap_or(0)),
            _ => group.parse().ok().or_else(|| number(&find(groups, group)?, 2)),
        };
        let Some(gid) = gid else {
            return refuse(format!("its /etc/group has no group {group:?}"));
        };
        Ok(User { uid, gid, home: fields.get(5).unwrap_or(&"/").to_string() })
    }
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
                "staff:x:50:\n",
            )
        };
        let shown = |text| {
            parse(text).map(|user| format!("{}:{} {}", user.uid, user.gid, user.home)).unwrap()
        };
        assert_eq!(
            ["", "db", "999", "db:staff", "7", "7:8"].map(shown),
            ["0:0 /root", "999:998 /var/db", "999:998 /var/db", "999:50 /var/db", "7:0 /", "7:8 /"]
        );
        assert!(parse("nobody").is_err() && parse("db:wheel").is_err());
    }
}
