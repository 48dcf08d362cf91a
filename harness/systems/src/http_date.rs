//! Reads the wall clock of a program from the `Date` header of its HTTP responses. The header has
//! whole seconds, so a reading is uncertain by half a second. Waiting for the next second would be
//! more exact, but wrong for a clock that jumps meanwhile.

use std::net::SocketAddr;
use std::time::Duration;

use platform::real_time;
use tokio::net::TcpStream;

use super::{ClockReading, http};

/// Time limit of a request.
const PATIENCE: Duration = Duration::from_secs(1);
/// Half of the resolution of the header, in nanoseconds.
const HALF_SECOND: i64 = 500_000_000;

/// Requests `path` once. None if the answer is late, or has no date.
pub(super) async fn wall_clock(address: SocketAddr, path: &str) -> Option<ClockReading> {
    let asked = real_time();
    let second = tokio::time::timeout(PATIENCE, date(address, path)).await.ok()??;
    Some(reading(asked, real_time(), second))
}

/// The reading of a clock that was somewhere in the second that begins at `second`.
fn reading(asked: i64, answered: i64, second: i64) -> ClockReading {
    let middle = ClockReading::from_round_trip(asked, answered, second + HALF_SECOND);
    ClockReading { uncertainty: middle.uncertainty + HALF_SECOND, ..middle }
}

/// The date of one response (nanoseconds since 1970).
async fn date(address: SocketAddr, path: &str) -> Option<i64> {
    let stream = TcpStream::connect(address).await.ok()?;
    let (request, host) = (format!("GET {path}"), format!("Host: {address}\r\n"));
    date_of(&http::head_and_body(stream, &request, &host, "").await.ok()?.0)
}

/// Parses the header `Date` in the head of a response.
fn date_of(head: &str) -> Option<i64> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let (_, text) = headers.find(|(name, _)| name.eq_ignore_ascii_case("date"))?;
    jiff::fmt::rfc2822::parse(text.trim()).ok()?.timestamp().as_nanosecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_includes_the_true_offset_at_any_point_of_the_second() {
        let (second, took) = (2 * HALF_SECOND, 4_000_000);
        for (asked, offset) in (0..50).map(|step| (9 * second + step * 20_000_000, -300_000_000)) {
            let shown = (asked + took / 4 + offset) / second * second;
            let read = reading(asked, asked + took, shown);
            assert!((read.ahead - offset).abs() <= read.uncertainty, "{read:?}");
        }
    }

    #[test]
    fn the_date_is_found_among_the_headers() {
        let answer = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n\
                      date: Thu, 01 Jan 1970 00:01:40 GMT";
        assert_eq!(date_of(answer), Some(100_000_000_000));
        assert_eq!(date_of("HTTP/1.1 200 OK\r\nDate: soon\r\n\r\n"), None);
    }
}
