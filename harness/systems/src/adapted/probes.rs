//! The commands that a service has for each of its nodes: `ready`, `leads` and `post-start`.

use std::net::SocketAddr;
use std::time::Duration;

use images::LiveCommand;
use platform::NodeId;
use tokio::net::TcpStream;

use super::commands::Commands;
use super::live;
use crate::adapter_file::scope::Scope;
use crate::adapter_file::sections::{Argument, Hook};
use crate::adapter_file::services::ServiceSection;

/// Time limit of a health check, as in Docker, and that of a connection or of `leads`.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

impl Commands {
    fn scope_of(&self, service: &ServiceSection, node: NodeId, address: SocketAddr) -> Scope<'_> {
        let nodes = self.nodes.lock().clone();
        self.template_scope(&nodes).with_node(node, address).in_service(service, node)
    }

    /// Runs a command in the container of a node, or on the machine if it has none.
    async fn probe(
        &self,
        node: NodeId,
        address: SocketAddr,
        name: &str,
        command: &[Argument],
        timeout: Duration,
    ) -> Result<(), String> {
        let service = self.adapter.service_of(node).map_err(|error| error.to_string())?;
        let scope = self.scope_of(service, node, address);
        let field = format!("{}.{name}", service.field);
        if service.section.image.is_none() {
            return self.run(scope, &field, command, timeout).await.map(drop);
        }
        let argv = scope.render_command(&field, command).map_err(|mistake| mistake.to_string())?;
        self.run_in(node, &field, argv, timeout).await.map(drop)
    }

    pub(super) async fn check_health(
        &self,
        node: NodeId,
        address: SocketAddr,
    ) -> Result<(), String> {
        let service = self.adapter.service_of(node).map_err(|error| error.to_string())?;
        let image = self.adapter.image_of(service).map_err(|error| error.to_string())?;
        let command = service.health_check(image.as_deref());
        if command.is_empty() {
            return match tokio::time::timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(error)) => Err(format!("connect to {address}: {error}")),
                Err(_) => Err(format!("connect to {address}: no answer")),
            };
        }
        let of_image = || {
            let check = image.as_ref()?.health_check()?;
            (check.timeout > 0).then(|| Duration::from_nanos(check.timeout))
        };
        let timeout = service.section.ready_timeout.or_else(of_image).unwrap_or(READY_TIMEOUT);
        self.probe(node, address, "ready", &command, timeout).await
    }

    pub(super) async fn is_leader(&self, node: NodeId, address: SocketAddr) -> bool {
        let command =
            self.adapter.service_of(node).map_or(&[][..], |service| &service.section.leads);
        !command.is_empty()
            && self.probe(node, address, "leads", command, PROBE_TIMEOUT).await.is_ok()
    }

    /// Runs the commands that follow a start, until one fails or the node ends.
    pub(super) async fn post_start(&self, node: NodeId, address: SocketAddr) -> Result<(), String> {
        let service = self.adapter.service_of(node).map_err(|error| error.to_string())?;
        for (index, hook) in service.section.post_start.iter().enumerate() {
            let field = format!("{}.post-start[{index}]", service.field);
            let command = self.hook(service, self.scope_of(service, node, address), &field, hook);
            let command = command.map_err(|error| error.to_string())?;
            live::await_agent(node).await;
            let ended = live::run(node, &command).await;
            let ended = ended.map_err(|reason| format!("{field}: {reason}"))?;
            live::stdout_or_error(ended).map_err(|reason| format!("{field} {reason}"))?;
        }
        Ok(())
    }

    fn hook(
        &self,
        service: &ServiceSection,
        scope: Scope<'_>,
        field: &str,
        hook: &Hook,
    ) -> std::io::Result<LiveCommand> {
        let mut command =
            LiveCommand::new(scope.render_command(&format!("{field}.run"), &hook.run)?);
        command.environment.extend(scope.render_environment(&format!("{field}.env"), &hook.env)?);
        command.working_folder.clone_from(&hook.working_folder);
        Ok(match self.adapter.image_of(service)?.zip(hook.user.as_ref()) {
            Some((image, user)) => command.as_user(&image, user)?,
            None => command,
        })
    }
}
