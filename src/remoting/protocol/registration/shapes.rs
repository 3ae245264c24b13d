//! Recognizes a topic that differs from an earlier one in the same table only by its name.
//!
//! A broker has thousands of topics but few distinct configurations. Comparing the bytes around a name is several
//! times as fast as parsing them, and equal bytes parse to the same queues.

use crate::remoting::wire::json::Reader;
use storage::command::{Name, QueueConfig, TopicConfig};

/// Bounds the comparisons that a topic of an unknown shape costs.
const SHAPES_MAX: usize = 16;

/// The text of a parsed topic's object, on both sides of the value that gave it its name.
pub(super) struct Shape<'a> {
    pub(super) before: &'a [u8],
    pub(super) after: &'a [u8],
    pub(super) queues: QueueConfig,
}

/// The first shapes of a table.
#[derive(Default)]
pub(super) struct Shapes<'a>(Vec<Shape<'a>>);

impl<'a> Shapes<'a> {
    pub(super) fn add(&mut self, shape: Shape<'a>) {
        if self.0.len() < SHAPES_MAX {
            self.0.push(shape);
        }
    }

    /// Reads the next value if it is a topic of a known shape. Otherwise the reader stays where it is.
    pub(super) fn read(&self, reader: &mut Reader<'a>) -> Option<TopicConfig> {
        let text = reader.rest();
        self.0.iter().filter(|shape| text.starts_with(shape.before)).find_map(|shape| {
            let mut ahead = reader.clone();
            ahead.advance(shape.before.len());
            let name = ahead.text().ok()??;
            ahead.rest().starts_with(shape.after).then(|| {
                ahead.advance(shape.after.len());
                *reader = ahead;
                TopicConfig { topic: Name::new(name), queues: shape.queues }
            })
        })
    }
}
