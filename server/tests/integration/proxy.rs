//! A way to a node that can be cut.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::loopback::own_address;

/// Passes connections on to one address.
pub(crate) struct Proxy {
    address: String,
    cuts: Arc<watch::Sender<u64>>,
    /// Do answers get lost?
    is_mute: Arc<AtomicBool>,
    accepting: JoinHandle<()>,
}

impl Proxy {
    pub(crate) async fn start(target: String) -> Proxy {
        let listener = TcpListener::bind(own_address()).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let cuts = Arc::new(watch::Sender::new(0));
        let is_mute = Arc::new(AtomicBool::new(false));
        let accepting =
            tokio::spawn(accept(listener, target, Arc::clone(&cuts), Arc::clone(&is_mute)));
        Proxy { address, cuts, is_mute, accepting }
    }

    pub(crate) fn address(&self) -> String {
        self.address.clone()
    }

    /// From now on requests arrive, and their answers are lost; or both arrive again.
    pub(crate) fn mute(&self, is_mute: bool) {
        self.is_mute.store(is_mute, Ordering::Relaxed);
    }

    /// Ends all connections; new ones are welcome.
    pub(crate) fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut();
    }
}

async fn accept(
    listener: TcpListener,
    target: String,
    cuts: Arc<watch::Sender<u64>>,
    is_mute: Arc<AtomicBool>,
) {
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(&target).await else { continue };
        let mut cut = cuts.subscribe();
        let is_mute = Arc::clone(&is_mute);
        tokio::spawn(async move {
            let (mut requests, answers) = near.into_split();
            let (replies, mut server) = far.into_split();
            tokio::select! {
                _ = tokio::io::copy(&mut requests, &mut server) => {}
                () = answer(replies, answers, &is_mute) => {}
                _ = cut.changed() => {}
            }
        });
    }
}

async fn answer(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, is_mute: &AtomicBool) {
    let mut bytes = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut bytes).await {
        if !is_mute.load(Ordering::Relaxed) && to.write_all(&bytes[..length]).await.is_err() {
            return;
        }
    }
}
