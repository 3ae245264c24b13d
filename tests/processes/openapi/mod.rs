//! The OpenAPI document at `/api/v1` matches the routes and responses of real nodes.

mod api;
mod commands;
mod responses;
mod routes;
mod schema;
