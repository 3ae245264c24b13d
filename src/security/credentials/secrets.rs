//! Parses a secret file: either one secret per line, or RocketMQ's `tools.yml` or `plain_acl.yml`. Messages never include a
//! secret.

use super::yaml::{self, YamlError};
use crate::util::text::{self, Line};
use std::collections::BTreeMap;
use storage::user::Secret;
use yaml_rust2::Yaml;

/// Brokers and clients often have existing secrets, and ACL 1.0 accepts any that is longer than six
/// characters.
const USER_SECRET_BYTES_MIN: usize = 7;

const ACCESS_KEY: &str = "accessKey";
const SECRET_KEY: &str = "secretKey";
const ACCOUNTS: &str = "accounts";
/// How the keys in other programs' credential files end, in lower case and without separators.
const CREDENTIAL_KEYS: [&str; 10] =
    ["user", "name", "login", "id", "key", "ak", "sk", "secret", "password", "token"];
/// Random secrets that start like a comment are at least this long: 16 bytes in Base64.
const RANDOM_SECRET_BYTES_MIN: usize = 22;

/// The contents of a secret file.
#[derive(Default)]
pub(crate) struct SecretFile {
    pub(crate) secrets: Vec<Secret>,
    /// The user named in a `tools.yml`.
    pub(crate) access_key: Option<String>,
    /// The accounts of a `plain_acl.yml`. None of their secrets counts until [`SecretFile::of_user`] chooses one.
    accounts: Vec<Account>,
    /// Whether the secret is the value of a YAML key, so that nothing else can be a part of it.
    pub(super) is_delimited: bool,
    /// Warnings about ambiguous lines.
    pub(crate) warnings: Vec<String>,
    /// The number of the first line that is plainly a label of the secret beside it.
    label_line: Option<usize>,
}

/// An account of a `plain_acl.yml`. Its faults matter only if it is chosen.
struct Account {
    access_key: Option<String>,
    parsed: Result<SecretFile, String>,
}

impl SecretFile {
    /// Parses a secret file. `source` identifies it in messages.
    pub(crate) fn parse(source: &str, bytes: &[u8]) -> Result<Self, String> {
        Self::parse_with(source, bytes, Label::of)
    }

    /// Parses a file with a token, in which `NAME:SECRET` is no label.
    pub(crate) fn parse_token(source: &str, bytes: &[u8]) -> Result<Self, String> {
        let is_of_user = |line: &str| {
            line.split_once(':').is_some_and(|(name, secret)| {
                !name.contains(text::is_blank) && !secret.starts_with(text::is_blank)
            })
        };
        Self::parse_with(source, bytes, |line| Label::of(line).filter(|_| !is_of_user(line)))
    }

    /// Parses the secrets in a request, which are one per line.
    pub(crate) fn parse_plain(source: &str, text: &str) -> Result<Self, String> {
        let lines = filled_lines(source, text.as_bytes())?;
        match lines.iter().find(|line| is_yaml_entry(line)) {
            Some(line) => Err(format!(
                "line {} of {source} is a key with a value; send only the secret, or let `raft-namesrv users put` read the file",
                line.number
            )),
            None => Self::parse_lines(&lines, Label::of),
        }
    }

    fn parse_with(
        source: &str,
        bytes: &[u8],
        label_of: impl Fn(&str) -> Option<Label>,
    ) -> Result<Self, String> {
        let lines = filled_lines(source, bytes)?;
        if lines.iter().any(is_yaml_entry) {
            // A single line is treated as a secret, unless it is a complete tools.yml.
            match Self::parse_yaml(source, &lines) {
                Err(_) if lines.len() == 1 => {}
                parsed => return parsed,
            }
        }
        Self::parse_lines(&lines, label_of)
    }

