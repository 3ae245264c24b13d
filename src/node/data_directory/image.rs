//! Where a node in our container image keeps its data. A relative directory depends on the working directory, which
//! is `/` in the image and `/tmp` in its Compose file. Neither outlives the container unless the user mounts it.
//!
//! The entry point cannot decide this: a pod's `command` bypasses it, and it does not know the settings.

use crate::util::paths;
use std::cell::OnceCell;
use std::fs;
use std::path::{Path, PathBuf};
use storage::marker::MARKER_FILE;

/// A symlink to the volume, which only the image has. The image's default command gives it as `--data`, so a node can
/// tell that command from a user's flag.
pub(crate) const VOLUME_LINK: &str = "/usr/local/share/raft-namesrv-volume";
/// The working directory in the Compose file. A relative data directory may also be stored under `/`.
const COMPOSE_DIRECTORY: &str = "/tmp";
const DEFAULT: &str = "data";

/// Returns whether this process runs in the image.
pub(crate) fn is_present() -> bool {
    Path::new(VOLUME_LINK).is_symlink()
}

/// The directory to use for the configured one.
pub(crate) struct Placement {
    pub(crate) data: PathBuf,
    /// Set if existing data overrules the usual choice.
    pub(crate) warning: Option<String>,
    /// Why the node must not start there.
    pub(crate) refusal: Option<String>,
}

/// Returns `None` outside the image.
pub(crate) fn place_data(configured: &Path, is_default_command: bool) -> Option<Placement> {
    let (volume, working) = (fs::read_link(VOLUME_LINK).ok()?, std::env::current_dir().ok()?);
    let mounts = mount_points(&String::from_utf8_lossy(&fs::read("/proc/self/mounts").unwrap_or_default()));
    Some(place(&working, &volume, &mounts, configured, is_default_command))
}

fn place(
    working: &Path,
    volume: &Path,
    mounts: &[PathBuf],
    configured: &Path,
    is_default_command: bool,
) -> Placement {
    let unreachable = OnceCell::new();
    let has_node = |path: &Path| {
        paths::exists(&path.join(MARKER_FILE)).unwrap_or_else(|error| {
            // The volume is closed to every user but the image's, and another one keeps its data elsewhere.
            if path != volume {
                unreachable.get_or_init(|| (path.to_owned(), error));
            }
            false
        })
    };
    let resolved = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let container = Container {
        working,
        volume,
        has_node: &has_node,
        is_mounted: &|path| mounts.iter().any(|mount| resolved(path).starts_with(mount)),
    };
    let (usual, chosen) = container.choose(configured, is_default_command);
    let warning = (resolved(&usual) != resolved(&chosen)).then(|| {
        let (usual, chosen) = (usual.display(), chosen.display());
        format!(
            "the data directory is {chosen} instead of {usual}, because it already holds a node. To change that, stop \
             the node and move its files; to keep it, set RAFT_NAMESRV_DATA or dataDirectory to {chosen}"
        )
    });
    let is_new = !has_node(&chosen);
    let other = unreachable.get().filter(|(path, _)| is_new && resolved(path) != resolved(&chosen));
    let refusal = other.map(|(path, error)| super::may_hold_a_node(path, error));
    Placement { data: chosen, warning, refusal }
}

struct Container<'a> {
    working: &'a Path,
    volume: &'a Path,
    has_node: &'a dyn Fn(&Path) -> bool,
    is_mounted: &'a dyn Fn(&Path) -> bool,
}

impl Container<'_> {
    /// Returns the usual directory, and the one to use. They differ only so that a node finds its data again.
    fn choose(&self, configured: &Path, is_default_command: bool) -> (PathBuf, PathBuf) {
        let is_link = configured == Path::new(VOLUME_LINK);
        let is_default = is_link || configured.strip_prefix(".").unwrap_or(configured) == Path::new(DEFAULT);
        let found = if is_link { None } else { self.find(configured) };
        let usual = found.unwrap_or_else(|| if is_default { self.volume } else { configured }.to_owned());
        // Images up to 0.1.3 stored the data in the volume whatever the settings said.
        let mut places: Vec<PathBuf> =
            is_default_command.then(|| self.volume.to_owned()).into_iter().collect();
        places.push(usual.clone());
        if is_default {
            places.push(self.volume.to_owned());
            places.extend(["/", COMPOSE_DIRECTORY].map(|working| Path::new(working).join(DEFAULT)));
        }
        let found = places.into_iter().find(|place| (self.has_node)(place));
        (usual.clone(), found.unwrap_or(usual))
    }

    /// Resolves a relative path. Existing data comes first, and then a place that the user has mounted.
    fn find(&self, configured: &Path) -> Option<PathBuf> {
        let mut places = vec![self.working.join(configured)];
        if self.working == Path::new(COMPOSE_DIRECTORY) {
            places.push(Path::new("/").join(configured));
        }
        let found = places.iter().find(|place| (self.has_node)(place));
        // A mount of `/data` is there for the node, while one of `/tmp` may not be.
        found.or_else(|| places.iter().rfind(|place| (self.is_mounted)(place))).cloned()
    }
}

