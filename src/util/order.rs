//! Natural order, and selecting the first items of a list without sorting all of it.

use std::cmp::Ordering;

/// The minimum number of candidates that [`first`] collects between two selections.
const BATCH_ITEMS: usize = 1_024;

/// Compares runs of digits by value and ignores ASCII case, so `broker-2` precedes `Broker-10`. Ties are broken
/// by bytes. The page merges lists from several nodes, so its `order.js` must define the same order.
pub(crate) fn natural(a: &str, b: &str) -> Ordering {
    let (mut left, mut right) = (a.as_bytes(), b.as_bytes());
    while let (Some((x, left_rest)), Some((y, right_rest))) = (left.split_first(), right.split_first()) {
        let order = if x.is_ascii_digit() && y.is_ascii_digit() {
            let (x, y) = (take_number(&mut left), take_number(&mut right));
            x.len().cmp(&y.len()).then_with(|| x.cmp(y))
        } else {
            (left, right) = (left_rest, right_rest);
            x.to_ascii_lowercase().cmp(&y.to_ascii_lowercase())
        };
        if order.is_ne() {
            return order;
        }
    }
    left.len().cmp(&right.len()).then_with(|| a.cmp(b))
}

/// Consumes the leading digits, and returns them without leading zeros.
fn take_number<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    let (digits, rest) = text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count());
    *text = rest;
    &digits[digits.iter().take_while(|digit| **digit == b'0').count()..]
}

pub(crate) fn directed(order: Ordering, descending: bool) -> Ordering {
    if descending { order.reverse() } else { order }
}

/// Returns the `count` smallest items, sorted. Takes linear time, and memory in proportion to `count`.
pub(crate) fn first<T>(
    items: impl Iterator<Item = T>,
    count: usize,
    compare: impl Fn(&T, &T) -> Ordering,
) -> Vec<T> {
    let capacity = count.saturating_add(count.max(BATCH_ITEMS));
    let mut kept = Vec::new();
    // The smallest item discarded so far.
    let mut bound = None;
    for item in items {
        if bound.as_ref().is_some_and(|bound| compare(&item, bound).is_ge()) {
            continue;
        }
        kept.push(item);
        if kept.len() == capacity {
            kept.select_nth_unstable_by(count, &compare);
            bound = kept.drain(count..).next();
        }
    }
    kept.sort_unstable_by(compare);
    kept.truncate(count);
    kept
}
