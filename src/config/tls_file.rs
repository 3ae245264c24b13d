//! Java's `tls.config.file`. Its keys override all other sources, as in Java, but never to demand less: the default file is
//! read even if nothing names it.

use super::file::{PropertiesFile, Property, uses_default_file};
use super::value::parse_path;
use super::{Config, settings};
use crate::util::text;
use std::path::PathBuf;

const JAVA_TLS_FILE: &str = "/etc/rocketmq/tls.properties";
/// The keys that make a demand, each with its values from the weakest to the strictest.
const DEMANDS: [(&str, &[&str]); 6] = [
    ("tls.server.mode", &["disabled", "permissive", "enforcing"]),
    ("tls.enable", &["false", "true"]),
    ("tls.server.need.client.auth", &["none", "optional", "require"]),
    ("tls.server.authClient", &["false", "true"]),
    ("tls.client.authServer", &["false", "true"]),
    ("tls.test.mode.enable", &["true", "false"]),
];

impl PropertiesFile {
    /// Loads the file named by `tls.config.file`.
    ///
    /// # Errors
    /// See [`PropertiesFile::read`]. Also, a demand that both sides make has an invalid value.
    pub(crate) fn take_tls_file(&mut self) -> Result<(), String> {
        let named = self.properties.get("tls.config.file").map(|property| text::trim(&property.text));
        let named = named.filter(|path| !path.is_empty()).map(PathBuf::from);
        let default =
            || Some(PathBuf::from(JAVA_TLS_FILE)).filter(|path| uses_default_file(path, &mut self.warnings));
        let Some(path) = named.or_else(default) else { return Ok(()) };
        // The setting itself brings the warning, if there is one.
        let Self { properties, warnings, .. } = Self::read(&parse_path("tls.config.file", &path)?.0)?;
        self.warnings.extend(warnings);
        for (key, property) in properties {
            if !key.starts_with("tls.") {
                let source = property.source;
                self.warnings
                    .push(format!("{source}: this line is ignored; only tls.* keys are read from this file"));
                continue;
            }
            let chosen = match self.take(&key) {
                Some(other) => self.choose(&key, property, other)?,
                None => property,
            };
            self.properties.insert(key, chosen);
        }
        Ok(())
    }

    /// Returns the stricter of two demands, and the file's value of any other key.
    fn choose(&mut self, key: &str, of_file: Property, other: Property) -> Result<Property, String> {
        let Some((_, order)) = DEMANDS.iter().find(|(name, _)| *name == key) else { return Ok(of_file) };
        let mut both = [(canonical(key, &other)?, other), (canonical(key, &of_file)?, of_file)];
        both.sort_by_key(|(value, _)| order.iter().position(|known| known == value));
        let [(weak, weaker), (strict, stricter)] = both;
        if weak != strict {
            self.warnings.push(format!(
                "{key} is {strict} ({}) and {weak} ({}), so the stricter value {strict} counts; remove one of them",
                stricter.source, weaker.source
            ));
        }
        Ok(stricter)
    }
}

/// Returns a value as `-p` prints it.
fn canonical(key: &str, Property { text, source }: &Property) -> Result<String, String> {
    let mut config = Config::base_defaults();
    let setting =
        settings().find(|setting| setting.key == key).ok_or_else(|| format!("no setting is named {key}"))?;
    setting.set(&mut config, text).map_err(|why| format!("{source}: {why}"))?;
    Ok(setting.get(&config))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the value that counts, and the warnings.
    fn merge(key: &str, flag: &str, in_file: &str) -> Result<(String, String), String> {
        let path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&path, format!("{key}={in_file}\n")).unwrap();
        let mut file = PropertiesFile::default();
        file.put("tls.config.file", path.path().to_str().unwrap(), "-D".to_owned());
        file.put(key, flag, "-D".to_owned());
        file.take_tls_file()?;
        let config = Config::new(file)?;
        let (_, value) = config.shown().into_iter().find(|(shown, _)| *shown == key).unwrap();
        Ok((value, config.warnings.concat()))
    }

    #[test]
    fn stricter_demand_counts_from_either_side() {
        for (key, order) in DEMANDS {
            for pair in order.windows(2) {
                let [weak, strict] = [pair[0], pair[1]];
                for (flag, in_file) in [(strict, weak), (weak, strict), (&strict.to_uppercase(), weak)] {
                    let (value, warnings) = merge(key, flag, in_file).unwrap();
                    assert_eq!(value, strict, "{key}");
                    assert!(warnings.contains("(-D)") && warnings.contains(":1)"), "{warnings}");
                }
                assert_eq!(merge(key, strict, strict).unwrap(), (strict.to_owned(), String::new()));
            }
        }
    }

    #[test]
    fn misspelled_demand_is_refused_and_other_keys_follow_the_file() {
        assert!(merge("tls.server.mode", "enforce", "permissive").unwrap_err().starts_with("-D: "));
        assert!(merge("tls.server.mode", "enforcing", "off").is_err());
        assert_eq!(merge("tls.protocols", "TLSv1.3", "TLSv1.2").unwrap().0, "TLSv1.2");
    }
}