/// Leaves out the container's own layer, and the scratch space that a read-only container gets.
fn mount_points(table: &str) -> Vec<PathBuf> {
    let point = |line: &str| {
        let mut fields = line.split(' ').skip(1);
        let (point, kind) = (fields.next()?, fields.next()?);
        let is_scratch = point == "/" || (point, kind) == (COMPOSE_DIRECTORY, "tmpfs");
        (!is_scratch).then(|| point.replace("\\040", " ").into())
    };
    table.lines().filter_map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn place_that_cannot_be_reached_stops_only_a_new_node() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volume");
        // Unlike a permission, a loop also stops root.
        std::os::unix::fs::symlink("state", dir.path().join("state")).unwrap();
        let refusal = |configured: &Path| place(dir.path(), &volume, &[], configured, true).refusal;
        assert!(refusal(Path::new("state")).unwrap().contains("state may hold this node's data"));
        assert_eq!(refusal(&dir.path().join("named")), None);
        fs::create_dir(&volume).unwrap();
        fs::write(volume.join(MARKER_FILE), "").unwrap();
        assert_eq!(refusal(Path::new("state")), None);
    }

    /// Each case has the configured and the working directory, the mounts, the places with a node, and the choice.
    fn assert_choices(is_default_command: bool, cases: &[(&str, &str, &str, &str, &str)]) {
        for (configured, working, mounted, nodes, expected) in cases {
            let container = Container {
                working: Path::new(working),
                volume: Path::new("/volume"),
                has_node: &|path| nodes.split_whitespace().any(|node| path == Path::new(node)),
                is_mounted: &|path| mounted.split_whitespace().any(|mount| path.starts_with(mount)),
            };
            let (_, chosen) = container.choose(Path::new(configured), is_default_command);
            assert_eq!(chosen, Path::new(expected), "{configured} in {working}, with {mounted} and {nodes}");
        }
    }

    #[test]
    fn data_is_found_again_and_the_default_is_never_in_the_layer() {
        let cases = [
            ("data", "/", "", "", "/volume"),
            ("data", "/tmp", "", "", "/volume"),
            ("./data", "/srv", "", "", "/volume"),
            ("data", "/", "/data", "", "/data"),
            ("data", "/", "/data", "/data /volume", "/data"),
            ("data", "/srv", "/srv /data", "/srv/data /data", "/srv/data"),
            ("data", "/tmp", "/data /tmp", "", "/data"),
            ("data", "/tmp", "/data /tmp", "/data", "/data"),
            ("data", "/tmp", "/data /tmp", "/data /tmp/data", "/tmp/data"),
            ("data", "/tmp", "/tmp/data", "", "/tmp/data"),
            ("store/1", "/tmp", "/store", "/store/1", "/store/1"),
            ("store", "/tmp", "", "/volume", "store"),
            ("/other", "/tmp", "/data", "/data /volume", "/other"),
        ];
        assert_choices(false, &cases);
    }

    #[test]
    fn empty_mount_does_not_displace_a_node_in_a_default_place() {
        let cases = [
            ("data", "/", "/data", "/volume", "/volume"),
            ("data", "/tmp", "/tmp", "/volume", "/volume"),
            ("data", "/srv", "/srv", "/volume", "/volume"),
            ("data", "/srv", "/srv /data", "/data", "/data"),
            ("data", "/", "/data /tmp/data", "/tmp/data", "/tmp/data"),
            ("data", "/opt/raft-namesrv", "/data", "/data", "/data"),
        ];
        assert_choices(false, &cases);
    }

    #[test]
    fn default_command_uses_the_named_directory_unless_the_volume_holds_a_node() {
        let cases = [
            ("/own", "/", "/own", "", "/own"),
            ("data", "/", "/data", "", "/data"),
            ("/own", "/", "/own", "/data", "/own"),
            ("/own", "/", "/own", "/volume", "/volume"),
            ("/own", "/", "/own", "/own /volume", "/volume"),
            (VOLUME_LINK, "/", "/data", "", "/volume"),
            (VOLUME_LINK, "/", "/data", "/data", "/data"),
            (VOLUME_LINK, "/", "/data", "/data /volume", "/volume"),
        ];
        assert_choices(true, &cases);
    }

    #[test]
    fn layer_and_scratch_space_are_no_mounts() {
        let table = "overlay / overlay rw 0 0\ntmpfs /tmp tmpfs rw 0 0\n/dev/sda1 /my\\040data ext4 rw 0 0\n";
        assert_eq!(mount_points(table), [Path::new("/my data")]);
    }
}
