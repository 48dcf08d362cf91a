//! The credentials of clients for a cluster: user, TLS, and the name under which they keep their data. Clusters that
//! the harness runs need neither a user nor TLS, and belong to one run.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::either::Either;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use crate::SystemOptions;

/// A connection, with or without TLS.
pub(crate) type Stream = Either<TcpStream, TlsStream<TcpStream>>;

/// User, password, encryption, and the name under which a run keeps its data.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    login: Login,
    tls: Option<Tls>,
    /// The name under which the run keeps its data. `None` in a cluster that belongs to the run.
    space: Option<Arc<str>>,
}

/// User and password. Debugging output hides the password.
#[derive(Clone, Default)]
pub(crate) struct Login {
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    /// The database of PostgreSQL, or the virtual host of RabbitMQ.
    pub(crate) database: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({:?})", self.user)
    }
}

/// The section `tls` of an adapter file. Paths are relative to the folder of the file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TlsFiles {
    /// Certificates of the authorities that the nodes' certificates must come from.
    ca: PathBuf,
    /// The name in the nodes' certificates; none for the address of each node.
    name: Option<String>,
    /// Certificate and key of the clients, if the nodes ask for them.
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
}

/// Checked settings of encrypted connections.
#[derive(Clone)]
pub(crate) struct Tls {
    rustls: Arc<ClientConfig>,
    tonic: ClientTlsConfig,
    name: Option<ServerName<'static>>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tls({:?})", self.name)
    }
}

impl TlsFiles {
    /// Reads the files. The error is a sentence.
    pub(crate) fn read(&self, here: &Path) -> Result<Tls, String> {
        let read = |path: &Path| {
            let path = here.join(path);
            std::fs::read(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let invalid =
            |path: &Path, error: &dyn fmt::Display| format!("{}: {error}", path.display());
        let certificates = |path: &Path, pem: &[u8]| {
            let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
            let all = all.map_err(|error| invalid(path, &error))?;
            if all.is_empty() { Err(invalid(path, &"no certificate")) } else { Ok(all) }
        };
        let ca = read(&self.ca)?;
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.ca, &ca)? {
            roots.add(certificate).map_err(|error| invalid(&self.ca, &error))?;
        }
        let mut tonic = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&ca));
        if let Some(name) = &self.name {
            tonic = tonic.domain_name(name);
        }
        let rustls = ClientConfig::builder_with_provider(cryptography())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let rustls = match (&self.certificate, &self.key) {
            (None, None) => rustls.with_no_client_auth(),
            (Some(certificate), Some(key)) => {
                let (chain, secret) = (read(certificate)?, read(key)?);
                tonic = tonic.identity(Identity::from_pem(&chain, &secret));
                let secret =
                    PrivateKeyDer::from_pem_slice(&secret).map_err(|error| invalid(key, &error))?;
                let chain = certificates(certificate, &chain)?;
                rustls.with_client_auth_cert(chain, secret).map_err(|error| invalid(key, &error))?
            }
            _ => return Err("`certificate` and `key` of `tls` must be set together".to_owned()),
        };
        let name = self.name.clone().map(ServerName::try_from).transpose();
        let name = name.map_err(|error| format!("the name {:?}: {error}", self.name))?;
        Ok(Tls { rustls: Arc::new(rustls), tonic, name })
    }
}

impl Access {
    /// The access of a run's clients: that of the user's adapter file, if it names a protocol.
    pub(crate) fn of(options: &SystemOptions) -> Access {
        match options.adapter.as_deref().filter(|adapter| adapter.protocol().is_some()) {
            Some(adapter) => Access {
                login: adapter.login(),
                tls: adapter.tls().cloned(),
                space: adapter.external.as_ref().map(|_| space_of(&options.cluster).into()),
            },
            None => Access::default(),
        }
    }

    /// The access to a cluster that runs already, without a user and TLS.
    #[cfg(test)]
    pub(crate) fn external() -> Access {
        Access { space: Some(space_of("test").into()), ..Access::default() }
    }

    /// The user, or the usual one of the system.
    pub(crate) fn user_or<'a>(&'a self, usual: &'a str) -> &'a str {
        self.login.user.as_deref().unwrap_or(usual)
    }

    /// The user, if one is given.
    pub(crate) fn user(&self) -> Option<&str> {
        self.login.user.as_deref()
    }

    /// The password, if one is given.
    pub(crate) fn password(&self) -> Option<&str> {
        self.login.password.as_deref()
    }

