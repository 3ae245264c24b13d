//! What attributes and visibility say about an item.

use syn::punctuated::Punctuated;
use syn::{Attribute, Meta, Token, Visibility};

/// How an item appears to other crates, provided that they can reach its module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exposure {
    Private,
    Hidden,
    /// Documented, or deprecated and therefore once released.
    Shown,
}

impl Exposure {
    pub(crate) fn of(visibility: &Visibility, attributes: &[Attribute]) -> Self {
        let is_hidden = |attribute: &Attribute| attribute.meta == syn::parse_quote!(doc(hidden));
        match visibility {
            Visibility::Restricted(_) | Visibility::Inherited => Self::Private,
            _ if attributes.iter().any(is_hidden) && !has(attributes, "deprecated") => Self::Hidden,
            Visibility::Public(_) => Self::Shown,
        }
    }
}

pub(crate) fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident(name))
}

/// Whether these attributes leave their item out of the builds that users get.
pub(crate) fn is_for_tests(attributes: &[Attribute]) -> bool {
    let conditions = attributes.iter().filter(|attribute| attribute.path().is_ident("cfg"));
    conditions.filter_map(|attribute| attribute.parse_args().ok()).any(|predicate| is_test_only(&predicate))
}

/// Whether a `cfg` predicate holds only in builds for tests, fuzzing or the test kit.
pub(crate) fn is_test_only(predicate: &Meta) -> bool {
    match predicate {
        Meta::Path(name) => name.is_ident("test") || name.is_ident("fuzzing"),
        Meta::NameValue(_) => *predicate == syn::parse_quote!(feature = "test-kit"),
        Meta::List(list) => {
            let operands = list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated).unwrap();
            (list.path.is_ident("any") && operands.iter().all(is_test_only))
                || (list.path.is_ident("all") && operands.iter().any(is_test_only))
        }
    }
}
