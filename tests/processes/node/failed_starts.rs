//! A start that fails names the cause, and a cure that works.

use crate::process::{Node, failure_of, unprivileged_serve};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;

#[test]
fn wrong_paths_are_explained() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    symlink(at("unmounted/disk"), at("link")).unwrap();
    fs::write(at("file"), "").unwrap();
    fs::create_dir(at("folder")).unwrap();
    let link = format!("is a link to {}, which does not exist", at("unmounted/disk"));
    for (data, flag, why) in [
        ("link", "-Da=b".to_owned(), &*link),
        ("link/", "-Da=b".to_owned(), &link),
        ("link/below", "-Da=b".to_owned(), &link),
        ("file", "-Da=b".to_owned(), "file is a file"),
        ("file/below", "-Da=b".to_owned(), "file is a file"),
        ("data", format!("--config={}", at("link/settings")), &link),
        ("data", format!("-DpeerSecretFile={}", at("link")), &link),
        ("data", format!("-DhttpTokenFile={}", at("folder")), "Docker creates a directory"),
    ] {
        let (code, text) = failure_of(&["serve", "--listen", "127.0.0.1:0", "--data", &at(data), &flag]);
        assert!(code == 1 && text.contains(why) && !text.contains("chown"), "{data} {flag}: {code} {text}");
    }
}

#[test]
#[ignore = "needs root, for files of another user"]
fn advice_for_another_users_secret_leads_to_a_start() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, secret) = (dir.path().join("etc"), dir.path().join("etc/secret"));
    fs::create_dir(&folder).unwrap();
    fs::write(&secret, "sesame-of-all-peers").unwrap();
    let serve = || {
        let mut serve = unprivileged_serve(dir.path(), &[]);
        serve.arg(format!("-DpeerSecretFile={}", secret.display()));
        serve
    };
    for (path, mode, cure) in
        [(&folder, 0o700, "may not enter"), (&secret, 0o644, "chown 65534"), (&secret, 0o600, "chown 65534")]
    {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        let text = String::from_utf8(serve().output().unwrap().stderr).unwrap();
        assert!(text.contains(cure), "{mode:o}: {text}");
        fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
    }
    chown(&secret, Some(65_534), None).unwrap();
    Node::spawn(serve());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn thread_limit_is_no_panic() {
    let dir = tempfile::tempdir().unwrap();
    for limit in 1..=6 {
        let mut serve = unprivileged_serve(dir.path(), &["prlimit", &format!("--nproc={limit}")]);
        // The limit counts all threads of a user, and other tests start and stop theirs.
        if rustix::process::geteuid().is_root() {
            serve.uid(65_533);
        }
        let output = serve.output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && text.contains("ulimit -u"), "{limit}: {output:?}");
    }
}
