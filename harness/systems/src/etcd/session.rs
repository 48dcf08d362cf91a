//! A channel to one member, with the token of a user if there is one.

use std::net::SocketAddr;

use tonic::Request;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};

use super::wire::AuthenticateRequest;
use super::wire::auth_client::AuthClient;
use crate::access::Access;
use crate::outcome::Failure;

/// Bytes that a stream may receive before they are read, as with gRPC for Go. The member notices a slow
/// reader only when they are used up.
const STREAM_WINDOW: u32 = 64 << 10;

#[derive(Clone)]
pub(super) struct Session {
    pub(super) channel: Channel,
    token: Option<AsciiMetadataValue>,
}

impl Session {
    /// Connects, and logs in if a user is given.
    pub(super) async fn open(access: &Access, address: SocketAddr) -> Result<Session, Failure> {
        let failed = |error: tonic::transport::Error| {
            Failure::without_effect(platform::output::format_error_chain(&error))
        };
        let scheme = if access.is_encrypted() { "https" } else { "http" };
        let mut endpoint =
            Endpoint::from_shared(format!("{scheme}://{address}")).map_err(failed)?;
        if let Some(tls) = access.grpc_tls() {
            endpoint = endpoint.tls_config(tls.clone()).map_err(failed)?;
        }
        let endpoint = endpoint.tcp_nodelay(true).initial_stream_window_size(STREAM_WINDOW);
        let channel = proto::client::connect(&endpoint).await.map_err(failed)?;
        let mut session = Session { channel, token: None };
        if let Some(name) = access.user() {
            let password = access.password().unwrap_or_default().to_owned();
            let request = AuthenticateRequest { name: name.to_owned(), password };
            let reply = AuthClient::new(session.channel.clone()).authenticate(request).await?;
            let token = AsciiMetadataValue::try_from(reply.into_inner().token);
            session.token = Some(token.map_err(Failure::without_effect)?);
        }
        Ok(session)
    }

    /// A request in the name of the user.
    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}
