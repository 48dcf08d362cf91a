//! Requests of HTTP 1.0, each on a connection of its own, so that none is ever repeated.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Largest response.
const RESPONSE_BYTES_MAX: u64 = 16 << 20;

/// Sends a request such as `GET /path`. Each line of `headers` ends with CR LF. Returns the status
/// and the body, which ends with the connection.
pub(crate) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
    headers: &str,
    body: &str,
) -> io::Result<(u16, String)> {
    let (head, body) = head_and_body(stream, request, headers, body).await?;
    let status = head.split_ascii_whitespace().nth(1).and_then(|word| word.parse().ok());
    Ok((status.ok_or(io::ErrorKind::InvalidData)?, body))
}

/// Like [`exchange`], but returns the status line and the headers as text.
pub(crate) async fn head_and_body(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
    headers: &str,
    body: &str,
) -> io::Result<(String, String)> {
    let length = body.len();
    let text = format!("{request} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
    stream.write_all(text.as_bytes()).await?;
    stream.flush().await?;
    let mut response = Vec::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await?;
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((head.to_owned(), body.to_owned()))
}
