//! The fields and variants of a type that another crate's literals and patterns can list in full.

use crate::attributes::{Exposure, has, is_for_tests};
use syn::{Attribute, Fields, Item, Visibility};

pub(crate) struct Shape {
    pub(crate) exposure: Exposure,
    /// Each exhaustive list, by the suffix of its path: empty for the type's own, `::Variant` for a variant's.
    pub(crate) lists: Vec<(String, String)>,
}

impl Shape {
    /// Returns `None` unless the item is a struct or an enum that users get.
    pub(crate) fn of(item: &Item) -> Option<Self> {
        let (visibility, attributes, lists) = match item {
            Item::Struct(item) => {
                let mut fields = item.fields.iter().filter(|field| !is_for_tests(&field.attrs));
                let is_public = fields.all(|field| matches!(field.vis, Visibility::Public(_)));
                let list = field_list(&item.attrs, &item.fields).filter(|_| is_public);
                (&item.vis, &item.attrs, Vec::from_iter(list.map(|list| (String::new(), list))))
            }
            Item::Enum(item) => (&item.vis, &item.attrs, enum_lists(item)),
            _ => return None,
        };
        (!is_for_tests(attributes)).then(|| Self { exposure: Exposure::of(visibility, attributes), lists })
    }
}

fn enum_lists(item: &syn::ItemEnum) -> Vec<(String, String)> {
    let variants = item.variants.iter().filter(|variant| !is_for_tests(&variant.attrs));
    let lists = variants.map(|variant| (&variant.ident, field_list(&variant.attrs, &variant.fields)));
    if has(&item.attrs, "non_exhaustive") {
        // A new variant without fields needs no attribute.
        let lists = lists.filter(|(_, list)| list.as_deref() != Some(""));
        return lists.filter_map(|(name, list)| Some((format!("::{name}"), list?))).collect();
    }
    let describe = |(name, list): (_, Option<String>)| format!("{name}{}", list.as_deref().unwrap_or("{..}"));
    let mut variants: Vec<_> = lists.map(describe).collect();
    variants.sort();
    vec![(String::new(), variants.join(" "))]
}

/// Returns `{a,b}`, `(_,_)` or nothing, for named fields, numbered ones and none.
fn field_list(attributes: &[Attribute], fields: &Fields) -> Option<String> {
    let names = fields.iter().filter(|field| !is_for_tests(&field.attrs)).map(|field| field.ident.as_ref());
    let mut names: Vec<_> =
        names.map(|name| name.map_or_else(|| "_".to_owned(), ToString::to_string)).collect();
    names.sort();
    (!has(attributes, "non_exhaustive")).then(|| match fields {
        Fields::Named(_) => format!("{{{}}}", names.join(",")),
        Fields::Unnamed(_) => format!("({})", names.join(",")),
        Fields::Unit => String::new(),
    })
}
