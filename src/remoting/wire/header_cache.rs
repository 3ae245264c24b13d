//! Skips JSON parsing for lookups. A client encodes all of its lookups the same way, apart from the topic and
//! the opaque.
//!
//! The cache returns exactly the command that parsing would return, so it is transparent to everything after
//! the decoder.

use super::{ExtFields, Filled, RemotingCommand, Template};

/// The field that varies.
const FIELD: &str = "topic";

/// Per-connection cache of the first header that contains [`FIELD`].
#[derive(Debug, Default)]
pub(super) struct HeaderCache {
    entry: Option<Box<(Template, RemotingCommand)>>,
    /// Building a template costs as much as several lookups, so each connection gets only one attempt.
    has_tried: bool,
}

impl HeaderCache {
    /// Decodes a complete frame, if it matches the cached header.
    pub(super) fn get(&self, frame: &[u8]) -> Option<RemotingCommand> {
        let (template, cached) = self.entry.as_deref()?;
        let Filled { opaque, value } = template.read(frame)?;
        let fields = cached.ext.as_ref()?;
        let mut ext = ExtFields::with_capacity(fields.text_bytes() + value.len(), fields.len());
        for (key, cached_value) in fields.iter() {
            ext.push(key, if key == FIELD { Some(value) } else { cached_value });
        }
        Some(RemotingCommand {
            opaque,
            ext: Some(ext),
            remark: cached.remark.clone(),
            body: bytes::Bytes::new(),
            ..*cached
        })
    }

    /// Offers a complete frame and its parsed command to the cache.
    pub(super) fn insert(&mut self, frame: &[u8], command: &RemotingCommand) {
        if self.has_tried || command.field(FIELD).is_none() {
            return;
        }
        self.has_tried = true;
        let fields = command.ext.iter().flat_map(ExtFields::iter);
        if fields.filter(|(key, _)| *key == FIELD).count() == 1 {
            self.entry = Template::of(frame, FIELD).map(|template| Box::new((template, command.clone())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remoting::wire::Decoder;
    use crate::remoting::wire::template::tests::{HEADERS, decoded, frame};
    use bytes::BytesMut;
    use proptest::prelude::*;

    /// A zone, a read mode, and a topic that appears twice.
    const UNUSUAL_HEADERS: [&str; 2] = [
        r#"{"code":105,"extFields":{"__ZONE_NAME":"z","topic":@,"__READ_MODE":null},"flag":2,"opaque":#}"#,
        r#"{"code":105,"extFields":{"\u0074opic":"a","topic":@},"opaque":#}"#,
    ];

    #[test]
    fn lookups_of_java_and_go_clients_hit_the_cache() {
        for header in HEADERS {
            let first = frame(header, b"\"first\"", "7");
            let second = frame(header, b"\"second\"", "8");
            let mut cache = HeaderCache::default();
            cache.insert(&first, &decoded(&first).unwrap());
            assert_eq!(cache.get(&second), Some(decoded(&second).unwrap()));
        }
    }

    proptest! {
        #[test]
        fn a_warm_decoder_returns_what_a_new_one_returns(
            first in prop::sample::select([HEADERS, UNUSUAL_HEADERS].concat()),
            second in prop::sample::select([HEADERS, UNUSUAL_HEADERS].concat()),
            topic in r#""[abc\\"':,} \x00\x7fé]{0,3}""#,
            opaque in "-?[0-9]{1,11}[ ,.e]?",
        ) {
            let mut decoder = Decoder::for_client();
            decoder.next(&mut BytesMut::from(&frame(first, b"\"first\"", "7")[..])).unwrap();
            let frame = frame(second, topic.as_bytes(), &opaque);
            prop_assert_eq!(decoder.next(&mut BytesMut::from(&frame[..])).ok().flatten(), decoded(&frame));
        }
    }
}
