//! The three settings that say who may use the RocketMQ port. All types here are stored, from cluster version 10.
//!
//! They are apart from [`crate::Settings`], so that no request on that port can change them.

use crate::command::Name;
use crate::overrides::Network;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The name of [`AccessPolicy::mode`].
pub const MODE_KEY: &str = "aclMode";
/// The name of [`AccessPolicy::open_reads`].
pub const OPEN_READS_KEY: &str = "aclOpenReads";
/// The name of [`AccessPolicy::write_networks`].
pub const NETWORKS_KEY: &str = "writeNetworks";
/// The names of the access settings.
pub const ACCESS_SETTINGS: [&str; 3] = [MODE_KEY, OPEN_READS_KEY, NETWORKS_KEY];

/// How to treat a request without a valid signature or the required role.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "test-kit", derive(schemars::JsonSchema), schemars(inline))]
pub enum AclMode {
    /// Nothing is checked.
    Off,
    /// The request is audited but still executed. The default, so that adding the first user does not lock
    /// brokers out.
    #[default]
    Warn,
    /// The request is refused.
    Enforce,
}

impl AclMode {
    /// Each mode with its value in a settings file.
    pub const ALL: [(&str, Self); 3] = [("off", Self::Off), ("warn", Self::Warn), ("enforce", Self::Enforce)];

    /// Returns the mode's value in a settings file.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        Self::ALL[self as usize].0
    }
}

/// A set of IP networks. Its text is a sorted list such as `10.0.0.0/8,::1/128`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Networks(Vec<Network>);

impl Networks {
    /// Returns whether the set has no network.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether one of the networks has this address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }
}

impl FromIterator<Network> for Networks {
    fn from_iter<I: IntoIterator<Item = Network>>(networks: I) -> Self {
        let mut all = Vec::from_iter(networks);
        all.sort_unstable();
        all.dedup();
        Self(all)
    }
}

impl FromStr for Networks {
    type Err = ();

    /// Reads what [`fmt::Display`] writes.
    fn from_str(text: &str) -> Result<Self, ()> {
        let parse = |part: &str| {
            let (address, prefix) = part.split_once('/')?;
            Some(Network { address: address.parse().ok()?, prefix: prefix.parse().ok()? })
        };
        text.split_terminator(',').map(parse).collect::<Option<_>>().ok_or(())
    }
}

impl fmt::Display for Networks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(Network::to_string).collect::<Vec<_>>().join(","))
    }
}

/// The values of the access settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AccessPolicy {
    /// `aclMode`.
    pub mode: AclMode,
    /// `aclOpenReads`: requests that need only the `client` role are allowed without a user.
    pub open_reads: bool,
    /// `writeNetworks`. An empty set allows every address.
    pub write_networks: Networks,
}

impl AccessPolicy {
    /// Returns the names and values, sorted by name.
    #[must_use]
    pub fn properties(&self) -> [(&'static str, String); 3] {
        [
            (MODE_KEY, self.mode.as_str().to_owned()),
            (OPEN_READS_KEY, self.open_reads.to_string()),
            (NETWORKS_KEY, self.write_networks.to_string()),
        ]
    }

    /// Returns the properties that make any policy this one.
    #[must_use]
    pub fn to_update(&self) -> Vec<(Name, Name)> {
        self.properties().map(|(key, value)| (key.into(), value.into())).into()
    }

    /// Returns the policy with these values, written as in [`Self::properties`]. Other names and values are ignored.
    #[must_use]
    pub fn updated<'a>(&self, properties: impl IntoIterator<Item = (&'a Name, &'a Name)>) -> Self {
        let mut after = self.clone();
        for (key, text) in properties {
            match key.as_str() {
                MODE_KEY => {
                    let named = AclMode::ALL.into_iter().find(|(word, _)| word == text);
                    after.mode = named.map_or(after.mode, |(_, mode)| mode);
                }
                OPEN_READS_KEY => after.open_reads = text.parse().unwrap_or(after.open_reads),
                NETWORKS_KEY => after.write_networks = text.parse().unwrap_or(after.write_networks),
                _ => {}
            }
        }
        after
    }

    /// Returns whether this value could make the policy check less than it does.
    pub(crate) fn is_weakened_by(&self, key: &Name, value: &Name) -> bool {
        let after = self.updated([(key, value)]);
        after.mode < self.mode
            || after.open_reads && !self.open_reads
            || after.write_networks != self.write_networks && !self.write_networks.is_empty()
    }

    /// Returns the policy with what `other` closes: its enforcement, and its networks if there are none yet.
    #[must_use]
    pub fn closed_by(&self, other: &Self) -> Self {
        let mut after = self.clone();
        if other.mode == AclMode::Enforce {
            after.open_reads = other.open_reads && (self.open_reads || self.mode != AclMode::Enforce);
            after.mode = AclMode::Enforce;
        }
        if after.write_networks.is_empty() {
            after.write_networks.clone_from(&other.write_networks);
        }
        after
    }
}
