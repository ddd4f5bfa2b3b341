//! Finds import cycles between the modules of one crate.
//!
//! A submodule is a part of its parent, so its use of the parent's own items is not an import.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use anyhow::{Context, Result};

use super::imports::{Imports, Segments};

/// How many `use` declarations are followed to find the module that defines an item.
const MAX_ALIASES: usize = 8;

/// The source files of a crate, by module path. The root module has the empty path.
#[derive(Debug)]
pub(super) struct Modules(BTreeMap<Segments, Imports>);

/// The modules that each module depends on.
type Edges<'m> = BTreeMap<&'m Segments, BTreeSet<&'m Segments>>;

// === impl Modules ===

impl Modules {
    /// Parses a crate's library, or else its binary. `read` returns the text of a file in `src`.
    pub(super) fn read(read: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let mut modules = BTreeMap::new();
        let mut pending = vec![Segments::new()];
        while let Some(module) = pending.pop() {
            let file = format!("{}.rs", module.join("/"));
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

    /// Returns cycles such as `a -> b -> a`. Each module that is part of a cycle appears in at least
    /// one of them.
    pub(super) fn cycles(&self) -> Vec<String> {
        let edges = self.edges();
        let mut reported = BTreeSet::new();
        let mut cycles = Vec::new();
        for &module in edges.keys() {
            let cycle = shortest_cycle(&edges, module).filter(|_| !reported.contains(module));
            let Some(cycle) = cycle else { continue };
            let names: Vec<_> = cycle.iter().map(|module| name(module)).collect();
            cycles.push(names.join(" -> "));
            reported.extend(cycle);
        }
        cycles
    }

    fn edges(&self) -> Edges<'_> {
        let mut edges = Edges::new();
        for (module, imports) in &self.0 {
            let paths = imports.used.iter();
            let targets = paths.filter_map(|path| self.definer(module, path, MAX_ALIASES));
            let others = targets.filter(|target| !module.starts_with(target));
            edges.insert(module, others.collect());
        }
        edges
    }

    /// Returns the module that defines `path`, as seen from `module`. The path of another crate
    /// resolves to `module` itself.
    fn definer(&self, module: &[String], path: &[String], aliases: usize) -> Option<&Segments> {
        let (own, imports) = self.0.get_key_value(module)?;
        let Some((first, rest)) = path.split_first() else {
            return Some(own);
        };
        match first.as_str() {
            "crate" => self.definer(&[], rest, aliases),
            "self" => self.definer(module, rest, aliases),
            "super" => self.definer(module.split_last()?.1, rest, aliases),
            _ if imports.children.contains(first) => {
                self.definer(&[module, &path[..1]].concat(), rest, aliases)
            }
            _ => match imports.aliases.get(first) {
                Some(alias) => {
                    self.definer(module, &[alias, rest].concat(), aliases.checked_sub(1)?)
                }
                None => Some(own),
            },
        }
    }
}

/// Returns the shortest path from `start` back to itself, including both ends.
fn shortest_cycle<'m>(edges: &Edges<'m>, start: &'m Segments) -> Option<Vec<&'m Segments>> {
    let mut seen = BTreeSet::new();
    let mut paths = VecDeque::from([vec![start]]);
    while let Some(path) = paths.pop_front() {
        for &next in edges.get(path.last()?)? {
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

fn name(module: &[String]) -> String {
    match module {
        [] => "crate".to_owned(),
        _ => module.join("::"),
    }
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
        assert_eq!(cycles(&files), ["a -> b -> c -> a"]);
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
