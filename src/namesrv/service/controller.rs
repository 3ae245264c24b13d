//! Passes controller requests to the [`Controller`](crate::controller::Controller).

use super::reader::charged;
use super::sender::{Sender, Source};
use super::{Progress, Service};
use crate::controller::{self, Caller, Endpoint, Error, Request as ControllerRequest};
use crate::namesrv::handlers::{self, Plan, ReplyShape, replies};
use crate::remoting::protocol::{ReadOptions, Reply, Request};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request as code, result};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::RouteInfo;
use storage::command::Change;
use storage::settings::CONTROLLER_SETTINGS;
use tokio::time::Instant;

impl Service {
    /// Starts a request if it is for the controller and the controller is switched on.
    pub(super) fn begin_for_controller(
        &self,
        source: Source<'_>,
        command: &RemotingCommand,
        table: &RouteInfo,
    ) -> Option<Progress> {
        let is_about_settings =
            matches!(command.code, code::UPDATE_CONTROLLER_CONFIG | code::GET_CONTROLLER_CONFIG);
        if !(is_about_settings || controller::is_for_controller(command)) {
            return None;
        }
        if !table.settings().enables_controller() {
            if command.code == code::BROKER_HEARTBEAT
                && let Ok(ControllerRequest::Heartbeat(broker, _)) = ControllerRequest::parse(command)
            {
                self.controller.ignore_heartbeat(broker);
            }
            return None;
        }
        if !table.is_controller() {
            return Some(Progress::Done(Reply::error(controller::why_off(table))));
        }
        let begun = match command.code {
            code::GET_CONTROLLER_CONFIG => {
                Ok(Progress::Done(handlers::settings::get(table, &self.reader.settings)))
            }
            code::UPDATE_CONTROLLER_CONFIG => self.update_controller_settings(source, command, table),
            _ => ControllerRequest::parse(command).map(|request| self.execute(source, request, table)),
        };
        Some(begun.unwrap_or_else(Progress::Done))
    }

    /// Handles code 1009 like code 318, but silently ignores all other settings, as Java does.
    fn update_controller_settings(
        &self,
        source: Source<'_>,
        command: &RemotingCommand,
        table: &RouteInfo,
    ) -> Result<Progress, Reply> {
        let as_318 = RemotingCommand { code: code::UPDATE_NAMESRV_CONFIG, ..command.clone() };
        let mut update = match handlers::plan(Request::parse(&as_318)?, &self.reader.settings) {
            Plan::Propose(Change::UpdateSettings(update), _) => update,
            Plan::Reply(reply) if reply.code != result::SUCCESS => return Err(reply),
            _ => return Ok(Progress::Done(Reply::success())),
        };
        update.properties.retain(|(key, _)| CONTROLLER_SETTINGS.contains(&&**key));
        let sender = Sender::new(source, table, None);
        Ok(self.write(sender, Change::UpdateSettings(update), ReplyShape::Plain, ReadOptions::of(command)))
    }

    fn execute(&self, source: Source<'_>, request: ControllerRequest, table: &RouteInfo) -> Progress {
        let deadline = Instant::now() + self.options.request_deadline;
        match request {
            ControllerRequest::Heartbeat(broker, heartbeat) => {
                source.session.record_heartbeat();
                Progress::Done(self.controller.heartbeat(source.session.id, &broker, heartbeat))
            }
            ControllerRequest::Metadata => {
                let is_leaving = source.endpoint.is_leaving || self.is_stopping.load(Ordering::Relaxed);
                Progress::Done(self.controller.metadata(table, Endpoint { is_leaving, ..source.endpoint }))
            }
            ControllerRequest::SyncStateData(brokers) => {
                let controller = Arc::clone(&self.controller);
                self.concurrently(async move { controller.sync_state_data(brokers, deadline).await })
            }
            ControllerRequest::Group(broker, request) => {
                let controller = Arc::clone(&self.controller);
                let sender = Sender::new(source, table, None);
                self.concurrently(async move {
                    let is_permitted = |table: &RouteInfo| sender.is_permitted(table);
                    let caller = Caller { peer: sender.origin(), is_permitted: &is_permitted, deadline };
                    controller.execute(&broker, &request, &caller).await
                })
            }
        }
    }

    /// Controller requests are guarded by epochs, so they need not wait behind a connection's registrations.
    fn concurrently(&self, work: impl Future<Output = Result<Reply, Error>> + Send + 'static) -> Progress {
        let budgets = Arc::clone(&self.budgets);
        Progress::Concurrent(Box::pin(async move {
            Progress::Done(match work.await {
                Ok(reply) => charged(reply, &budgets),
                Err(Error::Read(error)) => replies::of_read_error(&error),
                Err(Error::Propose(error)) => replies::of_failed_write(&error),
                Err(Error::Refused(why)) => Reply::error(why),
            })
        }))
    }
}
