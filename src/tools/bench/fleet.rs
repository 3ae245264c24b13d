//! Decides which topics each benchmark broker has.

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom, index};

/// The queue count of every topic in a uniform fleet.
const UNIFORM_QUEUES: u32 = 8;
/// The queue counts of an irregular fleet. Retry topics have one queue, and eight is the default.
const IRREGULAR_QUEUES: [u32; 7] = [1, 1, 2, 4, 8, 8, 16];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Topic {
    pub(super) number: u32,
    pub(super) queues: u32,
}

/// Returns the topics that all brokers of a uniform fleet have.
pub(super) fn uniform(topics: u32) -> Vec<Topic> {
    (0..topics).map(|number| Topic { number, queues: UNIFORM_QUEUES }).collect()
}

/// Returns the topics of each broker, if every topic is on `spread` random brokers. The result is the same in
/// every run.
pub(super) fn irregular(brokers: u16, topics: u32, spread: u16) -> Vec<Vec<Topic>> {
    let mut random = StdRng::seed_from_u64(1);
    let mut topics_of = vec![Vec::new(); brokers.into()];
    // A Java broker sends its topics in hash order.
    for number in shuffled(topics) {
        let queues = IRREGULAR_QUEUES.choose(&mut random).copied().unwrap_or(UNIFORM_QUEUES);
        for broker in index::sample(&mut random, brokers.into(), spread.min(brokers).into()) {
            topics_of[broker].push(Topic { number, queues });
        }
    }
    topics_of
}

/// Returns all topic numbers in a random order that is the same in every run.
pub(super) fn shuffled(topics: u32) -> Vec<u32> {
    let mut numbers: Vec<u32> = (0..topics).collect();
    numbers.shuffle(&mut StdRng::seed_from_u64(0));
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_topic_has_its_own_brokers() {
        let fleet = irregular(30, 100, 5);
        let brokers_of = |number| -> Vec<usize> {
            (0..fleet.len())
                .filter(|broker| fleet[*broker].iter().any(|topic| topic.number == number))
                .collect()
        };
        let sets: BTreeSet<_> = (0..100).map(brokers_of).collect();
        assert!(sets.len() > 95 && sets.iter().all(|brokers| brokers.len() == 5), "{sets:?}");
        assert_eq!(fleet, irregular(30, 100, 5));
    }
}
