//! Recognises a look-up that is like the first one of its connection: a client writes all of them the same way, but for
//! topic and opaque. Decoding the header would be half of the work outside of the kernel.

use crate::protocol::{GetRoute, JsonStyle, ReadOptions, Request};
use crate::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use crate::wire::{Filled, RemotingCommand, Template};

/// A connection whose first look-up comes later than so many frames is not one of a producer or consumer.
const FRAMES_MAX: u8 = 16;

/// How a connection writes its look-ups.
#[derive(Debug, Default)]
pub(super) struct RepeatedLookup {
    template: Option<Box<(Template, JsonStyle)>>,
    /// Frames so far; all of them once a look-up was tried, since a template costs several look-ups.
    frames: u8,
}

impl RepeatedLookup {
    /// Whether [`RepeatedLookup::remember`] wants frames.
    pub(super) fn wants_frames(&self) -> bool {
        self.frames < FRAMES_MAX
    }

    /// Remembers a frame, if the command that it was decoded to is the first look-up, and asks for nothing but a route.
    pub(super) fn remember(&mut self, frame: &[u8], command: &RemotingCommand) {
        if !self.wants_frames() {
            return;
        }
        if command.code != GET_ROUTEINFO_BY_TOPIC {
            self.frames += 1;
            return;
        }
        self.frames = FRAMES_MAX;
        if let Ok(Request::GetRoute(GetRoute { style, zone: None, .. })) = Request::parse(command)
            && !command.is_oneway()
            && ReadOptions::of(command) == ReadOptions::default()
        {
            self.template = Template::of(frame, "topic").map(|template| Box::new((template, style)));
        }
    }

    /// If a whole frame is such a look-up: its opaque, and what it asks for.
    pub(super) fn read<'a>(&self, frame: &'a [u8]) -> Option<(i32, GetRoute<'a>)> {
        let (template, style) = self.template.as_deref()?;
        let Filled { opaque, value } = template.read(frame)?;
        Some((opaque, GetRoute { topic: Some(value), style: *style, zone: None }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Serialization, encode};
    use bytes::BytesMut;

    fn frame(command: &RemotingCommand) -> BytesMut {
        let mut out = BytesMut::new();
        encode(&command.head(), &command.body, Serialization::Json, &mut out);
        out
    }

    #[test]
    fn only_a_look_up_that_asks_for_nothing_but_a_route_is_remembered() {
        let style_of_second = |like: fn(RemotingCommand) -> RemotingCommand| {
            let [first, second] = [(9, "t"), (10, "other")]
                .map(|(opaque, topic)| like(RemotingCommand::request(105, opaque).with("topic", topic)));
            let (mut lookup, second) = (RepeatedLookup::default(), frame(&second));
            lookup.remember(&frame(&first), &first);
            let (opaque, ask) = lookup.read(&second)?;
            assert_eq!((opaque, ask.topic, ask.zone), (10, Some("other"), None));
            Some(ask.style)
        };
        assert_eq!(style_of_second(|plain| plain), Some(JsonStyle::Standard));
        assert_eq!(style_of_second(|ask| RemotingCommand { version: 317, ..ask }), Some(JsonStyle::Old));
        assert_eq!(style_of_second(|ask| RemotingCommand { code: 216, ..ask }), None);
        assert_eq!(style_of_second(RemotingCommand::oneway), None);
        assert_eq!(style_of_second(|ask| ask.with_body("body")), None);
        assert_eq!(style_of_second(|ask| ask.with("__READ_MODE", "linearizable")), None);
        assert_eq!(style_of_second(|ask| ask.with("__MIN_REVISION", "unreadable")), None);
        assert_eq!(style_of_second(|ask| ask.with("__ZONE_MODE", "true").with("__ZONE_NAME", "z")), None);
    }
}
