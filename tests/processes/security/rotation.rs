//! Changes to a part of a user, and the credentials that outlive a user.

use super::lockouts::until_says;
use super::operators::{UNTRUSTING, first_token, quietly, status_with};
use super::{Files, words};
use crate::operator::until_prints;
use crate::process::{STABLE, cluster_with, failure_of, json_of, stdout_of, until};

#[test]
fn operator_rotates_its_own_secret_and_changes_its_role() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node(UNTRUSTING);
    let by_first = format!("--http {} {}", node.http(), first_token(files, &node));
    let old = quietly(&format!("users put ops --role operator {by_first}"));
    let by_old = format!("--http {} --token-file {}", node.http(), files.write("old", &old));
    let refusal = |line: &str| failure_of(&words(&format!("users {line} {by_first}"))).1;
    assert!(refusal("rotate ops --finish").contains("only one secret"));
    assert!(refusal("rotate opz").contains("there is no user opz"));
    assert!(refusal("put opz --role admin --keep-secrets").contains("there is no user opz"));
    assert!(!quietly(&format!("users rotate ops --dry-run {by_old}")).contains("ops:"));

    let new = quietly(&format!("users rotate ops {by_old}"));
    let statuses = || [&old, &new].map(|token| status_with(&node, "GET /api/v1/log", token));
    assert_eq!(statuses(), [200, 200]);
    assert!(refusal("rotate ops").contains("two secrets already"));
    quietly(&format!("users put ops --role admin --keep-secrets {by_old}"));
    assert_eq!(statuses(), [403, 403]);
    quietly(&format!("users put ops --role operator --keep-secrets {by_first}"));
    quietly(&format!("users rotate ops --finish {by_old}"));
    assert_eq!(statuses(), [401, 200]);

    // The way back from a rotation whose token was lost.
    let lost = quietly(&format!("users rotate ops {by_first}"));
    quietly(&format!("users put ops --role operator --secret-from {} {by_first}", files.write("new", &new)));
    assert_eq!([&lost, &new].map(|token| status_with(&node, "GET /api/v1/log", token)), [401, 200]);
}

#[test]
fn rotation_is_refused_while_the_former_release_may_return() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DclusterVersionMax=10");
    files.add_user(&node, "broker");
    for change in
        ["rotate broker", "rotate broker --finish --force", "put broker --role admin --keep-secrets"]
    {
        until_says(1, &format!("users {change} --http {}", node.http()), "needs cluster version 11");
    }
    let users = json_of(&["users", "list", "--json", "--http", &node.http()]);
    assert_eq!(
        (&users["users"][0]["role"], &users["users"][0]["secretCount"]),
        (&"broker".into(), &1.into())
    );
}

#[test]
fn tokens_of_all_nodes_are_listed_and_a_deletion_mentions_a_namesake() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster_with(dir.path(), STABLE);
    let at = format!("--http {}", nodes[0].http());
    let file = nodes[1].data().join("http-tokens").display().to_string();
    let token = stdout_of(&["token", "Operator", "--add-to", &file]);
    files.add_user(&nodes[0], "operator");
    files.add_user(&nodes[0], "client");

    let listed = until_prints(
        0,
        &format!("users list {at}"),
        &format!("node 2 has its own tokens in {file}: Operator"),
    );
    assert!(listed.contains("node 3 admits every program") && !listed.contains(token.trim()), "{listed}");
    until_says(0, &format!("users delete operator {at}"), "node 2 has its own token named Operator");
    until_says(1, &format!("users delete operator {at}"), "delete its line");

    std::fs::write(&file, "").unwrap();
    until("the token is revoked", || status_with(&nodes[1], "GET /api/v1/log", &token) == 401);
    std::fs::write(&file, "no hash\n").unwrap();
    until_says(0, &format!("users list {at}"), "the tokens of node 2 are unknown");
    drop(nodes.pop());
    until_says(0, &format!("users list {at}"), "the tokens of node 3 are unknown");
}
