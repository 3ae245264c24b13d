use super::*;
use crate::namesrv::health::tests::Fleet;
use axum::extract::Query;
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use storage::Change;
use storage::command::{PutKv, QueueConfig, Registration, TopicConfig};
use storage::overrides::SetDrain;

fn parse<T: DeserializeOwned>(query: &str) -> Result<T, String> {
    let uri: axum::http::Uri = format!("http://node/?{query}").parse().unwrap();
    Query::try_from_uri(&uri).map(|Query(query)| query).map_err(|error| error.body_text())
}

fn column<'a>(page: &'a Value, field: &str) -> Vec<&'a str> {
    page["items"].as_array().unwrap().iter().map(|item| item[field].as_str().unwrap()).collect()
}

fn topic_page(fleet: &Fleet, query: &str) -> Value {
    json!(topics::list(&fleet.table, &parse(query).unwrap()))
}

fn drained_fleet() -> Fleet {
    let mut fleet = Fleet::new();
    fleet.apply(Change::SetDrain(SetDrain { broker: "a".into(), drained: true }));
    fleet
}

/// Follows the cursor through all pages, and returns the names.
fn all_pages(fleet: &Fleet, query: &str) -> Vec<String> {
    let (mut names, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = topic_page(fleet, &format!("search=t-&{query}{cursor}"));
        assert_eq!(page["offset"], names.len());
        if let Some(first) = page["items"].get(0) {
            let cursor =
                format!("after={}&afterValue={}", first["name"].as_str().unwrap(), first["readQueues"]);
            let previous = topic_page(fleet, &format!("search=t-&{query}&backward=true&{cursor}"));
            let offset = names.len().saturating_sub(PAGE_ITEMS);
            assert_eq!(previous["offset"], offset);
            assert_eq!(column(&previous, "name"), names[offset..]);
        }
        let Some(last) = page["items"].as_array().unwrap().last() else {
            let end = topic_page(fleet, &format!("search=t-&{query}&backward=true"));
            assert_eq!(column(&end, "name"), names[names.len().saturating_sub(PAGE_ITEMS)..]);
            assert_eq!(page["total"], names.len());
            return names;
        };
        cursor = format!("&after={}&afterValue={}", last["name"].as_str().unwrap(), last["readQueues"]);
        names.extend(column(&page, "name").into_iter().map(str::to_owned));
    }
}

#[test]
fn natural_order_compares_numbers_by_value() {
    let sorted =
        ["", "%x", "2", "a", "a-02", "a-2", "a-2b", "A-10", "a-99999999999999999999999", "B", "b", "é"];
    for (at, a) in sorted.iter().enumerate() {
        for (other, b) in sorted.iter().enumerate() {
            assert_eq!(natural(a, b), at.cmp(&other), "{a} and {b}");
        }
    }
}

proptest! {
    #[test]
    fn natural_order_is_total(mut names in prop::collection::vec("[019aA:-]{0,5}", 0..30)) {
        names.sort_by(|a, b| natural(a, b));
        for (at, a) in names.iter().enumerate() {
            for b in &names[at..] {
                prop_assert!(natural(a, b).is_lt() || a == b, "{} and {}", a, b);
            }
        }
    }

    #[test]
    fn selection_equals_sorting(mut items in prop::collection::vec(0..2_000, 0..4_000), count in 0..1_500_usize) {
        let selected = first(items.iter().copied(), count, i32::cmp);
        items.sort_unstable();
        items.truncate(count);
        prop_assert_eq!(selected, items);
    }
}

