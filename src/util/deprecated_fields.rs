//! JSON fields that also appear under a deprecated name.
//!
//! Each module is used with `#[serde(flatten, with = …)]`. It writes one Rust field under both names, so the
//! two cannot differ, and reads either name.

/// `idleMs` of a broker, and its alias `silenceMs`.
pub(crate) mod idle_ms {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Names {
        #[serde(rename = "idleMs")]
        current: Option<u64>,
        #[serde(rename = "silenceMs")]
        deprecated: Option<u64>,
    }

    pub(crate) fn serialize<S: Serializer>(value: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
        Names { current: *value, deprecated: *value }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
        Names::deserialize(deserializer).map(|names| names.current.or(names.deprecated))
    }
}

/// `alert` of a node, and its alias `notice`.
pub(crate) mod alert {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Names<T> {
        alert: Option<T>,
        notice: Option<T>,
    }

    pub(crate) fn serialize<S: Serializer>(value: &str, serializer: S) -> Result<S::Ok, S::Error> {
        Names { alert: Some(value), notice: Some(value) }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        let Names { alert, notice } = Names::deserialize(deserializer)?;
        alert.or(notice).ok_or_else(|| D::Error::missing_field("alert"))
    }
}

#[cfg(test)]
mod tests {
    use crate::admin::api::{BrokerView, StatusView};
    use serde_json::{Value, from_value, json};

    fn without(mut document: Value, field: &str) -> Value {
        document.as_object_mut().unwrap().remove(field).unwrap();
        document
    }

    #[test]
    fn idle_time_is_written_under_both_names_and_read_from_either() {
        let document = json!({
            "cluster": "C", "broker": "b", "id": 0, "address": "b:1", "haAddress": null,
            "idleMs": 7, "silenceMs": 7, "timeoutMs": 9, "topics": 1,
        });
        for name in ["idleMs", "silenceMs"] {
            let broker: BrokerView = from_value(without(document.clone(), name)).unwrap();
            assert_eq!(broker.idle_ms, Some(7));
            assert_eq!(json!(broker), document);
        }
    }

    #[test]
    fn alert_is_written_under_both_names_and_read_from_either() {
        let document = json!(StatusView { alert: "disk full".to_owned(), ..StatusView::default() });
        for name in ["alert", "notice"] {
            assert_eq!(document[name], "disk full");
            let status: StatusView = from_value(without(document.clone(), name)).unwrap();
            assert_eq!(status.alert, "disk full");
        }
        assert!(from_value::<StatusView>(without(without(document, "alert"), "notice")).is_err());
    }
}
