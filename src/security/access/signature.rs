//! The request signature of RocketMQ's ACL 1.0 and 2.0, as computed by `AclClientRPCHook`: the Base64 of an
//! HMAC-SHA1 over the header values, sorted by key, followed by the body.
//!
//! It covers neither the request code nor a timestamp, so it authenticates a user only on a connection that
//! attackers cannot read.

use crate::limits::SIGNED_FIELDS_MAX;
use crate::remoting::wire::codes::request::REGISTER_BROKER;
use crate::remoting::wire::{ExtFields, RemotingCommand};
use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use std::collections::BTreeMap;
use storage::user::Secret;

pub(super) const ACCESS_KEY: &str = "AccessKey";
const SIGNATURE: &str = "Signature";
/// Java's clients add these fields after signing.
const ZONE_FIELDS: &[&str] = &["__ZONE_NAME", "__ZONE_MODE"];
/// The Go client sends this field without signing it.
const TOKEN_FIELDS: &[&str] = &["SecurityToken"];

/// Adds the access key and signature to a request that is otherwise complete.
#[must_use]
pub fn sign(command: RemotingCommand, access_key: &str, secret: &Secret) -> RemotingCommand {
    let command = command.with(ACCESS_KEY, access_key);
    let signature = mac(&command, secret, &[]).map(|mac| BASE64_STANDARD.encode(mac.finalize().into_bytes()));
    command.with(SIGNATURE, &signature.unwrap_or_default())
}

/// Whether the request was signed with this secret. Compares in constant time.
pub(crate) fn verify(command: &RemotingCommand, secret: &Secret) -> bool {
    let sent = command.field(SIGNATURE).and_then(|text| BASE64_STANDARD.decode(text).ok());
    let Some(sent) = sent.filter(|_| command.ext.as_ref().is_some_and(|ext| ext.len() <= SIGNED_FIELDS_MAX))
    else {
        return false;
    };
    let fits = |unsigned| mac(command, secret, unsigned).is_some_and(|mac| mac.verify_slice(&sent).is_ok());
    let fits_without =
        |keys: &'static [&str]| keys.iter().any(|key| command.field(key).is_some()) && fits(keys);
    // A registration stores its zone, and brokers do sign it.
    fits(&[]) || fits_without(TOKEN_FIELDS) || (command.code != REGISTER_BROKER && fits_without(ZONE_FIELDS))
}

fn mac(command: &RemotingCommand, secret: &Secret, unsigned: &[&str]) -> Option<Hmac<Sha1>> {
    // For duplicate keys the last value wins, as it does in the handlers.
    let mut fields = BTreeMap::new();
    fields.extend(command.ext.iter().flat_map(ExtFields::iter));
    let mut mac = Hmac::new_from_slice(secret.expose()).ok()?;
    for (_, value) in fields.iter().filter(|(key, _)| **key != SIGNATURE && !unsigned.contains(key)) {
        Mac::update(&mut mac, value.unwrap_or_default().as_bytes());
    }
    Mac::update(&mut mac, &command.body);
    Some(mac)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(code: i32, fields: &str) -> RemotingCommand {
        let fields = fields.split_whitespace().filter_map(|field| field.split_once('='));
        fields.fold(RemotingCommand::request(code, 1), |command, (key, value)| command.with(key, value))
    }

    #[test]
    fn signatures_match_java_5_3_3() {
        let registration = "bodyCrc32=907060870 brokerAddr=127.0.0.1:10911 brokerId=0 brokerName=broker-a \
            clusterName=DefaultCluster compressed=false enableActingMaster=false haServerAddr=127.0.0.1:10912";
        let usual = ("rocketmq2", "12345678");
        for (fields, (key, secret), body, expected) in [
            ("topic=TopicTest", usual, "", "GeeGoP9mRvDhoVp4PD5omX0prgE="),
            ("topic=TopicTest SecurityToken=tok", usual, "", "srLC0a0pn58kwQ14kgLHSOPpVSo="),
            ("topic=TopicTest OnsChannel=ALIYUN", usual, "", "0XYycYsYUNjJTDiq5JgUg/P0VC4="),
            ("", usual, "enableTopicList=true", "/gz5I2SkiEK6lzg0WskcvBaYuZI="),
            (registration, usual, "hello", "dsYcdrlgMuhC2T+ulXE0iptyj8Y="),
            ("namespace=n key=k value=é", ("AK", "SK"), "", "Wh2EEpPmHMHxjBmmSaQClE+CV6Y="),
        ] {
            let signed = sign(request(105, fields).with_body(body), key, &Secret::new(secret));
            assert_eq!(signed.field(SIGNATURE), Some(expected));
            assert!(verify(&signed, &Secret::new(secret)) && !verify(&signed, &Secret::new("another")));
        }
    }

    #[test]
    fn only_the_zone_of_a_client_and_the_security_token_may_be_unsigned() {
        let recorded = "AccessKey=rocketmq2 topic=TopicZone Signature=HAMscU0dFWGSCbh66W+grA0kax8=";
        let holds =
            |code, more| verify(&request(code, &format!("{recorded} {more}")), &Secret::new("12345678"));
        assert!(holds(105, "__ZONE_MODE=true __ZONE_NAME=z1") && holds(105, "SecurityToken=tok"));
        assert!(!holds(103, "__ZONE_NAME=z1"));
        for more in ["topic=Another", "clusterName=c", "Signature=", "Signature=HAMs"] {
            assert!(!holds(105, more), "{more}");
        }
    }
}
