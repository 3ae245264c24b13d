//! Names every public Rust path of the three crates, so that removing or renaming one breaks the build of the tests.
//! Nothing here runs, and no code is generated for it.
//!
//! To extend it, find the block of the item's module in the file of its crate. Add a module, type, trait, function or
//! constant to the `use` there, and a member to the macro call of its type. A generic method needs concrete types:
//! name it with `call!`. Never remove a name that was released; deprecate the item instead.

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

/// A generic method, with the types of its arguments; `_` stands for one that is not generic.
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