#[test]
fn topics_are_sorted_across_pages() {
    let mut fleet = Fleet::new();
    let name = |number: &i32| format!("t-{number}");
    let mut numbers: Vec<i32> = (0..1_200).collect();
    let mut topics: Vec<_> = numbers
        .iter()
        .map(|number| {
            let queues = QueueConfig { read: number % 7, write: 1, perm: 6, sys_flag: 0 };
            TopicConfig { topic: name(number).into(), queues }
        })
        .collect();
    topics.sort_by(|a, b| a.topic.cmp(&b.topic));
    let by_bytes: Vec<_> = topics.iter().map(|config| config.topic.to_string()).collect();
    let master = Registration::of_master("c".into(), "large".into(), "large:1".into());
    fleet.apply(Change::RegisterBroker(Box::new(Registration { topics, ..master })));

    let names = |numbers: &[i32]| numbers.iter().map(name).collect::<Vec<_>>();
    assert_eq!(all_pages(&fleet, ""), by_bytes);
    assert_eq!(all_pages(&fleet, "sort=name"), names(&numbers));
    numbers.reverse();
    assert_eq!(all_pages(&fleet, "sort=name&descending=true"), names(&numbers));
    numbers.sort_by_key(|number| (number % 7, *number));
    assert_eq!(all_pages(&fleet, "sort=readQueues"), names(&numbers));
    numbers.sort_by_key(|number| (-(number % 7), *number));
    assert_eq!(all_pages(&fleet, "sort=readQueues&descending=true"), names(&numbers));
}

#[test]
fn topics_are_filtered() {
    let fleet = drained_fleet();
    for (query, expected) in [
        ("hideSystem=true", "%RETRY%a %RETRY%b only-a only-b shared"),
        ("hideRetry=true", "a b only-a only-b shared"),
        ("hideSystem=true&hideRetry=true&sort=writable&descending=true", "only-b shared only-a"),
        ("unwritable=true", "%RETRY%a a only-a"),
        ("broker=b&sort=brokerNames&descending=true", "shared %RETRY%b b only-b"),
        ("broker=unknown", ""),
    ] {
        let page = topic_page(&fleet, query);
        assert_eq!(column(&page, "name").join(" "), expected, "{query}");
        assert_eq!(page["total"], expected.split_whitespace().count(), "{query}");
    }
}

#[test]
fn topics_and_routes_report_their_health() {
    let fleet = drained_fleet();
    let page = topic_page(&fleet, "broker=a");
    assert_eq!(column(&page, "class"), ["retry", "system", "user", "user"]);
    assert_eq!([&page["items"][2]["writable"], &page["items"][3]["writable"]], [false, true]);
    for (topic, writable) in [("only-a", false), ("shared", true), ("unknown", false)] {
        assert_eq!(route(&fleet.table, topic).writable, writable, "{topic}");
    }
}

#[test]
fn changes_are_filtered_by_section() {
    let fleet = drained_fleet();
    let page = |query: &str| json!(changes(&fleet.table, &parse(query).unwrap()));
    assert_eq!(column(&page("sections=admin,cluster"), "what"), ["a drained"]);
    assert_eq!(column(&page("sections="), "section")[..2], ["admin", "brokers"]);
    assert_eq!(page("sections=brokers&offset=1")["offset"], 1);
    let error = parse::<ChangesQuery>("sections=admin,other").unwrap_err();
    assert!(error.contains("unknown variant `other`"), "{error}");
}

#[test]
fn kv_entries_are_sorted_across_pages() {
    let mut fleet = Fleet::new();
    for number in 0..60 {
        let (namespace, key) = (format!("n{}", number % 2).into(), format!("k{number}").into());
        fleet.apply(Change::PutKv(PutKv { namespace, key, value: Some("v".into()) }));
    }
    let page = |query: &str| json!(kv(&fleet.table, &parse(query).unwrap()));
    assert_eq!(column(&page(""), "key")[..2], ["k0", "k10"]);
    assert_eq!(column(&page("sort=namespace"), "key")[..2], ["k0", "k2"]);
    assert_eq!(column(&page("sort=key&descending=true&offset=58"), "key"), ["k1", "k0"]);
    assert_eq!(page("offset=18446744073709551615")["offset"], 60);
}
