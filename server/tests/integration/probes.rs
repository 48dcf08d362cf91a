//! With a CA for clients, the HTTP port serves only health checks without a certificate.

use std::future::poll_fn;

use tonic::client::GrpcService;
use tonic::codegen::http::Request;
use tonic::transport::Endpoint;

use crate::certificates::Authority;
use crate::cluster::{Cluster, Kind};
use crate::http::with_http;

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_needs_no_certificate_and_all_other_requests_do() {
    let directory = tempfile::tempdir().unwrap();
    let [clients, others] =
        ["clients", "others"].map(|name| Authority::new(directory.path(), name));
    let cluster = Cluster::start_with(1, Kind::Memory, |mut config| {
        config.security.client_tls = Some(clients.files(Some(&clients)));
        with_http(config)
    })
    .await;
    let address = cluster.server(1).http_address().unwrap();
    let status = async |method: &str, path: &str, certificate: Option<&Authority>| {
        let endpoint = Endpoint::from_shared(format!("https://{address}")).unwrap();
        let endpoint =
            endpoint.tls_config(clients.client(certificate).domain_name("localhost")).unwrap();
        let mut channel = endpoint.connect().await.ok()?;
        poll_fn(|context| channel.poll_ready(context)).await.ok()?;
        let request = Request::builder().method(method).uri(path).body(tonic::body::Body::empty());
        Some(channel.call(request.unwrap()).await.ok()?.status().as_u16())
    };
    for path in ["/healthz", "/readyz"] {
        assert_eq!(status("GET", path, None).await, Some(200), "{path}");
    }
    for (method, path) in [
        ("PUT", "/v1/kv/k"),
        ("GET", "/v1/kv/k"),
        ("GET", "/v1/kv"),
        ("GET", "/v1/status"),
        ("GET", "/metrics"),
        ("DELETE", "/v1/kv/k"),
    ] {
        assert_eq!(status(method, path, None).await, Some(401), "{method} {path}");
        assert_eq!(status(method, path, Some(&others)).await, None, "{method} {path}");
        assert_eq!(status(method, path, Some(&clients)).await, Some(200), "{method} {path}");
    }
}
