//! `dev`, the first command in the README.

use crate::process::{
    PATIENCE, command_for, failure_of, follow, program, run, send_sigterm, stdout_of, until,
};
use crate::tools::chaos::assert_no_violation;
use crate::transcript::reserve_base_port;
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// A cluster started by `dev`, stopped on drop.
struct Dev {
    child: Child,
    port: u16,
    data: PathBuf,
    /// The command's startup output.
    printed: Vec<String>,
}

impl Dev {
    /// Returns `None` if `dev` fails to start, for example because a port is in use.
    fn try_start(data: &Path, attempt: u32) -> Option<Self> {
        let port = port(attempt);
        let mut dev = Self { child: spawn(data, port), port, data: data.to_owned(), printed: Vec::new() };
        let lines = follow(dev.child.stdout.take().unwrap());
        while !dev.printed.last().is_some_and(|line| line.ends_with("Ctrl-C stops all nodes.")) {
            dev.printed.push(lines.recv_timeout(PATIENCE).ok()?);
        }
        Some(dev)
    }

    /// The rows of the printed table: node, pid, address, HTTP address.
    fn nodes(&self) -> Vec<[String; 4]> {
        let words = |line: &String| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let rows =
            self.printed.iter().map(words).skip_while(|row| *row != ["NODE", "PID", "ADDRESS", "HTTP"]);
        let rows = rows.skip(1).map_while(|row| row.try_into().ok());
        rows.collect()
    }

    /// Finds a suggested command in the output by its name.
    fn command(&self, name: &str) -> &str {
        let line = self.printed.iter().find(|line| {
            line.starts_with("  ") && !line.starts_with("  #") && line.contains(&format!(" {name} "))
        });
        line.unwrap_or_else(|| panic!("no {name} in {:#?}", self.printed))
    }

    fn terminate(&mut self) -> Option<i32> {
        send_sigterm(&self.child);
        self.child.wait().unwrap().code()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // The test may already have stopped the process.
        if matches!(self.child.try_wait(), Ok(None)) {
            self.terminate();
        }
    }
}

/// Picks a different port for each attempt, above the ports that other tests use and below the ephemeral
/// range.
fn port(attempt: u32) -> u16 {
    u16::try_from(31_100 + (std::process::id() * 3 + attempt * 307) % 1_400).unwrap()
}

fn spawn(data: &Path, port: u16) -> Child {
    let mut command = program();
    command.args(["dev", "--port", &port.to_string(), "--data"]).arg(data);
    command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
}