    fn parse_lines(lines: &[Line], label_of: impl Fn(&str) -> Option<Label>) -> Result<Self, String> {
        let mut file = Self::default();
        for line in lines {
            let mut warn = |text: &str| file.warnings.push(format!("{}: {text}", line.place()));
            let text = line.trimmed();
            // A random secret may start with `//` or `;`, but is not followed by a space.
            let is_comment = line.is_comment()
                || matches!(text.split_once(text::is_blank), Some(("//" | ";" | "!" | "--", _)));
            if is_comment && lines.len() > 1 {
                if text.len() > 1 && !text.contains(char::is_whitespace) {
                    warn(
                        "this line is skipped as a comment; a secret can start with # only in a single-line file",
                    );
                }
                continue;
            }
            line.check(text).map_err(with_advice)?;
            if is_comment {
                warn("the only line looks like a comment, but is used as the secret; check the file");
            } else if is_yaml_entry(line) || text.starts_with("peerSecret=") {
                warn("the whole line is used as the secret; remove the key, or write `secretKey: VALUE`");
            } else if let Some(label) = label_of(text) {
                warn("the whole line is used as a secret; if it is a label, remove it or start it with #");
                if label == Label::Certain && lines.len() > 1 {
                    file.label_line.get_or_insert(line.number);
                }
            } else if let Some(content) = text::suspicious_content(text) {
                warn(&format!("the secret includes {content}; correct it if that is unintended"));
            } else if lines.len() > 1 && text.contains(text::is_blank) {
                warn("this line is used as a secret; if it is a comment, start it with #");
            }
            file.secrets.push(Secret::new(text));
        }
        Ok(file)
    }

    /// Returns the secrets of `user`. Fails if the file names only other users.
    pub(crate) fn of_user(mut self, source: &str, user: Option<&str>) -> Result<Self, String> {
        let Some(user) = user else {
            return if self.accounts.is_empty() {
                Ok(self)
            } else {
                Err(format!("{source} has a list of accounts; choose one with --access-key"))
            };
        };
        if self.accounts.is_empty() {
            return match &self.access_key {
                Some(named) if named != user => {
                    Err(format!("{source} has the accessKey {named}, not {user}; use the same name"))
                }
                _ => Ok(self),
            };
        }
        let unnamed = self.accounts.iter().position(|account| account.access_key.is_none());
        self.accounts.retain(|account| account.access_key.as_deref() == Some(user));
        let found = self.accounts.len();
        let advice = match unnamed.filter(|_| found == 0) {
            Some(index) => format!("if account {} is meant, write `accessKey: \"{user}\"`", index + 1),
            None => "it needs one".to_owned(),
        };
        let account = self.accounts.pop().filter(|_| found == 1);
        account
            .ok_or_else(|| format!("{source} has {found} accounts with the accessKey {user}; {advice}"))?
            .parsed
    }

    fn parse_yaml(source: &str, lines: &[Line]) -> Result<Self, String> {
        let lines: Vec<_> = lines.iter().filter(|line| !line.is_comment()).collect();
        // Text from a web page is indented with no-break spaces.
        let indented = |line: &&Line| {
            let indent = line.text.chars().take_while(|c| text::is_blank(*c)).filter(|c| c.is_whitespace());
            " ".repeat(indent.count()) + line.trimmed()
        };
        let content = lines.iter().map(indented).collect::<Vec<_>>().join("\n");
        let document = yaml::load(&content).map_err(|YamlError { line, why }| {
            let line = lines.get(line.saturating_sub(1)).or(lines.last()).map_or(1, |line| line.number);
            format!("{source}:{line}: {why}; expected `secretKey: VALUE`")
        })?;
        let written = Written::of(&lines);
        let account = |yaml: &Yaml| {
            let access_key = written.text(&yaml[ACCESS_KEY]);
            let name = format!("the account {} in {source}", access_key.as_deref().unwrap_or_default());
            Account { access_key, parsed: Self::parse_account(&name, &written, yaml) }
        };
        match document[ACCOUNTS].as_vec() {
            Some(listed) => Ok(Self { accounts: listed.iter().map(account).collect(), ..Self::default() }),
            None => Self::parse_account(source, &written, &document),
        }
    }

