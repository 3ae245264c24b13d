//! Describes a node setting: its key, its valid values, its help text, and where [`Config`] stores it.

use super::address::{parse_advertised, parse_host, parse_listen, parse_nameservers};
use super::members::Members;
use super::value::{self, Syntax};
use super::{Config, parse_serialization};
use crate::remoting::protocol::ReadMode;
use crate::remoting::wire::Serialization;
use crate::security::access::{AclMode, Networks, parse_networks};
use crate::security::credentials::{ClientAuth, TlsMode};
use crate::util::text;
use raft::{Member, NodeId};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use storage::ClusterVersion;
use storage::user::Secret;

/// A node setting: one row of [`super::settings`].
#[derive(Debug)]
pub(crate) struct Setting {
    /// The name in the properties file.
    pub(crate) key: &'static str,
    /// The section of the help and the reference page that lists the setting.
    pub(crate) group: Group,
    /// The valid values.
    pub(crate) form: Form,
    /// Help text for operators.
    pub(crate) help: &'static str,
    /// The `serve` flag that overrides the file, and that flag's environment variable.
    pub(crate) flag: Option<(&'static str, &'static str)>,
    /// Whether code 319 reports the setting. True if Java's nameserver has it too.
    pub(crate) in_code_319: bool,
    slot: fn(&mut Config) -> Slot<'_>,
}

/// Sections of the help and the reference page, in display order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    /// Identity, addresses and data.
    Node,
    /// Detection of dead hosts and frozen brokers.
    DeadHosts,
    /// The mass eviction guard.
    Guard,
    /// Limits on connections, requests and registrations.
    Limits,
    /// How lookups are served.
    Reads,
    /// The other environment of `clusterTest`.
    Upstream,
    /// Log and snapshots.
    Log,
    /// Raft timing.
    Peers,
    /// Authentication between nodes.
    PeerSecurity,
    /// Java's `tls.*` keys.
    Tls,
    /// Access control.
    Access,
}

impl Group {
    /// All groups, in display order.
    pub(crate) const ALL: [Self; 11] = [
        Self::Node,
        Self::DeadHosts,
        Self::Guard,
        Self::Limits,
        Self::Reads,
        Self::Upstream,
        Self::Log,
        Self::Peers,
        Self::PeerSecurity,
        Self::Tls,
        Self::Access,
    ];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Node => "This node",
            Self::DeadHosts => "Detecting dead and frozen brokers",
            Self::Guard => "Mass eviction guard",
            Self::Limits => "Limits",
            Self::Reads => "Lookups",
            Self::Upstream => "Routes of another environment",
            Self::Log => "Log and snapshots",
            Self::Peers => "Other nodes",
            Self::PeerSecurity => "Security of the peer port",
            Self::Tls => "TLS with brokers and clients",
            Self::Access => "Access to the RocketMQ and HTTP ports",
        }
    }
}

/// The set of valid values for a setting.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Form {
    /// A number of `unit` in `min..=max`.
    Number { min: u64, max: u64, unit: &'static str },
    /// `true` or `false`.
    Switch,
    /// A string in the described format.
    Text(&'static str),
}

impl Form {
    /// Describes the valid values. A maximum of `u64::MAX` means unlimited.
    pub(crate) fn describe(self) -> String {
        match self {
            Self::Number { min, max: u64::MAX, .. } => format!("a number, at least {min}"),
            Self::Number { min, max, .. } => format!("a number from {min} to {max}"),
            Self::Switch => "true or false".to_owned(),
            Self::Text(form) => form.to_owned(),
        }
    }

    /// Returns the unit of a number, or an empty string for other forms.
    pub(crate) fn unit(self) -> &'static str {
        match self {
            Self::Number { unit, .. } => unit,
            Self::Switch | Self::Text(_) => "",
        }
    }
}

impl Setting {
    /// Defines a numeric setting, measured in `unit`, with an inclusive range.
    pub(super) const fn number(
        group: Group,
        key: &'static str,
        slot: fn(&mut Config) -> Slot<'_>,
        (min, max): (u64, u64),
        unit: &'static str,
        help: &'static str,
    ) -> Self {
        Self { key, group, form: Form::Number { min, max, unit }, help, flag: None, in_code_319: false, slot }
    }

    /// Defines a boolean setting.
    pub(super) const fn switch(
        group: Group,
        key: &'static str,
        slot: fn(&mut Config) -> Slot<'_>,
        help: &'static str,
    ) -> Self {
        Self { key, group, form: Form::Switch, help, flag: None, in_code_319: false, slot }
    }

