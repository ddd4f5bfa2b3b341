use http::{Request, header::HOST};
use hyper::body::Incoming;
use rstest::rstest;
use trilby_proxy::location::AppLocation;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    setup::{ForwarderOptions, bare, forwarding, until},
};

/// Starts a server that responds with the names under which a request addresses it.
async fn ingress() -> Backend {
    Backend::start(async |request: Request<Incoming>| {
        let header = request
            .headers()
            .get(HOST)
            .map(|host| host.to_str().unwrap());
        let authority = request.uri().authority().map(http::uri::Authority::as_str);
        let names: Vec<&str> = header.into_iter().chain(authority).collect();
        reply(200, names.join(" "))
    })
    .await
}

#[rstest]
#[case("cart.shop.svc:80", "cart.shop.svc")]
#[case("cart.example:8080", "cart.example:8080")]
#[case("[::1]:80", "[::1]")]
#[tokio::test]
async fn requests_carry_the_name_of_the_host_to_each_of_its_addresses(
    #[case] host: &str,
    #[case] expected: &str,
    #[values(Http::One, Http::Two)] http: Http,
) {
    let servers = [ingress().await, ingress().await];
    let options = ForwarderOptions {
        endpoints: bare(&[servers[0].address, servers[1].address]),
        location: AppLocation::Host(host.parse().unwrap()),
        ..ForwarderOptions::default()
    };
    let caller = Caller::new(forwarding(options).await.address, http);
    until("both addresses have received a request", async || {
        assert_eq!(caller.get("/").await.body, expected);
        servers.iter().all(|server| !server.requests().is_empty())
    })
    .await;
}
