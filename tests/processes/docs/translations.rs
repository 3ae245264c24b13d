//! Translated pages have the commands of their originals, which the other tests run.

use super::read;
use crate::examples::parse;

fn commands(text: &str) -> Vec<String> {
    parse(text).into_iter().map(|example| example.command).collect()
}

#[test]
fn chinese_pages_have_the_english_commands() {
    for page in ["README", "docs/runbooks/move-from-java"] {
        let (english, chinese) = (read(&format!("{page}.md")), read(&format!("{page}.zh-CN.md")));
        assert!(chinese.contains("model-translated"), "{page}");
        assert!(!commands(&english).is_empty(), "{page}");
        assert_eq!(commands(&chinese), commands(&english), "{page}");
    }
}
