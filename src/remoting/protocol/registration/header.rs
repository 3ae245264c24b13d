//! The header of REGISTER_BROKER.

use crate::remoting::protocol::{Reply, remarks};
use crate::remoting::wire::{ExtFields, RemotingCommand};
use storage::command::Name;
use storage::route_info::BrokerKey;
use twox_hash::XxHash3_128;

/// First byte of a zlib stream with the default 32 KiB window. JSON never starts with it.
const ZLIB_FIRST_BYTE: u8 = 0x78;
/// Part of every digest. It changes with the rules for which bodies may be remembered, so that a node does not trust
/// a digest that an older build has stored.
const DIGEST_RULES: u8 = 2;

/// The header of a registration, parsed once when the request arrives. The body is parsed in later stages,
/// and only if its digest is new.
///
/// As in Java, a missing field is reported only after the checksum has been verified. Parsing therefore never
/// fails: a missing string is empty, and a missing or invalid number is `None`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistrationHeader {
    /// Cluster name and address.
    pub key: BrokerKey,
    /// Broker name.
    pub broker: Name,
    /// Broker id; 0 is the master.
    pub id: Option<i64>,
    /// Address that slaves replicate from.
    pub ha_address: Option<Name>,
    /// The broker's zone, if it has one.
    pub zone: Option<Name>,
    /// Whether a slave may act as the master; `None` for brokers that predate the feature.
    pub acting_master: Option<bool>,
    /// Idle time in milliseconds after which the broker expires, if it specifies one.
    pub heartbeat_timeout_ms: Option<i64>,
    /// Whether the body is a zlib stream. 5.x brokers with `compressedRegister=true` compress the body but
    /// still send `compressed=false`.
    pub compressed: bool,
    /// The sender's RocketMQ version number.
    pub version: i32,
    /// Checksum of the body, or 0 if there is none.
    pub crc32: i32,
    /// Hash of the version and the raw values of all fields.
    digest: u128,
}

impl RegistrationHeader {
    /// Parses the header fields of `command`.
    #[must_use]
    pub fn parse(command: &RemotingCommand) -> Self {
        let fields = RawFields::of(command);
        let name = |text: Option<&str>| Name::from(text.unwrap_or_default());
        let is_true = |text: &str| text.eq_ignore_ascii_case("true");
        Self {
            key: BrokerKey { cluster: name(fields.cluster), address: name(fields.address) },
            broker: name(fields.broker),
            id: fields.id.and_then(|text| text.parse().ok()),
            ha_address: fields.ha_address.map(Name::from),
            zone: fields.zone.map(Name::from),
            acting_master: fields.acting_master.map(is_true),
            heartbeat_timeout_ms: fields.heartbeat_timeout.and_then(|text| text.parse().ok()),
            compressed: fields.compressed.is_some_and(is_true)
                || command.body.first() == Some(&ZLIB_FIRST_BYTE),
            version: command.version,
            crc32: fields.crc32.and_then(|text| text.parse().ok()).unwrap_or_default(),
            digest: fields.digest(command.version),
        }
    }

    /// Verifies the body's checksum, unless the checksum is 0, absent or malformed.
    ///
    /// # Errors
    /// Returns the reply to send if the checksum does not match.
    pub fn check_crc(&self, body: &[u8]) -> Result<(), Reply> {
        // Java stores the checksum in a signed integer with the sign bit cleared. It is 0 for an empty body.
        let actual = if body.is_empty() { 0 } else { crc32fast::hash(body) & 0x7FFF_FFFF };
        if self.crc32 == 0 || i64::from(self.crc32) == i64::from(actual) {
            return Ok(());
        }
        Err(Reply::error(remarks::CRC32_NOT_MATCH).with_ext())
    }

    /// Hashes everything that affects a registration: the body, the sender's version and the header fields,
    /// but not the opaque. Equal digests imply the same registration and checksum, so a known digest needs no
    /// checksum verification.
    ///
    /// Digests are stored in the tables, so changing this function causes every body to be parsed once more.
    #[must_use]
    pub fn body_digest(&self, body: &[u8]) -> u128 {
        let mut hash = XxHash3_128::new();
        hash.write(&self.digest.to_le_bytes());
        hash.write(body);
        hash.finish_128()
    }

    /// Checks that all required fields are present, and returns the broker id.
    pub(super) fn require(&self) -> Result<i64, Reply> {
        let fields = [
            ("clusterName", &self.key.cluster),
            ("brokerName", &self.broker),
            ("brokerAddr", &self.key.address),
        ];
        let missing = fields.iter().find(|(_, text)| text.is_empty()).map(|(field, _)| *field);
        match (missing, self.id) {
            (None, Some(id)) => Ok(id),
            (field, _) => Err(Reply::error(remarks::missing_field(field.unwrap_or("brokerId")))),
        }
    }
}

/// The unparsed values of the header fields.
#[derive(Debug, Default)]
struct RawFields<'a> {
    cluster: Option<&'a str>,
    broker: Option<&'a str>,
    address: Option<&'a str>,
    id: Option<&'a str>,
    ha_address: Option<&'a str>,
    heartbeat_timeout: Option<&'a str>,
    acting_master: Option<&'a str>,
    compressed: Option<&'a str>,
    zone: Option<&'a str>,
    crc32: Option<&'a str>,
}

impl<'a> RawFields<'a> {
    /// Collects the fields in one pass. As in a Java map, the last occurrence of a key wins.
    fn of(command: &'a RemotingCommand) -> Self {
        let mut fields = Self::default();
        for (key, value) in command.ext.iter().flat_map(ExtFields::iter) {
            match key {
                "clusterName" => fields.cluster = value,
                "brokerName" => fields.broker = value,
                "brokerAddr" => fields.address = value,
                "brokerId" => fields.id = value,
                "haServerAddr" => fields.ha_address = value,
                "heartbeatTimeoutMillis" => fields.heartbeat_timeout = value,
                "enableActingMaster" => fields.acting_master = value,
                "compressed" => fields.compressed = value,
                "__ZONE_NAME" => fields.zone = value,
                "bodyCrc32" => fields.crc32 = value,
                _ => {}
            }
        }
        fields
    }

    fn digest(&self, version: i32) -> u128 {
        let mut hash = XxHash3_128::new();
        hash.write(&[DIGEST_RULES]);
        hash.write(&version.to_le_bytes());
        for text in [
            self.broker,
            self.address,
            self.cluster,
            self.ha_address,
            self.id,
            self.heartbeat_timeout,
            self.acting_master,
            self.compressed,
            self.zone,
            self.crc32,
        ] {
            // The length prefix keeps field boundaries unambiguous.
            hash.write(&text.map_or(u64::MAX, |text| text.len() as u64).to_le_bytes());
            hash.write(text.unwrap_or_default().as_bytes());
        }
        hash.finish_128()
    }
}
