//! A client for MySQL and MariaDB that supports statements without parameters
//! (<https://mariadb.com/docs/server/reference/clientserver-protocol>).

use std::io;
use std::net::SocketAddr;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::USER;
use crate::access::{Access, Stream};

/// Capabilities of the client: long passwords, protocol 4.1, transactions, and authentication by
/// plugin. Without `FOUND_ROWS`, so that only changed rows are counted.
const CAPABILITIES: u32 = 0x0001 | 0x0200 | 0x2000 | 0x8000 | 0x0008_0000;
/// The client continues with TLS.
const ENCRYPTS: u32 = 0x0800;
/// Length of the first part of the login packet, which is all that is sent without encryption.
const LOGIN_HEAD_BYTES: usize = 32;
/// The authentication method: two rounds of SHA-1.
const METHOD: &str = "mysql_native_password";
/// The character set of the connection: `utf8mb4_general_ci`.
const CHARACTER_SET: u8 = 45;
/// Largest packet. Larger ones would be split, which no statement here needs.
const PACKET_BYTES_MAX: usize = 0x00ff_ffff;
/// Maximum number of rows in one result.
const ROWS_MAX: usize = 10_000_000;
/// The command that executes a statement.
const QUERY: u8 = 3;

/// First bytes of packets.
const OK: u8 = 0x00;
const END: u8 = 0xfe;
/// In a login: the server wants another authentication method.
const SWITCH: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// Replaces the length of a NULL value.
const NULL: u8 = 0xfb;

/// A failed statement.
#[derive(Debug, thiserror::Error)]
pub(super) enum SqlError {
    /// The server refused the statement.
    #[error("error {code}: {message}")]
    Server {
        /// Error number, such as 1213.
        code: u16,
        /// Error message.
        message: String,
    },
    /// The connection failed; it must not be used again.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// One row; a NULL is none.
pub(super) type Row = Vec<Option<String>>;

/// Result of a statement.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// Rows that it returned.
    pub(super) rows: Vec<Row>,
    /// Number of rows that it changed.
    pub(super) changed: u64,
}

/// A connection, for one statement at a time.
#[derive(Debug)]
pub(super) struct Connection<S = Stream>(BufReader<S>);

impl Connection {
    /// Connects and logs in. The server speaks first, and encryption begins after that.
    pub(super) async fn open(access: &Access, address: SocketAddr) -> Result<Connection, SqlError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut plain = Connection(BufReader::new(stream));
        let (mut number, greeting) = plain.packet().await?;
        if greeting.first() == Some(&ERROR) {
            return Err(refusal(&greeting[1..]));
        }
        let password = access.password().unwrap_or_default();
        let login = login(access, &proof(password, &salt(&greeting).unwrap_or_default()));
        if access.is_encrypted() {
            number = number.wrapping_add(1);
            plain.send(number, &login[..LOGIN_HEAD_BYTES]).await?;
        }
        let stream = access.encrypt_if_configured(plain.0.into_inner(), address).await?;
        let mut connection = Connection(BufReader::new(stream));
        connection.send(number.wrapping_add(1), &login).await?;
        let (number, mut reply) = connection.packet().await?;
        if let Some((&SWITCH, wanted)) = reply.split_first() {
            let mut parts = wanted.splitn(2, |&byte| byte == 0);
            let method = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
            if method != METHOD {
                let text = format!("the user needs the login method {method}, not {METHOD}");
                return Err(io::Error::new(io::ErrorKind::Unsupported, text).into());
            }
            let salt = parts.next().unwrap_or_default();
            let salt = salt.trim_suffix(&[0]);
            connection.send(number.wrapping_add(1), &proof(password, salt)).await?;
            reply = connection.packet().await?.1;
        }
        match reply.as_slice() {
            [OK, ..] => Ok(connection),
            [ERROR, rest @ ..] => Err(refusal(rest)),
            _ => Err(malformed("an unknown answer to the login").into()),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Executes a statement.
    pub(super) async fn query(&mut self, sql: &str) -> Result<Answer, SqlError> {
        self.send(0, &[&[QUERY], sql.as_bytes()].concat()).await?;
        let (_, first) = self.packet().await?;
        let columns = match first.as_slice() {
            [OK, rest @ ..] => {
                let changed = Reader(rest).number()?;
                return Ok(Answer { rows: Vec::new(), changed });
            }
            [ERROR, rest @ ..] => return Err(refusal(rest)),
            count => Reader(count).number()?,
        };
        for _ in 0..columns {
            self.packet().await?;
        }
        // The end of the column definitions.
        self.packet().await?;
        let mut rows = Vec::new();
        loop {
            let (_, packet) = self.packet().await?;
            match packet.as_slice() {
                [END, rest @ ..] if rest.len() < 8 => return Ok(Answer { rows, changed: 0 }),
                [ERROR, rest @ ..] => return Err(refusal(rest)),
                row if rows.len() < ROWS_MAX => rows.push(Reader(row).row(columns)?),
                _ => return Err(malformed("too many rows").into()),
            }
        }
    }

    async fn send(&mut self, number: u8, payload: &[u8]) -> io::Result<()> {
        if payload.len() >= PACKET_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the statement is too long"));
        }
        let length = u32::try_from(payload.len()).unwrap_or_default().to_le_bytes();
        let packet = [&length[..3], &[number], payload].concat();
        self.0.get_mut().write_all(&packet).await
    }