    /// The database, or the usual one of the system.
    pub(crate) fn database_or<'a>(&'a self, usual: &'a str) -> &'a str {
        self.login.database.as_deref().unwrap_or(usual)
    }

    /// The name under which the run keeps its data, such as `breakwater_20261224t101344z_7`; none in
    /// a cluster of the harness.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.space.as_deref()
    }

    /// The beginning of all names: [`Self::namespace`] and the separator, or nothing.
    pub(crate) fn prefix(&self, separator: char) -> String {
        self.namespace().map_or(String::new(), |space| format!("{space}{separator}"))
    }

    /// Encryption for gRPC.
    pub(crate) fn grpc_tls(&self) -> Option<&ClientTlsConfig> {
        self.tls.as_ref().map(|tls| &tls.tonic)
    }

    /// Whether connections are encrypted.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// Connects to a node, and encrypts the connection if that is asked for.
    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        self.encrypt_if_configured(stream, address).await
    }

    /// Encrypts a connection if that is asked for. For protocols that begin without encryption.
    pub(crate) async fn encrypt_if_configured(
        &self,
        stream: TcpStream,
        address: SocketAddr,
    ) -> io::Result<Stream> {
        let Some((connector, name)) = self.connector(address) else {
            return Ok(Either::Left(stream));
        };
        Ok(Either::Right(connector.connect(name, stream).await?))
    }

    /// The encryption of connections to a node, and the name in its certificate.
    pub(crate) fn connector(
        &self,
        address: SocketAddr,
    ) -> Option<(TlsConnector, ServerName<'static>)> {
        let tls = self.tls.as_ref()?;
        let name = tls.name.clone().unwrap_or_else(|| ServerName::from(address.ip()));
        Some((TlsConnector::from(tls.rustls.clone()), name))
    }
}

/// The name for the data of a run. It is valid in every system: letters, digits and `_`.
fn space_of(run: &str) -> String {
    let name = run.rsplit('/').next().unwrap_or(run).to_ascii_lowercase();
    let plain = |it: char| if it.is_ascii_alphanumeric() { it } else { '_' };
    format!("breakwater_{}", name.chars().map(plain).collect::<String>())
}

#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but builds far faster than aws-lc"
)]
fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::ServerConfig;

    use super::*;

    #[test]
    fn the_data_of_a_run_has_a_name_that_every_system_accepts() {
        let name = space_of("register-none/20261123T055904Z-18446744073709551615");
        assert_eq!(name, "breakwater_20261123t055904z_18446744073709551615");
        // PostgreSQL cuts longer names off.
        assert!(name.len() < 64);
    }

    /// Connects to a server whose certificate is for `db.test`, and gives its greeting back.
    async fn greeting(name: &str) -> io::Result<String> {
        let folder = tempfile::tempdir().unwrap();
        let own = rcgen::generate_simple_self_signed(["db.test".to_owned()]).unwrap();
        std::fs::write(folder.path().join("ca.pem"), own.cert.pem()).unwrap();
        let files = TlsFiles {
            ca: "ca.pem".into(),
            name: Some(name.to_owned()),
            certificate: None,
            key: None,
        };
        let tls = Some(files.read(folder.path()).unwrap());
        let access = Access { tls, ..Access::default() };

        let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
        let server = ServerConfig::builder_with_provider(cryptography())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = TlsAcceptor::from(Arc::new(server)).accept(stream).await?;
            stream.write_all(b"hello").await?;
            stream.shutdown().await
        });
        let mut greeting = String::new();
        access.connect(address).await?.read_to_string(&mut greeting).await?;
        Ok(greeting)
    }

    #[tokio::test]
    async fn a_connection_is_encrypted_if_the_name_is_that_of_the_certificate() {
        assert_eq!(greeting("db.test").await.unwrap(), "hello");
        assert!(greeting("other.test").await.is_err());
    }

    #[test]
    fn a_wrong_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("empty.pem"), "").unwrap();
        let files = |ca: &str, certificate: Option<PathBuf>| TlsFiles {
            ca: ca.into(),
            name: None,
            certificate,
            key: None,
        };
        let refused = |files: TlsFiles| files.read(folder.path()).unwrap_err();
        assert!(refused(files("none.pem", None)).contains("none.pem: No such file"));
        assert_eq!(refused(files("empty.pem", None)), "empty.pem: no certificate");
    }

    #[test]
    fn a_password_is_not_printed() {
        let password = Some("secret".to_owned());
        let login = Login { user: Some("u".to_owned()), password, ..Login::default() };
        assert_eq!(format!("{login:?}"), "Login(Some(\"u\"))");
    }
}