/// The pid and the command line of each process, in one string. Linux may lack `ps`.
fn processes() -> Vec<String> {
    if !cfg!(target_os = "linux") {
        let listed = command_for("ps").args(["-Aww", "-o", "pid=", "-o", "args="]).output().unwrap();
        assert!(listed.status.success(), "{listed:?}");
        return String::from_utf8_lossy(&listed.stdout).lines().map(|line| line.trim().to_owned()).collect();
    }
    let describe = |process: std::fs::DirEntry| {
        let line = std::fs::read(process.path().join("cmdline")).ok()?;
        Some(format!("{} {}", process.file_name().display(), String::from_utf8_lossy(&line)))
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter_map(describe).collect()
}

/// Counts the processes whose command line contains this path.
pub(crate) fn processes_with(data: &Path) -> usize {
    processes().iter().filter(|line| line.contains(data.to_str().unwrap())).count()
}

#[test]
fn suggested_commands_work_and_no_process_is_left_behind() {
    let dir = tempfile::tempdir().unwrap();
    let dev = (0..5).find_map(|attempt| Dev::try_start(&dir.path().join(attempt.to_string()), attempt));
    let mut dev = dev.expect("no free ports");
    let nodes = dev.nodes();
    assert_eq!(nodes.len(), 3, "{:#?}", dev.printed);
    assert!(dev.printed.contains(&format!("Web page: http://{}/", nodes[0][3])));
    for ((id, port), [node, pid, address, http]) in (1..).zip(dev.port..).zip(&nodes) {
        assert_eq!((node, address), (&id.to_string(), &format!("127.0.0.1:{port}")));
        assert_eq!(http, &format!("127.0.0.1:{}", port + 200));
        let line = processes().into_iter().find(|line| line.starts_with(&format!("{pid} "))).unwrap();
        assert!(line.contains("serve") && line.contains(address), "{line}");
    }

    // The commands must work in a shell whose PATH does not include the program.
    let shell = |command: &str| command_for("sh").args(["-c", command]).output().unwrap();
    let mut status = None;
    until("all nodes are ready and have a leader", || {
        let output = shell(dev.command("status"));
        let text = String::from_utf8(output.stdout).unwrap();
        let all = output.status.success() && text.matches("  yes").count() == 3;
        status = Some(text);
        all
    });
    assert!(status.unwrap().contains("leader"));
    let play = shell(&format!("{} --seconds 1", dev.command("play")));
    assert!(play.status.success(), "{play:?}");
    // The simulated brokers have unregistered, so the command reports that the topic is gone.
    until("no node has the topic", || {
        let stderr = String::from_utf8(shell(dev.command("route")).stderr).unwrap();
        stderr.lines().any(|line| line.contains("code 17") && line.matches("127.0.0.1:").count() == 3)
    });

    let [[_, _, first, _], _, [_, pid, last, _]] = &nodes[..] else { panic!("{nodes:?}") };
    let status = stdout_of(&["status", "--wait", "60s", "-n", first]);
    assert_eq!(status.matches("  yes").count(), 3, "one address shows all members: {status}");
    until("the write succeeds", || run(&["kv", "put", "NS", "key", "value", "-n", first]).status.success());
    until("another node serves the entry", || {
        let output = program().args(["kv", "get", "NS", "key", "-n", last]).output().unwrap();
        output.stdout == b"value\n"
    });

    assert_eq!(processes_with(dir.path()), 4);
    let pid = rustix::process::Pid::from_raw(pid.parse().unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    until("status fails and shows the killed member", || {
        let output = run(&["status", "--json", "-n", first]);
        let status: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let ids: Vec<_> = (0..3).map(|at| status["nodes"][at]["id"].as_u64()).collect();
        assert_eq!(ids, [1, 2, 3].map(Some), "{status}");
        output.status.code() == Some(5)
            && status["nodes"][1]["status"]["ready"] == true
            && status["nodes"][2]["error"].is_string()
    });
    until("dev has noticed the exit", || !dev.data.join("node-3.pid").exists());
    kill_process(Pid::from_child(&dev.child), Signal::USR1).unwrap();
    until("the node is back", || run(&["kv", "get", "NS", "key", "-n", last]).status.success());

    let out = dir.path().join("chaos");
    let chaos =
        format!("{} --yes --seconds 2 --faults kill-leader --out {}", dev.command("chaos"), out.display());
    assert_no_violation(&shell(&chaos));
    assert_eq!(dev.terminate(), Some(0));
    assert_eq!(processes_with(dir.path()), 0);
    assert!(!dev.data.join("dev.pid").exists() && !dev.data.join("node-1.pid").exists());
}

#[test]
fn sigterm_during_startup_leaves_no_process_behind() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _lock) = reserve_base_port();
    let mut child = spawn(dir.path(), port);
    until("a node is starting", || dir.path().join("node-1").exists());
    send_sigterm(&child);
    let status = child.wait().unwrap();
    assert_eq!(status.code(), Some(0), "{status}");
    assert_eq!(processes_with(dir.path()), 0);
}

#[test]
fn node_that_fails_to_start_is_named_and_the_others_stop() {
    let dir = tempfile::tempdir().unwrap();
    let free = (9..14).find_map(|attempt| std::net::TcpListener::bind(("127.0.0.1", port(attempt))).ok());
    let held = free.expect("no free port");
    let taken = held.local_addr().unwrap();
    let data = dir.path().to_str().unwrap();
    let (code, stderr) = failure_of(&["dev", "--port", &taken.port().to_string(), "--data", data]);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains(&format!("on {taken}:")) && stderr.contains("node 1 did not start"), "{stderr}");
    assert_eq!(processes_with(dir.path()), 0);
}

