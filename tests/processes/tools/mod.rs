//! The tools for trying a cluster: `dev`, `play`, `bench`, `chaos` and the users' scripts.

mod bench;
pub(crate) mod chaos;
mod dev;
mod fixture;
mod play;
mod scripts;