    /// Reads one packet, with its number.
    async fn packet(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header).await?;
        let [a, b, c, number] = header;
        let length = u32::from_le_bytes([a, b, c, 0]) as usize;
        if length == PACKET_BYTES_MAX {
            return Err(malformed("a packet that is too long"));
        }
        let mut payload = vec![0; length];
        self.0.read_exact(&mut payload).await?;
        Ok((number, payload))
    }
}

/// The login packet: the user, the proof of the password, and the authentication method.
fn login(access: &Access, proof: &[u8]) -> Vec<u8> {
    let encrypts = if access.is_encrypted() { ENCRYPTS } else { 0 };
    let mut login = (CAPABILITIES | encrypts).to_le_bytes().to_vec();
    login.extend((PACKET_BYTES_MAX as u32).to_le_bytes());
    login.push(CHARACTER_SET);
    login.extend([0; 23]);
    login.extend(access.user_or(USER).as_bytes());
    login.push(0);
    login.push(proof.len() as u8);
    login.extend(proof);
    login.extend(METHOD.as_bytes());
    login.push(0);
    login
}

/// The salt in a greeting: 8 bytes behind the version and the number of the connection, and 12 bytes
/// behind 19 bytes about the server.
fn salt(greeting: &[u8]) -> Option<Vec<u8>> {
    let version = greeting.iter().position(|&byte| byte == 0)?;
    let rest = greeting.get(version + 5..)?;
    Some([rest.get(..8)?, rest.get(27..39)?].concat())
}

/// Proves that the client knows the password; empty without one.
fn proof(password: &str, salt: &[u8]) -> Vec<u8> {
    if password.is_empty() {
        return Vec::new();
    }
    let hash = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    let once = hash(password.as_bytes());
    let salted = hash(&[salt, hash(once.as_ref()).as_ref()].concat());
    once.as_ref().iter().zip(salted.as_ref()).map(|(a, b)| a ^ b).collect()
}

/// Parses an error packet: the number, the SQL state after a `#`, and the message.
fn refusal(packet: &[u8]) -> SqlError {
    let Some((&[low, high], words)) = packet.split_first_chunk() else {
        return malformed("an error without a number").into();
    };
    let words = match words {
        [b'#', rest @ ..] => rest.get(5..).unwrap_or_default(),
        words => words,
    };
    let message = String::from_utf8_lossy(words).into_owned();
    SqlError::Server { code: u16::from_le_bytes([low, high]), message }
}

