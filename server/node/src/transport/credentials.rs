//! The credentials by which a node proves to its peers that it belongs to the cluster.

use std::sync::Arc;

use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Endpoint, Error};

use crate::security::{PeerTls, Secret};

/// A certificate, a token, both, or nothing.
#[derive(Debug, Clone, Default)]
pub struct PeerCredentials {
    tls: Option<Arc<PeerTls>>,
    authorization: Option<MetadataValue<Ascii>>,
}

impl PeerCredentials {
    /// Credentials of this certificate and this token.
    pub fn new(tls: Option<Arc<PeerTls>>, token: Option<&Secret>) -> PeerCredentials {
        let authorization = token.and_then(|token| {
            let header = [b"Bearer ", token.expose()].concat();
            let mut header = MetadataValue::try_from(header.as_slice()).ok()?;
            header.set_sensitive(true);
            Some(header)
        });
        PeerCredentials { tls, authorization }
    }

    /// The endpoint for a new connection to a peer at this address, `host:port`.
    pub fn endpoint(&self, address: &str) -> Result<Endpoint, Error> {
        match &self.tls {
            None => Endpoint::from_shared(format!("http://{address}")),
            Some(tls) => {
                Endpoint::from_shared(format!("https://{address}"))?.tls_config(tls.client_config())
            }
        }
    }

    /// The token as an `authorization` header.
    pub fn authorization(&self) -> Option<MetadataValue<Ascii>> {
        self.authorization.clone()
    }

    /// Adds the token to a request.
    pub(crate) fn authorize<T>(&self, request: &mut Request<T>) {
        if let Some(header) = &self.authorization {
            request.metadata_mut().insert("authorization", header.clone());
        }
    }
}
