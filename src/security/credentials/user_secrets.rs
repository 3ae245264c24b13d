//! Finds the secrets for a user in a file that a person has at hand. A line that is stored with more than the secret
//! locks the user out, so each common form is read or refused.

use super::secrets::{Label, SecretFile};
use crate::util::text;
use storage::user::Secret;

/// The length of a generated secret, and of a token's hash.
const HEX_DIGITS: usize = 64;

impl SecretFile {
    /// Returns the secrets that `user` is to get, one per line. A line may be that user's token.
    pub(crate) fn for_user(self, source: &str, user: &str) -> Result<String, String> {
        let mut file = self.of_user(source, Some(user))?;
        let mut lines = Vec::new();
        for secret in &file.secrets {
            let line = String::from_utf8_lossy(secret.expose());
            let of_token = line.strip_prefix(user).and_then(|rest| rest.strip_prefix(':'));
            let doubt = surplus(&line, user).filter(|_| !file.is_delimited && of_token.is_none());
            if let Some(what) = doubt {
                return Err(format!(
                    "{source} has {what}, so nothing was changed. Write only the secret or {user}:SECRET on a line. Use \
                     the second form if all of the line is the secret"
                ));
            }
            lines.push(of_token.filter(|_| !file.is_delimited).unwrap_or(&line).to_owned());
        }
        file.secrets = lines.iter().map(Secret::new).collect();
        file.check_secrets(source)?;
        // A node skips a comment beside another line, which would drop one of the two secrets.
        let text = lines.join("\n");
        if Self::parse_plain(source, &text)?.secrets != file.secrets {
            return Err(format!(
                "{source} has a secret that starts like a comment, beside another; choose other secrets"
            ));
        }
        Ok(text)
    }
}

/// Describes what a line has besides a secret.
fn surplus(line: &str, user: &str) -> Option<&'static str> {
    let is_generated =
        |text: &str| text.len() == HEX_DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    let is_separator = |character| text::is_blank(character) || ":=,;".contains(text::ascii_form(character));
    let letters = line.to_lowercase().replace(['_', '-'], "");
    Some(if line.rsplit_once(':').is_some_and(|(_, end)| is_generated(end)) {
        "the token of another user"
    } else if line.strip_prefix(user).is_some_and(|rest| rest.is_empty() || rest.starts_with(is_separator)) {
        "the user's name in place of a secret, or beside it"
    } else if line.split_once(' ').is_some_and(|(start, _)| is_generated(start)) {
        "the hash of a node's token"
    } else if Label::of(line) == Some(Label::Certain)
        || ["accesskey", "secretkey", "bearer "].iter().any(|label| letters.contains(label))
    {
        "a label, which would be part of a secret"
    } else if text::undecorated(line) != line && !line.starts_with('#') || line.starts_with("{\"") {
        "quotes or a comment around a secret"
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        SecretFile::parse_token("f", text.as_bytes())?.for_user("f", "shop")
    }

    #[test]
    fn each_form_is_read_rightly_or_refused() {
        for (text, secrets) in [
            ("shop:sesame-1\n", "sesame-1"),
            ("shop:sesame-1\nsesame-2\n", "sesame-1\nsesame-2"),
            ("shop:\"sesame\" # 1", "\"sesame\" # 1"),
            ("open sesame: 芝麻开门", "open sesame: 芝麻开门"),
            ("shopping-sesame", "shopping-sesame"),
            ("c2VzYW1lc2VzYW1lIQ==", "c2VzYW1lc2VzYW1lIQ=="),
            ("secretKey: 'sesame # 1'", "sesame # 1"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(secrets), "{text}");
        }
        let hex = "5e".repeat(32);
        for text in [
            &format!("other:{hex}"),
            &format!("{hex} first"),
            "shop: sesame-1",
            "shop：sesame-1",
            "shop sesame-1",
            "shop,sesame-1",
            "shop=sesame-1",
            "shop:short",
            "\"shop:sesame-1\"",
            "'sesame-1'",
            "sesame-1 # rotated",
            "secretKey=sesame-1",
            "export SECRET_KEY=sesame-1",
            "password: sesame-1",
            "Authorization: Bearer shop:sesame-1",
            r#"{"name":"shop","token":"sesame-1"}"#,
            r#"innerClientAuthenticationCredentials={"accessKey":"shop","secretKey":"sesame-1"}"#,
            "AccessKey ID,AccessKey Secret\nshop,sesame-1",
            "secretKey: ' sesame-1'",
            "secretKey: \"sesame-1\\nsesame-2\"",
        ] {
            assert!(read(text).is_err_and(|error| !error.contains("sesame")), "{text}");
        }
    }
}
