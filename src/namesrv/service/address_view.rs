//! Selects the address view for a read.

use super::session::Session;
use crate::namesrv::{handlers, view_clashes};
use crate::remoting::protocol::{AS_CLIENT, Reply, Request};
use crate::remoting::wire::RemotingCommand;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use storage::command::Name;
use storage::overrides::AddressView;
use storage::user::Role;
use storage::{Position, RouteInfo};

/// The sender of a read.
#[derive(Clone, Copy)]
pub(super) struct Viewer<'a> {
    pub(super) session: &'a Session,
    /// The user who signed the request.
    pub(super) user: Option<&'a Name>,
    pub(super) command: &'a RemotingCommand,
}

type NamedView<'t> = (&'t Name, &'t AddressView);

#[derive(Default)]
pub(super) struct ViewSelector {
    /// The IP addresses of the registered brokers, and the version of the brokers that they are from.
    broker_hosts: Mutex<(Position, BTreeSet<IpAddr>)>,
    corrections: Mutex<(Position, Corrections)>,
}

/// The result of [`view_clashes::without_clashes`], by the name of the view.
type Corrections = BTreeMap<Name, Option<Arc<AddressView>>>;

impl ViewSelector {
    /// Returns the view that applies to a read, if any. `table` must be the one that answers it.
    pub(super) fn select<'t>(
        &self,
        Viewer { session, user, command }: Viewer<'_>,
        request: &Request<'_>,
        table: &'t RouteInfo,
    ) -> Result<Option<NamedView<'t>>, Reply> {
        if !table.has_address_views() {
            return Ok(None);
        }
        let view = if let Some(client) = command.field(AS_CLIENT) {
            let client =
                client.parse().map_err(|_| Reply::error(format!("{AS_CLIENT} is not an IP address")))?;
            self.view_of(client, table)
        } else if session.is_mapped(table.brokers_version(), || self.view_of(session.ip, table).is_some()) {
            let role = user.and_then(|name| table.user(name)).map(|(_, user)| user.role);
            let is_broker = session.is_exempt_from_views() || role == Some(Role::Broker);
            table.address_view_for(session.ip).filter(|_| !is_broker)
        } else {
            None
        };
        Ok(view.filter(|_| handlers::member_query(request).is_none()))
    }

    /// Returns the view to serve instead of a selected one that would give two brokers the same address.
    pub(super) fn corrected(
        &self,
        (name, view): NamedView<'_>,
        table: &RouteInfo,
    ) -> Option<Arc<AddressView>> {
        let (version, corrections) = &mut *self.corrections.lock();
        if *version != table.brokers_version() {
            *version = table.brokers_version();
            corrections.clear();
        }
        let correct = || view_clashes::without_clashes(table, view).map(Arc::new);
        corrections.entry(name.clone()).or_insert_with(correct).clone()
    }

    fn view_of<'t>(&self, client: IpAddr, table: &'t RouteInfo) -> Option<NamedView<'t>> {
        table.address_view_for(client).filter(|_| !self.is_broker_host(client.to_canonical(), table))
    }

    /// A broker's lookup looks like a client's, and can be the first request on a new connection. Only its
    /// address identifies it then. A loopback address identifies nobody.
    fn is_broker_host(&self, client: IpAddr, table: &RouteInfo) -> bool {
        let host_of = |address: &str| address.rsplit_once(':')?.0.trim_matches(['[', ']']).parse().ok();
        let (version, hosts) = &mut *self.broker_hosts.lock();
        if *version != table.brokers_version() {
            *version = table.brokers_version();
            *hosts = table.live_brokers().filter_map(|(key, _)| host_of(&key.address)).collect();
        }
        !client.is_loopback() && hosts.contains(&client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namesrv::health::tests::Fleet;
    use storage::Change;
    use storage::command::Registration;
    use storage::overrides::{Network, SetAddressView};

    #[test]
    fn no_view_applies_on_the_host_of_a_broker_unless_it_is_loopback() {
        let mut fleet = Fleet::new();
        for address in ["10.0.0.1:10911", "127.0.0.1:10911", "[fd00::1]:10911", "fd00:0:0:0:0:0:0:2:10911"] {
            let master = Registration::of_master("c".into(), address.into(), address.into());
            fleet.apply(Change::RegisterBroker(Box::new(master)));
        }
        let networks =
            ["0.0.0.0", "::"].map(|all| Network { address: all.parse().unwrap(), prefix: 0 }).into();
        let view = Some(AddressView { networks, ..AddressView::default() });
        fleet.apply(Change::SetAddressView(Box::new(SetAddressView { name: "all".into(), view })));
        let is_mapped =
            |client: &str| ViewSelector::default().view_of(client.parse().unwrap(), &fleet.table).is_some();
        assert!(["10.0.0.2", "127.0.0.1", "fd00::3"].into_iter().all(is_mapped));
        assert!(!["10.0.0.1", "::ffff:10.0.0.1", "fd00::1", "fd00::2"].into_iter().any(is_mapped));
    }
}
