//! The name server at 127.0.0.11, as in Docker. It runs in the agent of each container, so no fault of
//! the network reaches it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Scope;
use std::time::Duration;

use platform::hosts::Hosts;
use serde::{Deserialize, Serialize};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};

const ADDRESS: &str = "127.0.0.11:53";
/// The text of /etc/resolv.conf.
pub(crate) const RESOLVER: &str = "nameserver 127.0.0.11\noptions ndots:0\n";
/// Seconds for which an answer may be cached, as in Docker.
const TIME_TO_LIVE: u32 = 600;
/// A longer answer needs TCP (RFC 1035, 4.2.1).
const DATAGRAM_BYTES_MAX: usize = 512;
const QUERY_BYTES_MAX: usize = 4096;
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The names that a container can resolve, in lower case.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Zone {
    addresses: BTreeMap<String, Vec<Ipv4Addr>>,
    /// Host names, by names such as `1.0.77.10.in-addr.arpa`.
    pointers: BTreeMap<String, String>,
    /// The addresses whose names were asked for.
    #[serde(skip)]
    resolved: Arc<Mutex<BTreeSet<Ipv4Addr>>>,
    /// The number of queries and answers over UDP so far.
    #[serde(skip)]
    datagrams: Arc<AtomicU64>,
}

impl Zone {
    pub(crate) fn new(hosts: &Hosts) -> Zone {
        let mut zone = Zone::default();
        for host in &hosts.nodes {
            for name in [&host.name].into_iter().chain(&host.aliases) {
                zone.addresses.entry(name.to_lowercase()).or_default().push(host.address);
            }
            let reversed = Ipv4Addr::from_bits(host.address.to_bits().swap_bytes());
            zone.pointers.insert(format!("{reversed}.in-addr.arpa"), host.name.clone());
        }
        zone.addresses.entry(hosts.harness.name.clone()).or_insert(vec![hosts.harness.address]);
        zone
    }

    /// A line for each address whose name was asked for.
    pub(crate) fn resolved_names_text(&self) -> String {
        let all = self.resolved.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|address| format!("{address}\n")).collect()
    }

    /// The number of the container's datagrams that were only name lookups.
    pub(crate) fn lookup_datagram_count(&self) -> u64 {
        self.datagrams.load(Ordering::Relaxed)
    }

    /// The DNS records of a name. The first address is random: with strict round-robin, a client that resolves the name
    /// twice for each request would use only one of two replicas.
    fn records(&self, name: &str) -> Vec<RData<'_>> {
        let addresses = self.addresses.get(name).into_iter().flatten();
        self.resolved.lock().unwrap_or_else(PoisonError::into_inner).extend(addresses.clone());
        let mut records = Vec::from_iter(addresses.map(|address| RData::A((*address).into())));
        let first = RandomState::new().hash_one(0) as usize % records.len().max(1);
        records.rotate_left(first);
        records.extend(
            self.pointers.get(name).map(|host| RData::PTR(Name::new_unchecked(host).into())),
        );
        records
    }

    /// The response to a DNS query. `None` if the bytes are no query.
    fn answer(&self, query: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
        let query =
            Packet::parse(query).ok().filter(|query| !query.has_flags(PacketFlag::RESPONSE))?;
        let question = query.questions.first()?;
        let mut reply = Packet::new_reply(query.id());
        reply.set_flags(PacketFlag::RECURSION_DESIRED | PacketFlag::RECURSION_AVAILABLE);
        reply.questions.push(question.clone());
        let records = self.records(&question.qname.to_string().to_lowercase());
        if records.is_empty() {
            *reply.rcode_mut() = RCODE::NameError;
        }
        let record =
            |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, TIME_TO_LIVE, data);
        reply.answers.extend(
            records.into_iter().map(record).filter(|record| record.match_qtype(question.qtype)),
        );
        loop {
            let bytes = reply.build_bytes_vec_compressed().ok()?;
            if bytes.len() <= bytes_max {
                return Some(bytes);
            }
            reply.answers.pop()?;
            reply.set_flags(PacketFlag::TRUNCATION);
        }
    }
}

pub(crate) struct NameServer<'a> {
    zone: &'a Zone,
    datagrams: UdpSocket,
    connections: TcpListener,
}

impl<'a> NameServer<'a> {
    pub(crate) fn listen(zone: &'a Zone) -> io::Result<NameServer<'a>> {
        Ok(NameServer {
            zone,
            datagrams: UdpSocket::bind(ADDRESS)?,
            connections: TcpListener::bind(ADDRESS)?,
        })
    }

    /// Starts threads that answer until the container ends.
    pub(crate) fn serve<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        scope.spawn(move || {
            let mut query = [0; QUERY_BYTES_MAX];
            while let Ok((length, client)) = self.datagrams.recv_from(&mut query) {
                if let Some(answer) = self.zone.answer(&query[..length], DATAGRAM_BYTES_MAX) {
                    self.zone.datagrams.fetch_add(2, Ordering::Relaxed);
                    // The client may have gone.
                    let _ = self.datagrams.send_to(&answer, client);
                }
            }
        });
        scope.spawn(move || {
            for stream in self.connections.incoming().map_while(Result::ok) {
                scope.spawn(move || self.serve_connection(stream));
            }
        });
    }

    fn serve_connection(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
        loop {
            let mut length = [0; 2];
            stream.read_exact(&mut length)?;
            let mut query = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut query)?;
            let answer =
                self.zone.answer(&query, u16::MAX.into()).ok_or(io::ErrorKind::InvalidData)?;
            stream.write_all(&[&(answer.len() as u16).to_be_bytes()[..], &answer].concat())?;
        }
    }
}

#[cfg(test)]
mod tests {
    use simple_dns::{Question, TYPE};

    use super::*;

    fn ask(replicas: u16, name: &str, kind: TYPE) -> Packet<'static> {
        let mut hosts = Hosts::with_default_addresses(replicas);
        hosts.nodes.iter_mut().for_each(|host| host.aliases.push("app".to_owned()));
        let mut query = Packet::new_query(7);
        query.questions.push(Question::new(
            Name::new_unchecked(name),
            kind.into(),
            CLASS::IN.into(),
            false,
        ));
        let answer =
            Zone::new(&hosts).answer(&query.build_bytes_vec().unwrap(), DATAGRAM_BYTES_MAX);
        Packet::parse(answer.unwrap().leak()).unwrap()
    }

    #[test]
    fn each_replica_comes_first_in_some_answers() {
        let first = |_| format!("{:?}", ask(3, "App", TYPE::A).answers[0].rdata);
        assert_eq!(BTreeSet::from_iter((0..200).map(first)).len(), 3);
        assert_eq!(ask(3, "app", TYPE::A).answers.len(), 3);
        assert!(ask(50, "app", TYPE::A).has_flags(PacketFlag::TRUNCATION));
    }

    #[test]
    fn only_an_unknown_name_is_an_error() {
        let without_ipv6 = ask(1, "app", TYPE::AAAA);
        assert_eq!((without_ipv6.rcode(), without_ipv6.answers.len()), (RCODE::NoError, 0));
        assert_eq!(ask(1, "other", TYPE::A).rcode(), RCODE::NameError);
        let pointer = ask(2, "2.0.77.10.in-addr.arpa", TYPE::PTR);
        assert_eq!(pointer.answers[0].rdata, RData::PTR(Name::new_unchecked("n2").into()));
    }
}
