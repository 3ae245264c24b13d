//! A node on its host: startup, settings and shutdown.

mod checking;
mod dns;
mod drop_in;
mod failed_starts;
mod graceful_stop;
mod javas_home;
mod log_file;
mod ordinary_hosts;
mod own_files;
mod serving;
mod settings;
mod start_scripts;
mod starting;
mod unreachable_files;
