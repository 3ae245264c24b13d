//! HTML helpers. A history file is untrusted, so all of its text is escaped.

pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::new();
    // Writing to a `String` cannot fail.
    let _ = pulldown_cmark_escape::escape_html(&mut escaped, text);
    escaped
}

pub(super) fn table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    let head: String = header.iter().map(|cell| format!("<th>{}</th>", escape(cell))).collect();
    let row = |row: &[String; N]| {
        format!(
            "<tr>{}</tr>\n",
            row.iter().map(|cell| format!("<td>{}</td>", escape(cell))).collect::<String>()
        )
    };
    format!(
        "<div class=\"wide\"><table>\n<tr>{head}</tr>\n{}</table></div>\n",
        rows.iter().map(row).collect::<String>()
    )
}
