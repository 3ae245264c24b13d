use super::*;

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

/// Returns `clean`, which must have at least two lines, in every form that an editor, a shell or a paste may
/// produce. All forms must parse the same.
pub(crate) fn saved_forms(clean: &str) -> Vec<(&'static str, Vec<u8>)> {
    let crlf = clean.replace('\n', "\r\n");
    let each_line = |before: &str, after: &str| -> Vec<u8> {
        clean.lines().flat_map(|line| format!("{before}{line}{after}\n").into_bytes()).collect()
    };
    let (first, rest) = crlf.split_at(crlf.find('\n').unwrap() + 1);
    vec![
        ("clean", clean.into()),
        ("no final newline", clean.trim_end().into()),
        ("CRLF", crlf.clone().into()),
        ("CR", clean.replace('\n', "\r").into()),
        ("CRLF converted twice", clean.replace('\n', "\r\r\n").into()),
        ("UTF-8 with BOM", format!("\u{feff}{crlf}").into()),
        ("two files with BOMs, joined", format!("\u{feff}{first}\u{feff}{rest}").into()),
        ("UTF-16LE with BOM", utf16(&format!("\u{feff}{crlf}"), u16::to_le_bytes)),
        ("UTF-16BE with BOM", utf16(&format!("\u{feff}{crlf}"), u16::to_be_bytes)),
        ("UTF-16LE", utf16(&crlf, u16::to_le_bytes)),
        ("UTF-16BE", utf16(&crlf, u16::to_be_bytes)),
        ("UTF-16 appended to UTF-8", [first.into(), utf16(rest, u16::to_le_bytes)].concat()),
        (
            "UTF-16 with BOM joined to UTF-8",
            [first.into(), utf16(&format!("\u{feff}{rest}"), u16::to_le_bytes)].concat(),
        ),
        (
            "UTF-8 appended to UTF-16",
            [utf16(&format!("\u{feff}{first}"), u16::to_le_bytes), rest.into()].concat(),
        ),
        (
            "GBK spaces",
            clean.lines().flat_map(|line| [b"\xa1\xa1", line.as_bytes(), b"\xa1\xa1\n"].concat()).collect(),
        ),
        (
            "Latin-1 spaces",
            clean.lines().flat_map(|line| [b"\xa0", line.as_bytes(), b"\xa0\r\n"].concat()).collect(),
        ),
        ("trailing spaces", each_line("", " \t")),
        ("indented", each_line("    ", "")),
        ("blank lines", each_line("\n", "")),
        ("no-break spaces", each_line("\u{a0}", "\u{a0}")),
        ("ideographic spaces", each_line("\u{3000}", "\u{3000}")),
        ("zero-width spaces", each_line("\u{200b}", "\u{200b}")),
    ]
}

/// Like [`saved_forms`], plus forms with a leading comment in UTF-8, UTF-16 and GBK.
pub(crate) fn saved_forms_with_comments(clean: &str) -> Vec<(&'static str, Vec<u8>)> {
    // In UTF-16, the last character contains a newline byte.
    let commented = format!("# 注释 线上\n{clean}");
    let mut forms = saved_forms(clean);
    forms.push(("UTF-16 comment", utf16(&format!("\u{feff}{commented}"), u16::to_le_bytes)));
    forms.push(("UTF-8 comment", commented.into()));
    forms.push(("full-width comment", format!("＃ 注释\n{clean}").into()));
    // The last character ends with a backslash byte.
    forms.push(("GBK comment", [b"# \xd7\xa2\xca\xcd \xd5\x5c\r\n", clean.as_bytes()].concat()));
    forms
}

#[test]
fn all_saved_forms_yield_the_same_lines() {
    for (form, bytes) in saved_forms_with_comments("first=1\nsecond=2\n") {
        let mut lines = lines(&bytes);
        lines.retain(|line| !line.is_comment() && !line.trimmed().is_empty());
        let lines: Vec<_> = lines.iter().map(Line::trimmed).collect();
        assert_eq!(lines, [&b"first=1"[..], b"second=2"], "{form}");
    }
}

#[test]
fn binary_lines_keep_their_bytes() {
    let bytes = b"a\0\xff\r\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\x8a\x8b";
    assert_eq!(lines(bytes)[0].trimmed(), bytes);
}

#[test]
fn appended_text_matches_the_file_encoding() {
    for (form, bytes) in saved_forms("a\nb\n") {
        let lines = lines(&[bytes.clone(), encode_like(&bytes, "\nlast\n")].concat());
        assert!(lines.iter().any(|line| line.trimmed() == b"last"), "{form}");
    }
}

#[test]
fn comments_and_quotes_are_recognized() {
    for value in ["a # b", "a\t#b", "a // b", "\"a\"", "' a '", "“a”", "\"a\" # b"] {
        assert_eq!((undecorated(value), suspicious_content(value).is_some()), ("a", true), "{value}");
    }
    for value in ["", "a#b", "http://a", "//a", "a\"b\"", "\"", "a b", "路径"] {
        assert_eq!((undecorated(value), suspicious_content(value)), (value, None));
    }
}

#[test]
fn endless_file_is_rejected() {
    assert!(read_bounded(io::repeat(0), 8).unwrap_err().to_string().contains("larger than 8 bytes"));
}
