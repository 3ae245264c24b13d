//! References every public Rust path in the three crates, so that removing or renaming one breaks the test
//! build. Nothing here runs, and no code is generated for it.
//!
//! To add an item, open the file for its crate and find the block for its module. Add a module, type, trait,
//! function or constant to that block's `use`; add a member to the macro call for its type. A generic method
//! needs concrete types, so reference it with `call!`. Never remove a name that was released; deprecate the
//! item instead.

#![allow(unused_imports, dead_code, deprecated, reason = "items are named, not used")]

/// Public fields of a struct.
macro_rules! fields {
    ($type:ty: $($field:tt),+) => {
        const _: fn(&$type) = |value| {
            $(let _ = &value.$field;)+
        };
    };
}

/// Variants of an enum, each with its fields.
macro_rules! variants {
    ($type:ident $(<$($argument:ty),+>)?: $($variant:ident $({ $($field:tt),+ })?),+) => {
        const _: fn(&$type $(<$($argument),+>)?) = |value| {
            $(let _ = matches!(value, $type::$variant { $($($field: _,)+)? .. });)+
        };
    };
}

/// Methods, associated functions and associated constants of a type.
macro_rules! items {
    ($type:ty: $($item:ident),+) => {
        const _: fn() = || {
            $(let _ = <$type>::$item;)+
        };
    };
}

/// Methods and associated constants of a trait.
macro_rules! trait_items {
    ($trait:path: $($item:ident),+) => {
        const _: () = {
            fn names<T: $trait>() {
                $(let _ = <T as $trait>::$item;)+
            }
        };
    };
}

/// A generic method, with its argument types; `_` stands for an argument that is not generic.
macro_rules! call {
    ($function:expr, $($argument:ty),+) => {
        const _: fn() = || {
            let _result = $function($(crate::public_paths::any::<$argument>()),+);
        };
    };
}

fn any<T>() -> T {
    unreachable!("only type-checked")
}

mod raft_crate;
mod raft_namesrv_crate;
mod storage_crate;
