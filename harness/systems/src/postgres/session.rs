//! A connection to one server that ends when it is dropped.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, Connection, NoTls};

use super::encryption::Encryption;
use crate::access::Access;

/// The user that owns all tables.
pub(crate) const USER: &str = "postgres";
const DATABASE: &str = "postgres";
/// Time after which unacknowledged data ends the connection.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection. When it is dropped, the server rolls an open transaction back.
pub(crate) struct Session {
    client: Client,
    connection: JoinHandle<()>,
}

impl Session {
    pub(crate) async fn open(
        access: &Access,
        address: SocketAddr,
    ) -> Result<Session, tokio_postgres::Error> {
        let mut config = Config::new();
        config
            .host(address.ip().to_string())
            .port(address.port())
            .user(access.user_or(USER))
            .dbname(access.database_or(DATABASE))
            .application_name("harness")
            .tcp_user_timeout(TCP_USER_TIMEOUT);
        if let Some(password) = access.password() {
            config.password(password);
        }
        if let Some(schema) = access.namespace() {
            config.options(format!("-c search_path={schema}"));
        }
        match Encryption::of(access, address) {
            None => Ok(Session::new(config.connect(NoTls).await?)),
            Some(encryption) => {
                config.ssl_mode(SslMode::Require);
                Ok(Session::new(config.connect(encryption).await?))
            }
        }
    }

    fn new<S, T>((client, connection): (Client, Connection<S, T>)) -> Session
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let connection = tokio::spawn(async move {
            // The client receives errors too.
            let _ = connection.await;
        });
        Session { client, connection }
    }
}

impl Deref for Session {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl DerefMut for Session {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.client
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.connection.abort();
    }
}