    fn parse_account(source: &str, written: &Written, account: &Yaml) -> Result<Self, String> {
        let value = |key: &str| written.text(&account[key]);
        let secret = value(SECRET_KEY).ok_or_else(|| {
            format!("{source} has no secretKey with a string value; write `secretKey: \"VALUE\"`")
        })?;
        let access_key = value(ACCESS_KEY);
        // Without its name, the secret would pass for anybody's.
        if access_key.is_none() && !account[ACCESS_KEY].is_badvalue() {
            return Err(format!("{source} has an accessKey that is no string; write `accessKey: \"NAME\"`"));
        }
        for value in [&secret].into_iter().chain(&access_key) {
            written.lossy_line.map(|line| line.check(value)).transpose()?;
        }
        Ok(Self { secrets: vec![Secret::new(secret)], access_key, is_delimited: true, ..Self::default() })
    }

    /// Checks the secrets of a user who is about to be stored. A label would be a secret that anyone can guess.
    pub(crate) fn check_for_user(&self, source: &str) -> Result<(), String> {
        match self.label_line {
            Some(line) => Err(format!(
                "line {line} of {source} has a label, which would be part of a secret; write only the secret on its line"
            )),
            None => self.check_secrets(source),
        }
    }

    /// Checks that a user's secrets are long enough, and work in a token.
    pub(super) fn check_secrets(&self, source: &str) -> Result<(), String> {
        if self.secrets.iter().any(|secret| !fits_a_token(&String::from_utf8_lossy(secret.expose()))) {
            return Err(format!(
                "{source} has a secret with a control character, or a blank at its start or end, so it could not be a \
                 token; remove that, or choose another secret"
            ));
        }
        self.check(source, USER_SECRET_BYTES_MIN)
    }

    /// Checks that there is one secret, or two during a rotation, and that each is at least `bytes_min` long.
    pub(crate) fn check(&self, source: &str, bytes_min: usize) -> Result<(), String> {
        let count = self.secrets.len();
        if !(1..=2).contains(&count) {
            return Err(format!("{source} has {count} secrets; it needs one, or two on separate lines"));
        }
        if self.secrets.iter().any(|secret| secret.expose().len() < bytes_min) {
            return Err(format!(
                "{source} has a secret shorter than {bytes_min} bytes; generate one with `openssl rand -hex 32`"
            ));
        }
        Ok(())
    }
}

/// A line that has the form of a section header, a comment or `key=value`.
#[derive(PartialEq)]
pub(super) enum Label {
    /// A chosen password can look the same.
    Possible,
    Certain,
}

impl Label {
    pub(super) fn of(line: &str) -> Option<Self> {
        let line = text::ascii_punctuation(line);
        let is_words = |text: &str| {
            text.starts_with(char::is_alphabetic)
                && text.chars().all(|c| c.is_alphanumeric() || "_-. ".contains(c))
        };
        if line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).is_some_and(is_words) {
            return Some(Self::Certain);
        }
        let comment = ["//", ";", "--", "!"].into_iter().find_map(|start| line.strip_prefix(start));
        if comment.is_some_and(is_words) && line.len() < RANDOM_SECRET_BYTES_MIN {
            return Some(Self::Possible);
        }
        // Base64 ends with `=`.
        let (key, _) = line.trim_end_matches('=').split_once(['=', ':'])?;
        let key = key.trim_matches(['{', '"', '\'', ' ']);
        let letters = key.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
        let is_known = CREDENTIAL_KEYS.iter().any(|known| letters.ends_with(known));
        is_words(key).then_some(if is_known { Self::Certain } else { Self::Possible })
    }
}

/// What the YAML parser does not tell about how a file's values are written.
struct Written<'a> {
    /// For each integer, whether it is always in plain decimal. YAML versions disagree about other notations, such as 0123.
    is_plain: BTreeMap<i64, bool>,
    /// The first line with invalid bytes.
    lossy_line: Option<&'a Line>,
}

