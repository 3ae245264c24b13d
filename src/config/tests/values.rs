//! Tests for tolerated variations in file encoding and value syntax.

use super::{config, shown};
use crate::config::{Config, PropertiesFile, parse_replicated};
use crate::util::text::{self, tests::saved_forms_with_comments};

/// Returns all settings as `key=value`, and the warnings.
fn outcome(config: &Config) -> (Vec<String>, &[String]) {
    let replicated = config.replicated.iter().map(|(key, value)| format!("{key}={value}"));
    (shown(config).into_iter().chain(replicated).collect(), &config.warnings)
}

#[test]
fn file_encoding_does_not_affect_settings() {
    let clean = "aclMode=enforce\nwriteNetworks=10.0.0.0/8\norderMessageEnable=true\ndataDirectory=/d/x\n";
    let expected = config(clean).unwrap();
    for (form, bytes) in saved_forms_with_comments(clean) {
        let file = PropertiesFile::parse(&text::lines("ns.conf", &bytes).unwrap()).unwrap();
        assert_eq!(outcome(&Config::new(file).unwrap()), outcome(&expected), "{form}");
    }
}

#[test]
fn case_and_full_width_punctuation_do_not_matter() {
    for (typed, clean) in [
        ("massEvictionGuard=FALSE", "massEvictionGuard=false"),
        ("orderMessageEnable=True", "orderMessageEnable=true"),
        ("readMode=Linearizable", "readMode=linearizable"),
        ("adoptFrom=a:1；b：2", "adoptFrom=a:1;b:2"),
        ("writeNetworks=10.0.0.1，10.0.0.2", "writeNetworks=10.0.0.1,10.0.0.2"),
        ("nodeId＝2\nmembers=1=a:1，2＝b:1", "nodeId=2\nmembers=1=a:1,2=b:1"),
    ] {
        let [typed, clean] = [typed, clean].map(|text| config(text).unwrap());
        assert_eq!(outcome(&typed), outcome(&clean));
    }
}

#[test]
fn ambiguous_value_warns_with_its_line_and_effect() {
    for (line, effect, warning) in [
        ("enableAllTopicList=true # note", "enableAllTopicList=true", "is read as enableAllTopicList=true"),
        ("orderMessageEnable=\"true\"", "orderMessageEnable=true", "is read as"),
        ("supportActingMaster=yes", "supportActingMaster=true", "is read as"),
        ("enableTopicList=1", "enableTopicList=true", "is read as"),
        ("aclOpenReads=on", "aclOpenReads=true", "is read as"),
        ("aclMode='enforce' // note", "aclMode=enforce", "is read as"),
        ("listenPort=1234 # note", "listenPort=1234", "is read as"),
        ("adoptFrom=a:1;#b:2", "adoptFrom=a:1", "is read as"),
        ("enableTopicList=ture", "enableTopicList=false", "so a new cluster would use enableTopicList=false"),
        ("waitSecondsForService=10s", "waitSecondsForService=45", "would use waitSecondsForService=45"),
        ("dataDirectory=/d # note", "dataDirectory=/d # note", "includes quotes or an inline comment"),
        ("dataDirectory=C:\\temp", "dataDirectory=C:\temp", "includes an invisible character"),
        ("tls.protocols= # default", "tls.protocols=", "includes quotes or an inline comment"),
        ("productEnvName=\"a\"", "productEnvName=\"a\"", "includes quotes"),
        ("tls.server.keyPassword=\"sesame\"", "tls.server.keyPassword=(hidden)", "includes quotes"),
    ] {
        let config = config(&format!("\n{line}")).unwrap();
        let (settings, warnings) = outcome(&config);
        assert!(settings.iter().any(|setting| setting == effect), "{line}: {settings:?}");
        assert!(warnings[0].starts_with("ns.conf:2: ") && warnings[0].contains(warning), "{warnings:?}");
        assert!(!warnings.concat().contains("sesame"));
    }
}

#[test]
fn commented_out_network_list_does_not_allow_everyone() {
    for line in ["writeNetworks=# 10.0.0.0/8", "writeNetworks=\"\""] {
        let error = config(line).unwrap_err();
        assert!(error.starts_with("ns.conf:1: writeNetworks has only a comment or quotes"), "{error}");
    }
}

#[test]
fn replicated_number_must_fit_its_type() {
    assert_eq!(parse_replicated("waitSecondsForService", "+07 "), Ok(("7".to_owned(), None)));
    assert!(parse_replicated("waitSecondsForService", "99999999999").is_err());
    assert!(parse_replicated("scanNotActiveBrokerInterval", "99999999999").is_ok());
}
