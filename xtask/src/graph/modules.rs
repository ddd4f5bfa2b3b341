//! Finds import cycles between the modules of one crate.
//!
//! A module counts together with all its descendants, so `a.rs` and the folder `a/` are one node.
//! An import is an edge between the two siblings that contain the importing file and the item's
//! definition. This finds the cycles between files and between folders, at every level.
//!
//! A submodule is a part of its ancestors, so imports between them are not edges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use anyhow::{Context, Result};

use super::imports::{Imports, Segments};

/// How many `use` declarations are followed to find the module that defines an item.
const MAX_ALIASES: usize = 8;
/// How many imports a report lists for each edge of a cycle.
const MAX_LISTED: usize = 5;

/// The source files of a crate, by module path. The root module has the empty path.
#[derive(Debug)]
pub(super) struct Modules(BTreeMap<Segments, Imports>);

/// The definition that a path refers to.
struct Definition<'m> {
    module: &'m [String],
    /// Name of the item. `None` if the path refers to the module itself.
    item: Option<String>,
}

/// The siblings that each module depends on, with the imports that cause each dependency.
type Edges<'m> = BTreeMap<&'m [String], BTreeMap<&'m [String], BTreeSet<String>>>;

// === impl Modules ===

impl Modules {
    /// Parses a crate's library, or else its binary. `read` returns the text of a file in `src`.
    pub(super) fn read(read: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let mut modules = BTreeMap::new();
        let mut pending = vec![Segments::new()];
        while let Some(module) = pending.pop() {
            let file = file_name(&module);
            let source = match &module[..] {
                [] => read("lib.rs").or_else(|| read("main.rs")),
                _ => read(&file),
            };
            // A module with a `path` attribute has no file at its default location.
            let Some(source) = source else { continue };
            let imports = Imports::parse(&source).context(file)?;
            let child = |name: &String| [&module[..], std::slice::from_ref(name)].concat();
            pending.extend(imports.children.iter().map(child));
            modules.insert(module, imports);
        }
        Ok(Self(modules))
    }

    /// Returns cycles such as `a -> b -> a`, each followed by the imports that cause it. Each module
    /// that is part of a cycle appears in at least one of them.
    pub(super) fn cycles(&self) -> Vec<String> {
        let edges = self.edges();
        let mut reported = BTreeSet::new();
        let mut cycles = Vec::new();
        for &module in edges.keys() {
            if !reported.contains(module)
                && let Some(cycle) = shortest_cycle(&edges, module)
            {
                cycles.push(describe(&edges, &cycle));
                reported.extend(cycle);
            }
        }
        cycles
    }

    fn edges(&self) -> Edges<'_> {
        let mut edges = Edges::new();
        for (module, imports) in &self.0 {
            for path in &imports.used {
                if let Some(definition) = self.resolve(module, path, MAX_ALIASES)
                    && let Some((from, to)) = siblings(module, definition.module)
                {
                    let target = [definition.module, definition.item.as_slice()].concat();
                    let import = format!("{} imports {}", file_name(module), target.join("::"));
                    let causes = edges.entry(from).or_default().entry(to).or_default();
                    causes.insert(import);
                }
            }
        }
        edges
    }

    /// Returns the definition of `path`, as seen from `module`. The path of another crate resolves
    /// to `module` itself.
    fn resolve(
        &self,
        module: &[String],
        path: &[String],
        aliases: usize,
    ) -> Option<Definition<'_>> {
        let (module, imports) = self.0.get_key_value(module)?;
        let Some((first, rest)) = path.split_first() else {
            return Some(Definition { module, item: None });
        };
        match first.as_str() {
            "crate" => self.resolve(&[], rest, aliases),
            "self" => self.resolve(module, rest, aliases),
            "super" => self.resolve(module.split_last()?.1, rest, aliases),
            _ if imports.children.contains(first) => {
                self.resolve(&[module, &path[..1]].concat(), rest, aliases)
            }
            _ => match imports.aliases.get(first) {
                Some(alias) => {
                    self.resolve(module, &[alias, rest].concat(), aliases.checked_sub(1)?)
                }
                None => Some(Definition {
                    module,
                    item: Some(first.clone()),
                }),
            },
        }
    }
}

/// Returns the two modules with a common parent that contain `from` and `to`. Returns `None` if
/// one of the arguments contains the other.
fn siblings<'m>(from: &'m [String], to: &'m [String]) -> Option<(&'m [String], &'m [String])> {
    let depth = from.iter().zip(to).position(|(from, to)| from != to)?;
    Some((&from[..=depth], &to[..=depth]))
}

