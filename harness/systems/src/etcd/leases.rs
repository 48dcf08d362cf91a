//! Keys that live as long as a lease: the client that creates a key holds it, as in a leader
//! election.

use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::once;
use record::refusal;
use tokio::time::timeout;
use workloads::generator::Invocation;
use workloads::generator::lock::LEASE_MS;
use workloads::history::Value;

use super::election_wire::CampaignRequest;
use super::election_wire::election_client::ElectionClient;
use super::operations::{Connection, compare_equal, name};
use super::wire::compare::{CompareTarget, TargetUnion};
use super::wire::lease_client::LeaseClient;
use super::wire::request_op::Request;
use super::wire::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    PutRequest, RequestOp, TxnRequest,
};
use crate::outcome::{Failure, map};

/// Time that a candidate waits for the leaders before it.
const CAMPAIGN_TIME: Duration = Duration::from_millis(200);

pub(super) async fn apply(
    connection: &mut Connection,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let key = format!("{}lease/{}", connection.prefix, name(invocation));
    let lease = invocation.value.get("lease").and_then(Value::as_i64);
    match (invocation.f, lease) {
        ("acquire", None) => create(connection, key.into()).await,
        ("acquire", Some(lease)) => {
            let seconds = renew(connection, lease).await?;
            Ok(map([("lease-ms", milliseconds(seconds)), ("lease", Value::from(lease))]))
        }
        ("release", Some(lease)) => {
            revoke(connection, lease).await?;
            Ok(invocation.value.clone())
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

async fn create(connection: &mut Connection, key: Bytes) -> Result<Value, Failure> {
    // An unused lease ends by itself. etcd makes short ones longer.
    let ttl = Duration::from_millis(LEASE_MS).as_secs().cast_signed();
    let mut leases = LeaseClient::new(connection.session.channel.clone());
    let granted = leases.lease_grant(connection.session.request(LeaseGrantRequest { ttl })).await;
    let granted = granted.map_err(Failure::without_effect)?.into_inner();
    let token = match connection.settings.get("election") {
        "service" => campaign(connection, key, granted.id).await?,
        _ => create_if_free(connection, key, granted.id).await?,
    };
    Ok(map([
        ("token", Value::from(token.ok_or(Failure::Refused(refusal::KEY_HELD))?)),
        ("lease-ms", milliseconds(granted.ttl)),
        ("lease", Value::from(granted.id)),
    ]))
}

/// Returns the revision of the new key.
async fn create_if_free(
    connection: &mut Connection,
    key: Bytes,
    lease: i64,
) -> Result<Option<i64>, Failure> {
    let is_free = compare_equal(key.clone(), CompareTarget::Create, TargetUnion::CreateRevision(0));
    let put = PutRequest { key, value: Bytes::new(), lease };
    let create = TxnRequest {
        compare: vec![is_free],
        success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
        failure: Vec::new(),
    };
    connection.conditional_txn(create).await
}

/// Returns the revision of the candidate's key if it leads soon. Otherwise the candidate withdraws.
async fn campaign(
    connection: &mut Connection,
    name: Bytes,
    lease: i64,
) -> Result<Option<i64>, Failure> {
    let mut elections = ElectionClient::new(connection.session.channel.clone());
    connection.change.requested();
    let campaign = elections.campaign(connection.session.request(CampaignRequest { name, lease }));
    match timeout(CAMPAIGN_TIME, campaign).await {
        Ok(answer) => Ok(answer?.into_inner().leader.map(|key| key.rev)),
        Err(_) => revoke(connection, lease).await.map(|()| None),
    }
}

async fn revoke(connection: &mut Connection, lease: i64) -> Result<(), Failure> {
    let mut leases = LeaseClient::new(connection.session.channel.clone());
    connection.change.requested();
    match leases.lease_revoke(connection.session.request(LeaseRevokeRequest { id: lease })).await {
        Ok(_) => Ok(()),
        Err(status) if status.code() == tonic::Code::NotFound => {
            Err(Failure::Refused(refusal::LEASE_ENDED))
        }
        Err(status) => Err(status.into()),
    }
}

/// Returns the seconds for which the lease is promised to live.
async fn renew(connection: &Connection, lease: i64) -> Result<i64, Failure> {
    if connection.settings.get("renewal") == "late" {
        let mut leases = LeaseClient::new(connection.session.channel.clone());
        let request = connection.session.request(LeaseTimeToLiveRequest { id: lease });
        let answer = leases.lease_time_to_live(request).await.map_err(Failure::without_effect)?;
        if let left @ 1.. = answer.into_inner().ttl {
            return Ok(left);
        }
    }
    keep_alive(connection, lease).await
}

/// Returns the seconds that the lease now has. A keep-alive has no effect that other clients see, so one with an
/// unknown outcome counts as a lease that was not kept.
async fn keep_alive(connection: &Connection, lease: i64) -> Result<i64, Failure> {
    let request = once(async move { LeaseKeepAliveRequest { id: lease } });
    let mut leases = LeaseClient::new(connection.session.channel.clone());
    let kept = leases.lease_keep_alive(connection.session.request(request)).await;
    let mut kept = kept.map_err(Failure::without_effect)?.into_inner();
    match kept.message().await.map_err(Failure::without_effect)? {
        Some(answer) if answer.ttl > 0 => Ok(answer.ttl),
        _ => Err(Failure::Refused(refusal::LEASE_ENDED)),
    }
}

fn milliseconds(seconds: i64) -> Value {
    Value::from(seconds * 1_000)
}
