//! An acknowledged drain or address view holds at every node until the operator changes it, whatever brokers and
//! nodes do in between. A view affects only its own clients, which [`super::routes`] checks for all others.

use serde_json::Value;
use storage::command::PERM_WRITE;
use storage::route_info::BrokerKey;

/// The address that the operator's view maps a master to.
pub(crate) const MAPPED_ADDRESS: &str = "mapped.test:1";

/// What the operator has been told. Its reads are at or after the revision of its last change.
#[derive(Debug)]
pub(crate) struct Expected {
    pub(crate) master: BrokerKey,
    pub(crate) name: String,
    pub(crate) drained: bool,
    pub(crate) mapped: bool,
}

impl Expected {
    /// Checks a route of one of the name's topics. Queues can be read-only without a drain, too.
    pub(crate) fn check_route(&self, route: &Value) -> Result<(), String> {
        let perm =
            route["queueDatas"][0]["perm"].as_i64().ok_or_else(|| format!("a partial route: {route}"))?;
        let addresses = route["brokerDatas"][0]["brokerAddrs"].as_object().into_iter().flatten();
        let hidden = if self.mapped { &*self.master.address } else { MAPPED_ADDRESS };
        if (self.drained && perm & i64::from(PERM_WRITE) != 0)
            || addresses.into_iter().any(|(_, at)| at == hidden)
        {
            return Err(format!("a route ignores an override: {self:?}, {route}"));
        }
        Ok(())
    }

    /// Checks the report of a drain or undrain, which was planned against the current state.
    pub(crate) fn check_drain(&self, drained: bool, report: &Value) -> Result<(), String> {
        if report["changed"] == (drained != self.drained) {
            return Ok(());
        }
        Err(format!("a drain changed without the operator: {self:?}, {report}"))
    }
}