/// Returns the shortest path from `start` back to itself, including both ends.
fn shortest_cycle<'m>(edges: &Edges<'m>, start: &'m [String]) -> Option<Vec<&'m [String]>> {
    let mut seen = BTreeSet::new();
    let mut paths = VecDeque::from([vec![start]]);
    while let Some(path) = paths.pop_front() {
        for &next in edges.get(path.last()?).into_iter().flat_map(BTreeMap::keys) {
            let longer = [&path[..], &[next]].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                paths.push_back(longer);
            }
        }
    }
    None
}

/// Returns a line with the modules of `cycle`, and an indented line for each import that causes it.
fn describe<'m>(edges: &Edges<'m>, cycle: &[&'m [String]]) -> String {
    let names: Vec<_> = cycle.iter().map(|module| module.join("::")).collect();
    let mut lines = vec![names.join(" -> ")];
    for edge in cycle.windows(2) {
        let imports = &edges[edge[0]][edge[1]];
        lines.extend(imports.iter().take(MAX_LISTED).cloned());
        if imports.len() > MAX_LISTED {
            lines.push(format!("and {} more", imports.len() - MAX_LISTED));
        }
    }
    lines.join("\n    ")
}

fn file_name(module: &[String]) -> String {
    format!("{}.rs", module.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycles(files: &[(&str, &str)]) -> Vec<String> {
        let files: BTreeMap<_, _> = files.iter().copied().collect();
        let read = |file: &str| files.get(file).map(|text| (*text).to_owned());
        Modules::read(&read).unwrap().cycles()
    }

    #[test]
    fn reports_a_cycle_through_a_reexport_and_an_inline_path() {
        let files = [
            ("lib.rs", "mod a; mod b; mod c; pub use b::B;"),
            ("a.rs", "use crate::B;"),
            ("b.rs", "pub struct B(super::c::C);"),
            ("c.rs", "use crate::{a::{self}};"),
        ];
        let expected = "a -> b -> c -> a
    a.rs imports b::B
    b.rs imports c::C
    c.rs imports a";
        assert_eq!(cycles(&files), [expected]);
    }

    #[test]
    fn reports_a_cycle_between_a_file_and_a_folder() {
        let files = [
            ("main.rs", "mod flags; mod run;"),
            ("flags.rs", "use crate::run::Size;"),
            (
                "run.rs",
                "mod size; pub use size::Size; use crate::flags::Flags;",
            ),
            ("run/size.rs", "pub struct Size;"),
        ];
        let expected = "flags -> run -> flags
    flags.rs imports run::size::Size
    run.rs imports flags::Flags";
        assert_eq!(cycles(&files), [expected]);
    }

    #[test]
    fn reports_a_cycle_between_nested_folders_whose_files_have_none() {
        let files = [
            ("lib.rs", "mod top;"),
            ("top.rs", "mod a; mod b;"),
            ("top/a.rs", "mod x; mod y;"),
            ("top/a/x.rs", "use crate::top::b::x::X;"),
            ("top/a/y.rs", "pub struct Y;"),
            ("top/b.rs", "mod x; mod y;"),
            ("top/b/x.rs", "pub struct X;"),
            ("top/b/y.rs", "pub use crate::top::a::y::Y;"),
        ];
        let expected = "top::a -> top::b -> top::a
    top/a/x.rs imports top::b::x::X
    top/b/y.rs imports top::a::y::Y";
        assert_eq!(cycles(&files), [expected]);
    }

    #[test]
    fn reports_a_cycle_next_to_a_module_without_imports() {
        let files = [
            ("lib.rs", "mod a; mod b; mod c;"),
            ("a.rs", "pub struct A;"),
            ("b.rs", "use crate::{a::A, c::C};"),
            ("c.rs", "use crate::{a::A, b::B};"),
        ];
        assert_eq!(cycles(&files).len(), 1);
    }

    #[test]
    fn accepts_items_of_the_parent_and_imports_of_tests() {
        let files = [
            ("lib.rs", "mod a; mod b; pub use a::A; pub struct Root(A);"),
            ("a.rs", "use crate::{Root, b::B};"),
            (
                "b.rs",
                "#[cfg(test)] use crate::a::A; #[cfg(test)] mod tests { use crate::a::A; }",
            ),
        ];
        assert_eq!(cycles(&files), [""; 0]);
    }
}
