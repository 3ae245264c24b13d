//! Parses another nameserver's response to GET_BROKER_CLUSTER_INFO.

use crate::remoting::wire::json::{Event, Reader};
use storage::route_info::BrokerKey;

/// Returns all brokers listed in the body, both masters and slaves.
///
/// # Errors
/// The body is not valid cluster info.
pub fn brokers_of_cluster_info(body: &str) -> Result<Vec<BrokerKey>, &'static str> {
    let mut brokers = None;
    each_entry(&mut Reader::new(body), |key, reader| match key {
        "brokerAddrTable" => {
            let brokers = brokers.insert(Vec::new());
            each_entry(reader, |_, reader| read_broker_name(reader, brokers))
        }
        _ => reader.skip(),
    })?;
    brokers.ok_or("brokerAddrTable is missing")
}

fn read_broker_name(reader: &mut Reader<'_>, brokers: &mut Vec<BrokerKey>) -> Result<(), &'static str> {
    let mut cluster = None;
    let mut addresses = Vec::new();
    each_entry(reader, |key, reader| match key {
        "cluster" => reader.text().map(|text| cluster = text),
        "brokerAddrs" => each_entry(reader, |_, reader| reader.text().map(|text| addresses.extend(text))),
        _ => reader.skip(),
    })?;
    let cluster = storage::command::Name::from(&*cluster.ok_or("a broker name has no cluster")?);
    brokers.extend(
        addresses.iter().map(|address| BrokerKey { cluster: cluster.clone(), address: (&**address).into() }),
    );
    Ok(())
}

fn each_entry<'a>(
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