/// Reads the fields of a packet.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take(&mut self, length: u64) -> io::Result<&[u8]> {
        let taken = usize::try_from(length).ok().and_then(|at| self.0.split_at_checked(at));
        let (taken, rest) = taken.ok_or_else(|| malformed("a packet that ends too early"))?;
        self.0 = rest;
        Ok(taken)
    }

    /// Reads a length-encoded number.
    fn number(&mut self) -> io::Result<u64> {
        let first = self.take(1)?[0];
        let length = match first {
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            0xfb | 0xff => return Err(malformed("not a number")),
            number => return Ok(number.into()),
        };
        let bytes = self.take(length)?;
        Ok(bytes.iter().rev().fold(0, |number, &byte| (number << 8) | u64::from(byte)))
    }

    fn row(&mut self, columns: u64) -> io::Result<Row> {
        let mut row = Row::new();
        for _ in 0..columns {
            if self.0.first() == Some(&NULL) {
                self.take(1)?;
                row.push(None);
                continue;
            }
            let length = self.number()?;
            row.push(Some(String::from_utf8_lossy(self.take(length)?).into_owned()));
        }
        Ok(row)
    }
}

/// Quotes a text for a statement.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the node sent {what}"))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Connects to a server that accepts any user, and answers the first statement with these
    /// packets.
    async fn answer(packets: &[&[u8]]) -> Result<Answer, SqlError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let packets: Vec<Vec<u8>> = packets.iter().map(|packet| packet.to_vec()).collect();
        let server = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            let mut peer = Connection(BufReader::new(stream));
            peer.send(0, b"\x0a10.11\0").await.unwrap();
            let (number, login) = peer.packet().await.unwrap();
            assert_eq!(&login[32..], b"root\0\0mysql_native_password\0");
            peer.send(number + 1, &[OK, 0, 0]).await.unwrap();
            let (_, statement) = peer.packet().await.unwrap();
            for (number, packet) in packets.iter().enumerate() {
                peer.send(u8::try_from(number).unwrap() + 1, packet).await.unwrap();
            }
            statement
        });
        let mut connection = Connection::open(&Access::default(), address).await.unwrap();
        let answer = connection.query("SELECT 1").await;
        assert_eq!(server.await.unwrap(), b"\x03SELECT 1");
        answer
    }

    #[tokio::test]
    async fn rows_are_read_with_what_is_null() {
        let end: &[u8] = &[END, 0, 0, 2, 0];
        let rows = [&[2][..], b"column", b"column", end, b"\x01a\xfb", b"\xfc\x02\0bc\0", end];
        let found = answer(&rows).await.unwrap().rows;
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(found, [vec![text("a"), None], vec![text("bc"), text("")]]);
    }

    #[tokio::test]
    async fn changes_are_counted() {
        let changed = answer(&[&[OK, 0xfc, 1, 1, 0]]).await.unwrap().changed;
        assert_eq!(changed, 257);
    }

    #[tokio::test]
    async fn an_error_has_its_number() {
        let error = answer(&[b"\xff\xbd\x04#40001Deadlock found"]).await.unwrap_err();
        assert_eq!(error.to_string(), "error 1213: Deadlock found");
    }

    #[tokio::test]
    async fn what_is_no_answer_is_an_error() {
        let end: &[u8] = &[END, 0, 0, 2, 0];
        for packets in [&[&[1][..], b"column", end, b"\x09a"][..], &[b"\xff\x01"], &[b""]] {
            assert!(matches!(answer(packets).await, Err(SqlError::Io(_))), "{packets:?}");
        }
    }

    #[test]
    fn a_password_is_proved_with_the_salt_of_the_greeting() {
        let greeting = [b"\x0a10.11\0\x07\0\0\0abcdefgh\0".as_slice(), &[1; 18], b"ijklmnopqrst\0"];
        let salt = salt(&greeting.concat()).unwrap();
        assert_eq!(salt, b"abcdefghijklmnopqrst");
        // The server knows the second hash, and finds the first one with it.
        let hash = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
        let (once, proof) = (hash(b"secret"), proof("secret", &salt));
        let salted = hash(&[&salt, hash(once.as_ref()).as_ref()].concat());
        let found: Vec<u8> = proof.iter().zip(salted.as_ref()).map(|(a, b)| a ^ b).collect();
        assert_eq!(found, once.as_ref());
        assert!(super::proof("", &salt).is_empty());
    }

    #[test]
    fn quotes_in_a_text_are_doubled() {
        assert_eq!(quoted(r#"a'b\c"#), r#"'a''b\\c'"#);
    }
}
