//! Parts of sentences.

/// Formats a count with a noun whose plural ends in "s".
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats milliseconds as seconds with one decimal.
pub(crate) fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}

/// Lists the first items of a longer list, and says how many of `total` are left out.
pub(crate) fn first_of(first: &[impl ToString], total: usize) -> String {
    let listed = first.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match total.saturating_sub(first.len()) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