impl<'a> Written<'a> {
    fn of(lines: &[&'a Line]) -> Self {
        let mut is_plain = BTreeMap::new();
        for word in lines.iter().flat_map(|line| line.trimmed().split_whitespace()) {
            if let Ok(number) = word.parse::<i64>() {
                *is_plain.entry(number).or_insert(true) &= word == number.to_string();
            }
        }
        Self { is_plain, lossy_line: lines.iter().copied().find(|line| line.check(&line.text).is_err()) }
    }

    /// Returns a string, or an integer in plain decimal.
    fn text(&self, value: &Yaml) -> Option<String> {
        match value {
            Yaml::String(text) => Some(text.clone()),
            Yaml::Integer(number) if self.is_plain.get(number) == Some(&true) => Some(number.to_string()),
            _ => None,
        }
    }
}

fn fits_a_token(secret: &str) -> bool {
    text::trim(secret) == secret && !secret.contains(char::is_control)
}

fn filled_lines(source: &str, bytes: &[u8]) -> Result<Vec<Line>, String> {
    let mut lines = text::lines(source, bytes).map_err(with_advice)?;
    lines.retain(|line| !line.trimmed().is_empty());
    Ok(lines)
}

fn with_advice(not_text: String) -> String {
    not_text + ". Replace a binary secret with one from `openssl rand -hex 32`"
}

fn is_yaml_entry(line: &Line) -> bool {
    let key = line
        .text
        .split_once([':', '='])
        .map(|(key, _)| text::trim(key).trim_matches(['-', '{', '"', '\'', ' ']));
    matches!(key, Some(ACCESS_KEY | SECRET_KEY | ACCOUNTS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::text::tests::{is_not_text, refused_forms, saved_forms_with_comments};

    fn parse(bytes: &[u8]) -> Result<(Vec<String>, Vec<String>), String> {
        let file = SecretFile::parse("f", bytes)?;
        let secrets = file.secrets.iter().map(|secret| String::from_utf8_lossy(secret.expose()).into_owned());
        Ok((secrets.collect(), file.warnings))
    }

    #[test]
    fn file_encoding_does_not_affect_secrets() {
        let tools = "accessKey: ops\nsecretKey: 'sesame # 1' # rotated yearly\n";
        for (clean, secrets) in
            [("new-one\nold-one\n", &["new-one", "old-one"][..]), (tools, &["sesame # 1"])]
        {
            for (form, bytes) in saved_forms_with_comments(clean) {
                let (found, warnings) = parse(&bytes).unwrap();
                assert!(found == secrets && warnings.is_empty(), "{form}: {found:?} {warnings:?}");
            }
        }
    }

    /// If their invalid bytes were replaced, different binary secrets would be equal.
    #[test]
    fn secret_that_is_not_text_is_refused() {
        let mut forms = refused_forms("sesame-1\nsesame-2\n");
        forms.extend([
            ("binary", b"sesame\x80\x81\x82".into()),
            ("binary with NUL", b"sesame\0\x01".into()),
            ("binary that starts like a comment", b"#sesame\x80".into()),
            ("GBK in tools.yml", b"accessKey: ops\nsecretKey: sesame\xd7\xd7\n".into()),
            ("GBK name in tools.yml", b"accessKey: \xd7\xd7\nsecretKey: sesame\n".into()),
        ]);
        for (form, bytes) in forms {
            assert!(
                parse(&bytes).is_err_and(|error| is_not_text(&error) && !error.contains("sesame")),
                "{form}"
            );
        }
        assert_eq!(parse(b"accessKey: ops\nsecretKey: sesame # \xd7\xd7\n").unwrap().0, ["sesame"]);
    }

    #[test]
    fn tools_yml_yields_a_user_and_one_secret() {
        for text in ["accessKey: ops\nsecretKey: 12345678\n", r#"{"accessKey":"ops","secretKey":"12345678"}"#]
        {
            assert_eq!(parse(text.as_bytes()).unwrap().0, ["12345678"]);
            assert_eq!(SecretFile::parse("f", text.as_bytes()).unwrap().access_key.unwrap(), "ops");
        }
        for (text, message) in [
            ("accessKey: ops\nsecretKey: 01234567\n", "f has no secretKey with a string value"),
            ("accessKey=ops\nsecretKey=sesame\n", "f has no secretKey with a string value"),
            ("accessKey: ops\n\nsecretKey: @sesame\n", "f:3: invalid YAML"),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(error.starts_with(message) && !error.contains("sesame"), "{error}");
        }
    }

    #[test]
    fn yaml_gives_only_the_named_accounts_secret() {
        let secret = |text: &str, user| {
            let file = SecretFile::parse("f", text.as_bytes())?.of_user("f", user)?;
            Ok::<_, String>(file.secrets.iter().map(|secret| secret.expose().to_vec()).collect::<Vec<_>>())
        };
        let shop =
            "accounts:\n  - accessKey: shop\n    secretKey: sesame-1\n    topicPerms:\n      - a=DENY\n";
        let both = format!("{shop}  - secretKey: sesame-2\n    accessKey: ops\n");
        let flow = "accounts:\n- {accessKey: shop, secretKey: sesame-1}\n";
        for text in [shop, &both, flow, &both.replace("  ", "\u{a0}\u{a0}")] {
            assert_eq!(secret(text, Some("shop")).unwrap(), [b"sesame-1"]);
            assert!(secret(text, Some("other")).unwrap_err().contains("0 accounts with the accessKey other"));
            assert!(secret(text, None).unwrap_err().contains("--access-key"));
        }
        assert_eq!(secret(&both, Some("ops")).unwrap(), [b"sesame-2"]);
        for text in [
            "accessKey: shop\nsecretKey: sesame-1\n",
            "accessKey: true\nsecretKey: sesame-1\n",
            "accessKey: ops\nother:\n  secretKey: sesame-1\n",
            &both.replace("shop", "ops"),
        ] {
            assert!(secret(text, Some("ops")).is_err_and(|error| !error.contains("sesame")), "{text}");
        }
    }

    #[test]
    fn faulty_account_matters_only_when_it_is_chosen() {
        for (other, why) in [
            (&b"accessKey: shop, secretKey: 08154711"[..], "the account shop in f has no secretKey"),
            (b"accessKey: shop", "the account shop in f has no secretKey"),
            (b"accessKey: shop, secretKey: sesame\xd7\xd7", "f:3: this is not UTF-8"),
            (b"accessKey: true, secretKey: sesame-2", "if account 2 is meant"),
            // Without its zero, this secret would be the next account's.
            (b"accessKey: shop, secretKey: 08154711 }\n- {accessKey: b, secretKey: 8154711 ", "no secretKey"),
        ] {
            let bytes = [b"accounts:\n- {accessKey: ops, secretKey: sesame-1}\n- {", other, b"}\n"].concat();
            let of = |user| SecretFile::parse("f", &bytes).unwrap().of_user("f", Some(user));
            assert_eq!(of("ops").unwrap().secrets[0].expose(), b"sesame-1");
            assert!(of("shop").is_err_and(|error| error.contains(why) && !error.contains("sesame")), "{why}");
        }
    }

    #[test]
    fn ambiguous_line_warns_without_revealing_the_secret() {
        for (text, secret, line) in [
            ("\n#sesame\n", "#sesame", "f:2: "),
            ("#sesame\nother", "other", "f:1: "),
            ("sesame # old", "sesame # old", "f:1: "),
            ("\"sesame\"", "\"sesame\"", "f:1: "),
            ("peerSecret=sesame", "peerSecret=sesame", "f:1: "),
            ("// note\n; note\nsesame of all", "sesame of all", "f:3: "),
            ("secretKey=sesame", "secretKey=sesame", "f:1: "),
        ] {
            let (secrets, warnings) = parse(text.as_bytes()).unwrap();
            assert_eq!(secrets, [secret]);
            assert!(
                matches!(&warnings[..], [one] if one.starts_with(line) && !one.contains("sesame")),
                "{text}"
            );
        }
    }

    #[test]
    fn label_never_becomes_a_secret_silently() {
        let outcome = |first: &str| {
            let file = SecretFile::parse("f", format!("{first}\nsesame-1\n").as_bytes()).unwrap();
            (!file.warnings.is_empty(), file.check_for_user("f").is_err())
        };
        for label in ["username=ops", "ACCESS_KEY=ops", "AccessKey:ops", "user：ops", "[production]"] {
            assert_eq!(outcome(label), (true, true), "{label}");
        }
        for label in ["//production", ";production", "stage=production"] {
            assert_eq!(outcome(label), (true, false), "{label}");
        }
        for secret in ["c2VzYW1lc2VzYW1lIQ==", "//8AAQIDBAUGBwgJCgsMDQ", "0123456789abcdef"] {
            assert_eq!(outcome(secret), (false, false), "{secret}");
        }
    }
}
