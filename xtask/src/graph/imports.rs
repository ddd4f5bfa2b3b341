//! Finds the paths that one source file refers to. Test code and the arguments of macros are
//! ignored.

use std::collections::BTreeMap;

use syn::{
    Attribute, ImplItemFn, ItemFn, ItemImpl, ItemMod, ItemUse, UseTree, Visibility,
    visit::{self, Visit},
};

/// The segments of a path, such as `crate`, `plan` and `Plan`.
pub(super) type Segments = Vec<String>;

/// The modules and paths in one source file.
#[derive(Debug, Default)]
pub(super) struct Imports {
    /// Names of the child modules that have their own file.
    pub(super) children: Vec<String>,
    /// The path that each `use` declaration gives a name to.
    pub(super) aliases: BTreeMap<String, Segments>,
    /// The paths that the code uses or re-exports.
    pub(super) used: Vec<Segments>,
}

// === impl Imports ===

impl Imports {
    pub(super) fn parse(source: &str) -> syn::Result<Self> {
        let mut imports = Self::default();
        imports.visit_file(&syn::parse_file(source)?);
        Ok(imports)
    }
}

impl Visit<'_> for Imports {
    fn visit_item_mod(&mut self, module: &ItemMod) {
        if module.content.is_none() && !is_for_tests(&module.attrs) {
            self.children.push(module.ident.to_string());
        }
    }

    fn visit_item_use(&mut self, declaration: &ItemUse) {
        if is_for_tests(&declaration.attrs) {
            return;
        }
        for (name, path) in flatten(&declaration.tree, &[]) {
            self.used.push(path.clone());
            self.aliases.insert(name, path);
        }
    }

    fn visit_item_fn(&mut self, function: &ItemFn) {
        if !is_for_tests(&function.attrs) {
            visit::visit_item_fn(self, function);
        }
    }

    fn visit_item_impl(&mut self, block: &ItemImpl) {
        if !is_for_tests(&block.attrs) {
            visit::visit_item_impl(self, block);
        }
    }

    fn visit_impl_item_fn(&mut self, method: &ImplItemFn) {
        if !is_for_tests(&method.attrs) {
            visit::visit_impl_item_fn(self, method);
        }
    }

    /// The path in `pub(super)` is not a dependency.
    fn visit_visibility(&mut self, _: &Visibility) {}

    fn visit_path(&mut self, path: &syn::Path) {
        let names = path
            .segments
            .iter()
            .map(|segment| segment.ident.to_string());
        let segments: Segments = names.collect();
        // A single lowercase name is usually a variable, even if a module has the same name.
        if segments.len() > 1 || segments[0].starts_with(char::is_uppercase) {
            self.used.push(segments);
        }
        visit::visit_path(self, path);
    }
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let mut lists = attributes
        .iter()
        .filter_map(|attribute| attribute.meta.require_list().ok());
    lists.any(|list| list.path.is_ident("cfg") && list.tokens.to_string().contains("test"))
}

/// Returns each name that a `use` tree declares, with its full path.
fn flatten(tree: &UseTree, prefix: &[String]) -> Vec<(String, Segments)> {
    let extended = |name: &syn::Ident| {
        let last = (name != "self" || prefix.is_empty()).then(|| name.to_string());
        prefix.iter().cloned().chain(last).collect::<Segments>()
    };
    match tree {
        UseTree::Path(path) => flatten(&path.tree, &extended(&path.ident)),
        UseTree::Group(group) => group
            .items
            .iter()
            .flat_map(|tree| flatten(tree, prefix))
            .collect(),
        UseTree::Glob(_) => vec![("*".to_owned(), prefix.to_vec())],
        UseTree::Rename(item) => vec![(item.rename.to_string(), extended(&item.ident))],
        UseTree::Name(item) => {
            let path = extended(&item.ident);
            vec![(path.last().cloned().unwrap_or_default(), path)]
        }
    }
}
