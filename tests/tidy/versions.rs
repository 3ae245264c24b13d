//! Everything that names the release names the same one. Otherwise an upgrade may replace nothing.

use crate::root;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// The rest of each line that starts with `prefix`.
fn values(path: &str, prefix: &str) -> Vec<String> {
    let value = |line: &str| Some(line.trim().strip_prefix(prefix)?.trim_matches('"').to_owned());
    read(path).lines().filter_map(value).collect()
}

#[test]
fn chart_images_and_changelog_have_the_version_of_the_crate() {
    for (path, prefix) in [
        ("deploy/kubernetes/chart/Chart.yaml", "version: "),
        ("deploy/kubernetes/chart/Chart.yaml", "appVersion: "),
        ("deploy/kubernetes/raft-namesrv.yaml", "image: raft-namesrv:"),
        ("deploy/kubernetes/backup.yaml", "image: raft-namesrv:"),
        ("deploy/kubernetes/README.md", "$ docker push registry.example/raft-namesrv:"),
    ] {
        assert_eq!(values(path, prefix), [VERSION], "{path}");
    }
    assert_eq!(values("CHANGELOG.md", "## ")[0], VERSION);
}

/// The tarball and the Debian package take theirs from the root crate.
#[test]
fn all_crates_share_one_version() {
    for manifest in ["Cargo.toml", "raft/Cargo.toml", "storage/Cargo.toml"] {
        assert_eq!(values(manifest, "version.workspace = "), ["true"], "{manifest}");
    }
    assert_eq!(values("Cargo.toml", "version = "), [VERSION]);
}

/// The image's build context has no `rust-toolchain.toml`.
#[test]
fn image_is_built_with_the_pinned_toolchain() {
    let channel = values("rust-toolchain.toml", "channel = ").concat();
    assert!(read("Dockerfile").contains(&format!("FROM rust:{channel}-")), "{channel}");
}
