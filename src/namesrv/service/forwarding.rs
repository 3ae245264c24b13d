//! `clusterTest`: decides which lookups of unknown topics go to the nameservers of another environment.

use super::session::Session;
use crate::limits::FORWARDED_LOOKUPS_MAX;
use crate::namesrv::handlers::member_query;
use crate::remoting::protocol::{ReadOptions, Reply, Request};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::util::counter::Counter;
use futures_util::future::BoxFuture;
use std::sync::{Arc, Once, OnceLock};
use storage::RouteInfo;
use storage::command::Name;
use storage::limits::NAME_BYTES_MAX;
use tokio::sync::Semaphore;

/// Marks a lookup that a node has forwarded, so that no node forwards it again.
const FORWARDED: &str = "__FORWARDED";
/// The fields that shape a route. All others stay here, among them the client's credentials.
const PASSED_FIELDS: [&str; 4] = ["topic", "acceptStandardJsonOnly", "__ZONE_MODE", "__ZONE_NAME"];

/// The nameservers of the other environment.
pub(crate) trait Upstream: Send + Sync {
    /// Returns their route or their code 17, and otherwise code 1. Must end before a client's timeout of 3 s.
    fn look_up(self: Arc<Self>, lookup: Lookup) -> BoxFuture<'static, Reply>;
}

/// What the upstream learns of a client's lookup.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Lookup {
    version: i32,
    fields: [Option<Name>; PASSED_FIELDS.len()],
}

impl Lookup {
    pub(crate) fn command(&self) -> RemotingCommand {
        let bare = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC, 0).with(FORWARDED, "true");
        let fields = PASSED_FIELDS.into_iter().zip(&self.fields);
        let fields = fields.filter_map(|(key, value)| Some((key, value.as_deref()?)));
        let command = fields.fold(bare, |command, (key, value)| command.with(key, value));
        RemotingCommand { version: self.version, ..command }
    }
}

/// Forwarded lookups, by result.
#[derive(Debug, Default)]
pub(crate) struct ForwardingCounters {
    pub(crate) found: Counter,
    pub(crate) missing: Counter,
    pub(crate) failed: Counter,
    /// Too many others were waiting.
    pub(crate) refused: Counter,
}

struct Attached {
    upstream: Arc<dyn Upstream>,
    waiting: Arc<Semaphore>,
    per_connection_max: usize,
}

pub(crate) struct Forwarding {
    attached: OnceLock<Attached>,
    no_source_warning: Once,
    pub(crate) counters: Arc<ForwardingCounters>,
}

impl Forwarding {
    pub(super) fn new() -> Self {
        Self { attached: OnceLock::new(), no_source_warning: Once::new(), counters: Arc::default() }
    }

    /// Sets the upstream, given the node's limits on requests in flight. Forwarded lookups get half of each, so that a
    /// frozen upstream cannot make the node refuse other requests.
    pub(crate) fn attach(
        &self,
        upstream: Arc<dyn Upstream>,
        in_flight: usize,
        in_flight_per_connection: usize,
    ) {
        self.attached.get_or_init(|| Attached {
            upstream,
            waiting: Arc::new(Semaphore::new(in_flight.div_ceil(2).min(FORWARDED_LOOKUPS_MAX))),
            per_connection_max: in_flight_per_connection.div_ceil(2),
        });
    }

    /// Returns what to ask the upstream if this request gets code 17, or `None` if that answer is final.
    pub(super) fn lookup(
        &self,
        request: &Request<'_>,
        command: &RemotingCommand,
        options: ReadOptions,
        table: &RouteInfo,
    ) -> Option<Lookup> {
        let is_plain_lookup = || {
            matches!(request, Request::GetRoute(ask) if ask.topic.is_some())
                && member_query(request).is_none()
                && !options.wants_revision
                && !command.is_oneway()
                && command.field(FORWARDED).is_none()
        };
        if !table.settings().forwards_misses() || !is_plain_lookup() {
            return None;
        }
        if self.attached.get().is_none() {
            self.no_source_warning.call_once(|| tracing::warn!("{NO_SOURCE}"));
            return None;
        }
        let fields = PASSED_FIELDS.map(|key| command.field(key));
        let fits = fields.iter().flatten().all(|value| value.len() <= NAME_BYTES_MAX);
        fits.then(|| Lookup { version: command.version, fields: fields.map(|value| value.map(Name::from)) })
    }

    /// Starts to ask the upstream about a lookup that has missed here.
    ///
    /// # Errors
    /// Returns the refusal if too many lookups are waiting.
    pub(super) fn forward(
        &self,
        lookup: Lookup,
        session: &Session,
    ) -> Result<impl Future<Output = Reply> + use<>, Reply> {
        let attached = self.attached.get().ok_or_else(|| Reply::error(NO_SOURCE))?;
        let of_connection =
            session.forwarded.get_or_init(|| Arc::new(Semaphore::new(attached.per_connection_max)));
        let permit = |waiting: &Arc<Semaphore>| Arc::clone(waiting).try_acquire_owned().ok();
        let Some(permits) = permit(of_connection).zip(permit(&attached.waiting)) else {
            self.counters.refused.add_one();
            return Err(Reply::error("too many lookups are waiting for the upstream nameservers; try again"));
        };
        let (answer, counters) = (Arc::clone(&attached.upstream).look_up(lookup), Arc::clone(&self.counters));
        Ok(async move {
            let reply = answer.await;
            drop(permits);
            match reply.code {
                result::SUCCESS => counters.found.add_one(),
                result::TOPIC_NOT_EXIST => counters.missing.add_one(),
                _ => counters.failed.add_one(),
            }
            reply
        })
    }
}

/// The warning of a node that should forward, but does not know where.
pub(crate) const NO_SOURCE: &str = "clusterTest=true has no effect on this node, which knows no upstream nameservers; \
                                    set rocketmq.namesrv.addr or rocketmq.namesrv.domain, and restart it";
