//! Parses another nameserver's response to GET_BROKER_CLUSTER_INFO.

use crate::remoting::wire::json::{Event, Reader};
use std::collections::BTreeMap;
use storage::command::Name;
use storage::route_info::BrokerKey;

/// Returns all brokers listed in the body, both masters and slaves.
///
/// # Errors
/// The body is not valid cluster info.
pub fn brokers_of_cluster_info(body: &str) -> Result<Vec<BrokerKey>, &'static str> {
    let keys = |group: ListedGroup| {
        group
            .addresses
            .into_iter()
            .map(move |(_, address)| BrokerKey { cluster: group.cluster.clone(), address })
    };
    Ok(read_groups(body)?.into_iter().flat_map(keys).collect())
}

/// Returns the broker names listed in the body, each with its cluster.
pub(crate) fn clusters_of_cluster_info(body: &str) -> Result<BTreeMap<Name, Name>, &'static str> {
    Ok(read_groups(body)?.into_iter().map(|group| (group.broker, group.cluster)).collect())
}

pub(crate) struct ListedGroup {
    pub(crate) broker: Name,
    pub(crate) cluster: Name,
    pub(crate) addresses: Vec<(i64, Name)>,
    pub(crate) zone: Option<Name>,
    pub(crate) acting_master: bool,
}

pub(crate) fn read_groups(body: &str) -> Result<Vec<ListedGroup>, &'static str> {
    let mut groups = None;
    each_entry(&mut Reader::new(body), |key, reader| match key {
        "brokerAddrTable" => {
            let groups = groups.insert(Vec::new());
            each_entry(reader, |broker, reader| read_group(reader, broker).map(|group| groups.push(group)))
        }
        _ => reader.skip(),
    })?;
    groups.ok_or("brokerAddrTable is missing")
}

fn read_group(reader: &mut Reader<'_>, broker: &str) -> Result<ListedGroup, &'static str> {
    let (mut cluster, mut zone, mut acting_master) = (None, None, false);
    let mut addresses = Vec::new();
    each_entry(reader, |key, reader| match key {
        "cluster" => reader.text().map(|text| cluster = text),
        "zoneName" => reader.text().map(|text| zone = text.map(Name::from)),
        "enableActingMaster" => reader.text().map(|text| acting_master = text.as_deref() == Some("true")),
        "brokerAddrs" => each_entry(reader, |id, reader| {
            let id = id.parse().map_err(|_| "a broker id is not a number")?;
            reader.text().map(|text| addresses.extend(text.map(|text| (id, Name::from(text)))))
        }),
        _ => reader.skip(),
    })?;
    let cluster = cluster.ok_or("a broker name has no cluster")?.into();
    Ok(ListedGroup { broker: broker.into(), cluster, addresses, zone, acting_master })
}

/// Calls `read` for each entry of an object. It must consume the value.
pub(crate) fn each_entry<'a>(
    reader: &mut Reader<'a>,
    mut read: impl FnMut(&str, &mut Reader<'a>) -> Result<(), &'static str>,
) -> Result<(), &'static str> {
    if reader.value()? != Event::Object {
        return Err("expected an object");
    }
    while let Some(key) = reader.key()? {
        read(&key, reader)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slaves_are_listed_and_truncated_bodies_are_rejected() {
        let body = r#"{"brokerAddrTable":{"a":{"brokerAddrs":{0:"m:1","1":"s:1"},"brokerName":"a","cluster":"C"}},"clusterAddrTable":{"C":["a"]}}"#;
        let expected =
            ["m:1", "s:1"].map(|address| BrokerKey { cluster: "C".into(), address: address.into() });
        assert_eq!(brokers_of_cluster_info(body).unwrap(), expected);
        assert!((0..body.len()).all(|end| brokers_of_cluster_info(&body[..end]).is_err()));
        assert!(brokers_of_cluster_info("{}").is_err());
    }
}
