//! Admin operations.

use std::future::Future;
use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::attempts::Repeat;
use super::error::ClientError;
use super::kv::Client;
use crate::admin::admin_client::AdminClient;
use crate::admin::change_members_request::Change;
use crate::admin::{
    AbortGroupRequest, AddGroupRequest, ChangeMembersRequest, InitRequest, ListGroupsRequest,
    ListGroupsResponse, ListMembersRequest, ListMembersResponse, Member, RebalanceRequest,
    SnapshotRequest, StatusRequest, StatusResponse, TransferLeaderRequest,
};

impl Client {
    /// The status of the node that answers.
    pub async fn status(&mut self) -> Result<StatusResponse, ClientError> {
        self.status_of_group(0).await
    }

    /// The status of one group on the node that answers.
    pub async fn status_of_group(&mut self, group: u32) -> Result<StatusResponse, ClientError> {
        self.administer(Repeat::Read, StatusRequest { group }, |mut client, request| async move {
            client.status(request).await
        })
        .await
    }

    /// Makes a node that is alone in its `--peers` found its cluster, unless it belongs to one.
    /// Returns the identity of the cluster. The client should have only that node's address.
    pub async fn init(&mut self) -> Result<String, ClientError> {
        let response = self
            .administer(Repeat::Write, InitRequest {}, |mut client, request| async move {
                client.init(request).await
            })
            .await?;
        Ok(response.cluster_id)
    }

    /// The members of a group.
    pub async fn list_members(&mut self, group: u32) -> Result<ListMembersResponse, ClientError> {
        let message = ListMembersRequest { group };
        self.administer(Repeat::Read, message, |mut client, request| async move {
            client.list_members(request).await
        })
        .await
    }

    /// Changes the members of a group. Returns the new members when the change is complete.
    pub async fn change_members(
        &mut self,
        group: u32,
        change: Change,
    ) -> Result<Vec<Member>, ClientError> {
        let timeout_ms = self.admin_timeout_ms();
        let message = ChangeMembersRequest { group, change: Some(change), timeout_ms };
        let response = self
            .administer(Repeat::Write, message, |mut client, request| async move {
                client.change_members(request).await
            })
            .await?;
        Ok(response.members)
    }

    /// Transfers leadership of a group to a node; 0: to the voter with the longest log. Returns the
    /// new leader.
    pub async fn transfer_leader(&mut self, group: u32, to: u64) -> Result<u64, ClientError> {
        let timeout_ms = self.admin_timeout_ms();
        let message = TransferLeaderRequest { group, to, timeout_ms };
        let response = self
            .administer(Repeat::Write, message, |mut client, request| async move {
                client.transfer_leader(request).await
            })
            .await?;
        Ok(response.leader)
    }

    /// Adds a group. Returns its id when all its keys have moved to it. After a timeout of this
    /// client the addition continues.
    pub async fn add_group(&mut self) -> Result<u32, ClientError> {
        let timeout_ms = self.admin_timeout_ms();
        let message = AddGroupRequest { timeout_ms };
        let response = self
            .administer(Repeat::Write, message, |mut client, request| async move {
                client.add_group(request).await
            })
            .await?;
        Ok(response.group)
    }

    /// Cancels the addition of a group that serves no keys yet. Returns the group's id when the old
    /// groups serve all keys again.
    pub async fn abort_group(&mut self) -> Result<u32, ClientError> {
        let timeout_ms = self.admin_timeout_ms();
        let message = AbortGroupRequest { timeout_ms };
        let response = self
            .administer(Repeat::Write, message, |mut client, request| async move {
                client.abort_group(request).await
            })
            .await?;
        Ok(response.group)
    }

    /// Moves replicas until they are spread evenly. `add` has new nodes with their addresses, and
    /// `remove` those that will have no replicas. Returns the number of changes.
    pub async fn rebalance(
        &mut self,
        add: impl IntoIterator<Item = (u64, String)>,
        remove: Vec<u64>,
    ) -> Result<u32, ClientError> {
        let timeout_ms = self.admin_timeout_ms();
        let message = RebalanceRequest { add: add.into_iter().collect(), remove, timeout_ms };
        let response = self
            .administer(Repeat::Write, message, |mut client, request| async move {
                client.rebalance(request).await
            })
            .await?;
        Ok(response.changes)
    }

    /// The groups, as the node that answers knows them.
    pub async fn list_groups(&mut self) -> Result<ListGroupsResponse, ClientError> {
        let message = ListGroupsRequest {};
        self.administer(Repeat::Read, message, |mut client, request| async move {
            client.list_groups(request).await
        })
        .await
    }

    /// Makes the node that answers take a snapshot now. Returns the last log index in it.
    pub async fn snapshot(&mut self, group: u32) -> Result<u64, ClientError> {
        let message = SnapshotRequest { group };
        let response = self
            .administer(Repeat::Read, message, |mut client, request| async move {
                client.snapshot(request).await
            })
            .await?;
        Ok(response.index)
    }

    async fn administer<M, R, F>(
        &mut self,
        repeat: Repeat,
        message: M,
        call: impl Fn(AdminClient<Channel>, Request<M>) -> F,
    ) -> Result<R, ClientError>
    where
        M: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.operate(repeat, |attempt| {
            let mut request = attempt.connection.request(message.clone());
            request.set_timeout(attempt.timeout);
            let result = call(AdminClient::new(attempt.connection.channel.clone()), request);
            async move { Ok(attempt.within(result).await?.into_inner()) }
        })
        .await
    }

    /// The server's time limit, slightly shorter than this client's.
    fn admin_timeout_ms(&self) -> u32 {
        let patience = self.options.attempt_timeout.min(self.options.timeout);
        let patience = patience.saturating_sub(Duration::from_millis(100));
        u32::try_from(patience.as_millis()).unwrap_or(u32::MAX).max(1)
    }
}
