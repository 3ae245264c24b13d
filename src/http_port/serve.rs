//! How a route of the table gets its handler.

use crate::api::Endpoint;
use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodFilter, on};

/// Adds a route of the table to a router.
pub(super) trait Serve<S> {
    fn serve<In, Out, T: 'static>(self, endpoint: &Endpoint<In, Out>, handler: impl Handler<T, S>) -> Self;
}

impl<S: Clone + Send + Sync + 'static> Serve<S> for Router<S> {
    fn serve<In, Out, T: 'static>(self, endpoint: &Endpoint<In, Out>, handler: impl Handler<T, S>) -> Self {
        // The table has only methods that the router knows.
        let Ok(method) = MethodFilter::try_from(endpoint.route.method.clone()) else { return self };
        self.route(endpoint.route.path, on(method, handler))
    }
}