#[test]
fn restart_command_works_in_any_directory() {
    let dir = tempfile::tempdir().unwrap();
    let start = |attempt| {
        let mut dev = program();
        dev.args(["dev", "--nodes", "1", "--port", &port(attempt).to_string(), "--data", "my data"]);
        let mut dev =
            dev.current_dir(dir.path()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let lines = follow(dev.stdout.take().unwrap());
        let Some(row) = lines.iter().nth(1) else { return dev.wait().ok().and(None) };
        Some((dev, row.split_whitespace().nth(1).unwrap().parse().unwrap(), lines))
    };
    let (dev, pid, lines) = (40..45).find_map(start).expect("no free port");
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    // `dev` exits when its only node does, and prints the command on its last line.
    let stderr = String::from_utf8(dev.wait_with_output().unwrap().stderr).unwrap();
    assert!(!stderr.contains("open-file limit"), "{stderr}");
    let command = lines.iter().last().unwrap();
    let shown = command_for("sh").args(["-c", &format!("{command} -p")]).output().unwrap().stdout;
    let data = dir.path().canonicalize().unwrap().join("my data/node-1");
    assert!(String::from_utf8(shown).unwrap().contains(&format!("dataDirectory={}\n", data.display())));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prctl")]
fn nodes_of_dev_and_chaos_end_with_their_killed_parent() {
    let dir = tempfile::tempdir().unwrap();
    let dev = (20..25).find_map(|attempt| Dev::try_start(&dir.path().join(attempt.to_string()), attempt));
    let mut dev = dev.expect("no free ports");
    kill_process(Pid::from_raw(dev.nodes()[0][1].parse().unwrap()).unwrap(), Signal::STOP).unwrap();
    dev.child.kill().unwrap();
    until("the nodes have ended, the paused one too", || processes_with(dir.path()) == 0);
    assert!(dev.data.join("node-1").exists());

    let out = dir.path().join("chaos");
    let mut chaos = program();
    let mut chaos =
        chaos.args(["chaos", "--faults", "none", "--out"]).arg(&out).stdout(Stdio::null()).spawn().unwrap();
    until("the nodes run", || processes_with(&out.join("data")) == 3);
    chaos.kill().unwrap();
    chaos.wait().unwrap();
    until("the nodes have ended", || processes_with(dir.path()) == 0);
}

#[test]
fn data_of_another_size_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("node-3")).unwrap();
    let (port, _lock) = reserve_base_port();
    let mut dev = program();
    dev.args(["dev", "--nodes", "1", "--json", "--port", &port.to_string(), "--data"]).arg(dir.path());
    let stderr = String::from_utf8(dev.stdin(Stdio::null()).output().unwrap().stderr).unwrap();
    assert!(stderr.contains("has the data of 3 nodes") && stderr.contains("Pass --nodes 3"), "{stderr}");
}

#[test]
fn run_with_too_many_nodes_does_not_change_the_advice() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _lock) = reserve_base_port();
    let dev = |nodes: &str| {
        let mut dev = program();
        dev.args(["dev", "--nodes", nodes, "--json", "--port", &port.to_string(), "--data"]);
        dev.arg(dir.path()).stdin(Stdio::null());
        dev
    };
    assert!(dev("1").output().unwrap().status.success());
    let mut mistaken = dev("2").stderr(Stdio::null()).spawn().unwrap();
    until("the second node has a directory", || dir.path().join("node-2").exists());
    mistaken.kill().unwrap();
    mistaken.wait().unwrap();
    until("the nodes have ended", || processes_with(dir.path()) == 0);

    let output = dev("1").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(!String::from_utf8_lossy(&output.stderr).contains("Pass --nodes"), "{output:?}");
}
