//! [`access`] decides who may send which request, and keeps the audit log. [`credentials`] loads
//! certificates, secrets and tokens.

pub mod access;
pub mod credentials;