    /// Defines a string setting. `form` only describes the format; the slot validates it.
    pub(super) const fn text(
        group: Group,
        key: &'static str,
        slot: fn(&mut Config) -> Slot<'_>,
        form: &'static str,
        help: &'static str,
    ) -> Self {
        Self { key, group, form: Form::Text(form), help, flag: None, in_code_319: false, slot }
    }

    /// Adds a flag and its environment variable.
    pub(super) const fn with_flag(mut self, flag: &'static str, environment: &'static str) -> Self {
        self.flag = Some((flag, environment));
        self
    }

    /// Includes the setting in the response to code 319.
    pub(super) const fn shown_by_code_319(mut self) -> Self {
        self.in_code_319 = true;
        self
    }

    /// Parses and stores a value. Returns a warning if the input is ambiguous.
    ///
    /// # Errors
    /// The value is invalid. The message names the key, the value and the expected format.
    pub(crate) fn set(&self, config: &mut Config, text: &str) -> Result<Option<String>, String> {
        let syntax = (self.slot)(config).syntax();
        value::parse(self.key, text::trim(text), syntax, |normalized| self.write(config, normalized))
            .map(|((), warning)| warning)
    }

    fn write(&self, config: &mut Config, text: &str) -> Result<(), String> {
        if let Form::Number { min, max, .. } = self.form
            && !text.parse::<u64>().is_ok_and(|number| (min..=max).contains(&number))
        {
            return Err(format!("{}={text} is not {}", self.key, self.form.describe()));
        }
        let written = (self.slot)(config).write(text);
        written.map_err(|why| match why {
            Some(why) => format!("{}={text}: {why}", self.key),
            None => format!("{}={text} is not {}", self.key, self.form.describe()),
        })
    }

    /// Returns the current value in the file's format.
    pub(crate) fn get(&self, config: &Config) -> String {
        (self.slot)(&mut config.clone()).read()
    }
}

