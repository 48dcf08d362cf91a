//! Writes at a fixed rate, whatever the nodes do.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use proto::client::{Client, ClientError};
use tokio::task::JoinSet;

use super::{key, value};

/// Maximum number of concurrent writes.
const WRITERS: usize = 512;
/// Maximum number of attempts of one write.
const ATTEMPTS_MAX: u32 = 20;
/// Number of distinct keys, which are overwritten repeatedly.
const KEYS: u64 = 100_000;

/// Writes that start on a schedule, in the background, until it is ended.
pub(super) struct Load {
    shared: Arc<Shared>,
    writers: JoinSet<anyhow::Result<()>>,
}

struct Shared {
    began: Instant,
    rate: f64,
    value_bytes: usize,
    next: AtomicU64,
    written: AtomicU64,
    stop: AtomicBool,
    /// The latency of each write in microseconds, from its scheduled time to its answer.
    latencies: Mutex<Vec<u32>>,
}

impl Load {
    pub(super) fn start(client: &Client, rate: u32, value_bytes: usize) -> Load {
        let shared = Arc::new(Shared {
            began: Instant::now(),
            rate: f64::from(rate),
            value_bytes,
            next: AtomicU64::new(0),
            written: AtomicU64::new(0),
            stop: AtomicBool::new(false),
            latencies: Mutex::default(),
        });
        let mut writers = JoinSet::new();
        for _ in 0..WRITERS {
            writers.spawn(write(client.sibling(), Arc::clone(&shared)));
        }
        Load { shared, writers }
    }

    /// Writes that were answered.
    pub(super) fn answered_writes(&self) -> u64 {
        self.shared.written.load(Ordering::Relaxed)
    }

    /// Ends the load, and prints how long writes took.
    pub(super) async fn end(mut self) -> anyhow::Result<()> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let took = self.shared.began.elapsed().as_secs_f64();
        while let Some(ended) = self.writers.join_next().await {
            ended?.context("write")?;
        }
        let latencies = self.shared.latencies.lock();
        let mut latencies = latencies.unwrap_or_else(PoisonError::into_inner);
        latencies.sort_unstable();
        let part = |part: f64| {
            let place = ((latencies.len() as f64 * part) as usize).min(latencies.len() - 1);
            f64::from(latencies[place]) / 1e3
        };
        println!(
            "{:.0} writes a second; ms from when they were due: p50 {:.1}, p99 {:.1}, p99.9 {:.1}, most {:.1}",
            latencies.len() as f64 / took,
            part(0.5),
            part(0.99),
            part(0.999),
            part(1.0)
        );
        Ok(())
    }
}

/// Repeats a write until it is answered. No other code reads these keys, so a write may be applied
/// twice.
pub(super) async fn put(
    client: &mut Client,
    key: String,
    value: Vec<u8>,
) -> Result<(), ClientError> {
    let mut attempts = 1;
    loop {
        match client.put(key.clone(), value.clone()).await {
            Err(error) if error.is_indefinite() && attempts < ATTEMPTS_MAX => attempts += 1,
            answer => return answer.map(drop),
        }
    }
}

async fn write(mut client: Client, shared: Arc<Shared>) -> anyhow::Result<()> {
    while !shared.stop.load(Ordering::Relaxed) {
        let number = shared.next.fetch_add(1, Ordering::Relaxed);
        let due = shared.began + Duration::from_secs_f64(number as f64 / shared.rate);
        tokio::time::sleep_until(due.into()).await;
        put(&mut client, key(number % KEYS), value(number, shared.value_bytes)).await?;
        let took = u32::try_from(due.elapsed().as_micros()).unwrap_or(u32::MAX);
        shared.written.fetch_add(1, Ordering::Relaxed);
        shared.latencies.lock().unwrap_or_else(PoisonError::into_inner).push(took);
    }
    Ok(())
}
