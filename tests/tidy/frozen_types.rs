//! A program that lists all fields or variants of a type stops compiling when one is added, even a hidden one.
//! So the released exhaustive types keep the shapes in `frozen_types.txt`, and new types are not exhaustive.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::attributes::Exposure;
use crate::modules::{ModuleGraph, Target};

const CRATES: [(&str, &str); 3] = [("raft_namesrv", "src"), ("raft", "raft/src"), ("storage", "storage/src")];

/// An exhaustive list of fields or variants, under one of its public paths.
struct Export {
    /// Where it is defined, which is the same for all its paths.
    definition: String,
    list: String,
    exposure: Exposure,
}

/// Returns what other crates can name, by path.
fn exports(name: &str, graph: &ModuleGraph) -> BTreeMap<String, Export> {
    let mut found = BTreeMap::new();
    visit(graph, Target::Module(0), name, Exposure::Shown, &[], &mut found);
    found
}

/// `above` has the modules on the way here, since re-exports can form a loop.
fn visit(
    graph: &ModuleGraph,
    target: Target<'_>,
    path: &str,
    exposure: Exposure,
    above: &[usize],
    found: &mut BTreeMap<String, Export>,
) {
    let (id, module) = (target.module(), &graph.modules[target.module()]);
    match target {
        _ if exposure == Exposure::Private => {}
        Target::ItemOf(_, name) => {
            let Some(shape) = module.outline.types.get(name) else { return };
            for (suffix, list) in shape.lists.iter().filter(|_| shape.exposure != Exposure::Private) {
                let definition = format!("{} {name}{suffix}", module.file);
                let export =
                    Export { definition, list: list.clone(), exposure: exposure.min(shape.exposure) };
                found.insert(format!("{path}{suffix}"), export);
            }
        }
        Target::Module(_) if above.contains(&id) => {}
        Target::Module(_) => {
            let imports = module.outline.imports.iter().filter_map(|import| {
                Some((&import.name, graph.resolve(id, &import.path, 0)?, import.exposure))
            });
            let types = module.outline.types.keys().map(|name| (name, Target::ItemOf(id, name), exposure));
            let children = module
                .children
                .iter()
                .map(|(name, child)| (name, Target::Module(*child), graph.modules[*child].exposure));
            for (name, target, own) in imports.chain(types).chain(children) {
                let path = if name == "*" { path.to_owned() } else { format!("{path}::{name}") };
                visit(graph, target, &path, exposure.min(own), &[above, &[id]].concat(), found);
            }
        }
    }
}

/// Each line of `frozen` is a public path and its list.
fn violations(frozen: &str, exports: &BTreeMap<String, Export>) -> Vec<String> {
    let mut offenders = Vec::new();
    let mut known = BTreeSet::new();
    for line in frozen.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (path, released) = line.split_once(' ').unwrap_or((line, ""));
        let Some(Export { definition, list, .. }) = exports.get(path) else {
            offenders.push(format!("{path} is gone or no longer exhaustive; restore it as `{released}`"));
            continue;
        };
        known.insert(definition);
        if list != released {
            offenders.push(format!("{path} is `{list}`; restore it as `{released}`, and add a new type"));
        }
    }
    for (path, Export { definition, exposure, .. }) in exports {
        if *exposure == Exposure::Shown && known.insert(definition) {
            offenders.push(format!("{path} is new; make it #[non_exhaustive] or pub(crate)"));
        }
    }
    offenders
}

#[test]
fn released_types_keep_their_shapes_and_new_ones_can_grow() {
    let all =
        CRATES.iter().flat_map(|(name, folder)| exports(name, &ModuleGraph::of_crate(folder))).collect();
    assert_none("breaks of the Rust API", &violations(include_str!("frozen_types.txt"), &all));
}

#[cfg(test)]
mod tests {
    use super::{ModuleGraph, exports, violations};

    const FROZEN: &str = "c::S {a,b}\nc::E A B(_) C{x}\nc::Open::V {x}";
    const RELEASED: &str = "
        mod inner {
            pub struct Original { pub a: u8, pub b: u8 }
            pub enum E { A, B(u8), C { x: u8 } }
        }
        pub use inner::{E, Original as S};
        #[non_exhaustive] pub enum Open { V { x: u8 } }";

    fn check(text: &str) -> Vec<String> {
        violations(FROZEN, &exports("c", &ModuleGraph::of_files(&[("src/lib.rs", text)])))
    }

    #[test]
    fn every_change_of_shape_is_found() {
        for (old, new, path) in [
            ("pub b: u8", "pub b: u8, pub c: u8", "S"),
            ("pub b: u8", "pub b: u8, #[doc(hidden)] pub c: u8", "S"),
            ("pub b: u8", "pub b: u8, c: u8", "S"),
            (", pub b: u8", "", "S"),
            ("pub struct", "#[non_exhaustive] pub struct", "S"),
            (", Original as S", "", "S"),
            ("A,", "A, #[doc(hidden)] D,", "E"),
            ("A,", "", "E"),
            ("A,", "A(u8),", "E"),
            ("A,", "#[non_exhaustive] A,", "E"),
            ("B(u8)", "B(u8, u8)", "E"),
            ("C { x: u8", "C { x: u8, y: u8", "E"),
            ("V { x: u8", "V { x: u8, y: u8", "Open::V"),
        ] {
            let found = check(&RELEASED.replace(old, new));
            assert!(found.len() == 1 && found[0].starts_with(&format!("c::{path} is ")), "{new}: {found:?}");
        }
    }

    #[test]
    fn new_exhaustive_type_is_found_on_every_way_out() {
        for (text, path) in [
            ("pub struct N;", "N"),
            ("pub mod m { pub enum N { A } }", "m::N"),
            ("mod m { pub struct N(pub u8); } pub use m::*;", "N"),
            ("mod m { pub mod n { pub struct N {} } } pub use m::n as o;", "o::N"),
            ("#[doc(hidden)] #[deprecated] pub mod m { pub struct N; }", "m::N"),
            ("#[non_exhaustive] pub enum N { A { x: u8 } }", "N::A"),
        ] {
            let found = check(&format!("{RELEASED} {text}"));
            assert!(
                found.len() == 1 && found[0].starts_with(&format!("c::{path} is new")),
                "{text}: {found:?}"
            );
        }
    }

    #[test]
    fn compatible_changes_pass() {
        let added = [
            "#[non_exhaustive] pub struct N { pub a: u8 }",
            "#[non_exhaustive] pub enum N { A, #[non_exhaustive] B { x: u8 } }",
            "pub struct N { pub a: u8, b: u8 }",
            "pub(crate) struct N;",
            "mod m { pub struct N; }",
            "#[doc(hidden)] pub mod m { pub struct N; }",
            "#[cfg(test)] pub struct N;",
            "pub mod m { pub use crate::S as Alias; pub use crate::m as again; }",
        ];
        let edited = [("Original", "Renamed"), ("A, B(u8)", "B(u8), A"), ("A,", "A, #[cfg(test)] T,")];
        let added = added.map(|text| format!("{RELEASED} {text}"));
        for text in added.into_iter().chain(edited.map(|(old, new)| RELEASED.replace(old, new))) {
            assert_eq!(check(&text), Vec::<String>::new(), "{text}");
        }
    }
}