/// A typed reference to the field that stores a setting.
pub(super) enum Slot<'a> {
    Switch(&'a mut bool),
    Count(&'a mut usize),
    Number(&'a mut u64),
    Percent(&'a mut u32),
    Seconds(&'a mut Duration),
    Millis(&'a mut Duration),
    /// Zero means `None`.
    OptionalMillis(&'a mut Option<Duration>),
    /// Empty means `None`.
    Version(&'a mut Option<ClusterVersion>),
    Text(&'a mut String),
    List(&'a mut Vec<String>),
    Path(&'a mut PathBuf),
    /// A path that is stored as text, and may be empty.
    File(&'a mut String),
    /// The IP part of a listen address.
    Ip(&'a mut SocketAddr),
    /// The port of a listen address.
    Port(&'a mut SocketAddr),
    Address(&'a mut SocketAddr),
    /// An address for others to connect to; may be empty.
    Advertised(&'a mut String),
    NodeId(&'a mut NodeId),
    Nameservers(&'a mut Vec<String>),
    Members(&'a mut Vec<Member>),
    Serialization(&'a mut Serialization),
    ReadMode(&'a mut ReadMode),
    /// Always redacted when displayed.
    Secret(&'a mut Secret),
    Networks(&'a mut Networks),
    Choice(&'a mut dyn Choice),
}

/// Displayed in place of a secret.
pub(super) const HIDDEN: &str = "(hidden)";

/// A value selected by keyword.
pub(super) trait Choice {
    /// Returns `None` if the keyword is unknown.
    fn choose(&mut self, word: &str) -> Option<()>;
    fn word(&self) -> String;
}

/// An enum with a keyword for each variant.
trait Keywords: Copy + PartialEq + 'static {
    const ALL: &[(&str, Self)];
}

impl Keywords for TlsMode {
    const ALL: &[(&str, Self)] =
        &[("disabled", Self::Disabled), ("permissive", Self::Permissive), ("enforcing", Self::Enforcing)];
}

impl Keywords for ClientAuth {
    const ALL: &[(&str, Self)] =
        &[("none", Self::None), ("optional", Self::Optional), ("require", Self::Require)];
}

impl Keywords for AclMode {
    const ALL: &[(&str, Self)] = &AclMode::ALL;
}

impl<T: Keywords> Choice for T {
    fn choose(&mut self, word: &str) -> Option<()> {
        let (_, value) = T::ALL.iter().find(|(keyword, _)| keyword.eq_ignore_ascii_case(word))?;
        *self = *value;
        Some(())
    }

    fn word(&self) -> String {
        T::ALL.iter().filter(|(_, value)| value == self).map(|(keyword, _)| *keyword).collect()
    }
}

impl Slot<'_> {
    fn syntax(&self) -> Syntax {
        match self {
            Self::Switch(_) => Syntax::Boolean,
            Self::Text(_) | Self::List(_) | Self::Secret(_) => Syntax::FreeForm,
            Self::Path(_) | Self::File(_) => Syntax::Path,
            _ => Syntax::Strict,
        }
    }

    /// Parses and stores `text`. The error holds a specific reason, or `None` for a plain format mismatch.
    fn write(self, text: &str) -> Result<(), Option<String>> {
        match self {
            Self::Switch(value) => *value = text::boolean(text).map_err(|_| None)?,
            Self::Count(value) => *value = parse(text)?,
            Self::Number(value) => *value = parse(text)?,
            Self::Percent(value) => *value = parse(text)?,
            Self::Seconds(value) => *value = Duration::from_secs(parse(text)?),
            Self::Millis(value) => *value = Duration::from_millis(parse(text)?),
            Self::OptionalMillis(value) => {
                let time = Duration::from_millis(parse(text)?);
                *value = (!time.is_zero()).then_some(time);
            }
            Self::Version(value) if text.is_empty() => *value = None,
            Self::Version(value) => {
                let version = Some(ClusterVersion(parse(text)?));
                *value =
                    Some(version.filter(|version| *version >= ClusterVersion::OLDEST_SERVED).ok_or(None)?);
            }
            Self::Text(value) | Self::File(value) => text.clone_into(value),
            Self::List(value) => *value = text::list(text::undecorated(text)),
            Self::Path(value) => *value = PathBuf::from(text),
            Self::Ip(value) => value.set_ip(parse_host(text).map_err(Some)?),
            Self::Port(value) => value.set_port(parse(text)?),
            Self::Address(value) => *value = parse_listen(text).map_err(Some)?,
            Self::Advertised(value) => *value = parse_advertised(text).map_err(Some)?,
            Self::NodeId(value) => *value = parse(text)?,
            Self::Nameservers(value) => *value = parse_nameservers(text).map_err(Some)?,
            Self::Members(value) => {
                *value = if text.is_empty() { Vec::new() } else { text.parse::<Members>().map_err(Some)?.0 };
            }
            Self::Serialization(value) => *value = parse_serialization(text).map_err(Some)?,
            Self::Secret(_) if text == HIDDEN => {
                return Err(Some("this is a placeholder; replace it with the actual secret".to_owned()));
            }
            Self::Secret(value) => *value = Secret::new(text),
            Self::Networks(value) => *value = parse_networks(text).map_err(Some)?,
            Self::Choice(value) => value.choose(text).ok_or(None)?,
            Self::ReadMode(value) => {
                *value = match text.to_ascii_lowercase().as_str() {
                    "local" => ReadMode::Local,
                    "linearizable" => ReadMode::Linearizable,
                    _ => return Err(None),
                };
            }
        }
        Ok(())
    }

    /// Formats the value as it would appear in the file.
    fn read(self) -> String {
        match self {
            Self::Switch(value) => value.to_string(),
            Self::Count(value) => value.to_string(),
            Self::Number(value) => value.to_string(),
            Self::Percent(value) => value.to_string(),
            Self::Seconds(value) => value.as_secs().to_string(),
            Self::Millis(value) => value.as_millis().to_string(),
            Self::OptionalMillis(value) => value.unwrap_or_default().as_millis().to_string(),
            Self::Version(value) => value.map(|version| version.to_string()).unwrap_or_default(),
            Self::Text(value) | Self::File(value) | Self::Advertised(value) => value.clone(),
            Self::List(items) => items.join(","),
            Self::Path(value) => value.display().to_string(),
            Self::Ip(value) => value.ip().to_string(),
            Self::Port(value) => value.port().to_string(),
            Self::Address(value) => value.to_string(),
            Self::NodeId(value) => value.to_string(),
            Self::Nameservers(addresses) => addresses.join(";"),
            Self::Members(members) => format_members(members),
            Self::Serialization(value) => value.to_string(),
            Self::Secret(value) if value.expose().is_empty() => String::new(),
            Self::Secret(_) => HIDDEN.to_owned(),
            Self::Networks(value) => value.to_string(),
            Self::Choice(value) => value.word(),
            Self::ReadMode(ReadMode::Linearizable) => "linearizable".to_owned(),
            // Only a request can specify a minimum revision; the setting cannot.
            Self::ReadMode(ReadMode::Local | ReadMode::MinRevision(_)) => "local".to_owned(),
        }
    }
}

fn parse<T: FromStr>(text: &str) -> Result<T, Option<String>> {
    text.parse().map_err(|_| None)
}

fn format_members(members: &[Member]) -> String {
    let format_member = |member: &Member| format!("{}={}", member.id, member.address);
    members.iter().map(format_member).collect::<Vec<_>>().join(",")
}
