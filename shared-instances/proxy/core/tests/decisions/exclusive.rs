use rstest::rstest;
use trilby_proxy_core::exclusive::{BindingName, Bindings};

fn bindings() -> Bindings {
    let routes = [("tick", "tick"), ("nightly", "/jobs/nightly")];
    Bindings::new(
        routes
            .map(|(name, route)| (name.into(), route.into()))
            .into(),
    )
}

#[rstest]
#[case("POST", "/tick", true)]
#[case("POST", "/jobs/nightly", true)]
#[case("OPTIONS", "/tick", false)]
#[case("POST", "/nightly", false)]
#[case("POST", "/tick/tock", false)]
fn matches_http_events_by_binding_route(
    #[case] method: &str,
    #[case] path: &str,
    #[case] expected: bool,
) {
    assert_eq!(bindings().has_route(method, path), expected);
}

#[rstest]
#[case(b"", BindingName::Incomplete)]
#[case(b"\0\0\0\0\x06", BindingName::Incomplete)]
#[case(b"\0\0\0\0\x06\x0a", BindingName::Incomplete)]
#[case(b"\0\0\0\0\x06\x0a\x04tic", BindingName::Incomplete)]
#[case(b"\0\0\0\0\x06\x0a\x04tick", BindingName::Known("tick"))]
#[case(b"\0\0\0\0\x06\x0a\x04tick\x12\x01x", BindingName::Known("tick"))]
#[case(b"\0\0\0\0\x06\x0a\x84", BindingName::Incomplete)]
#[case(b"\0\0\0\0\x06\x0a\x84\x00tick", BindingName::Known("tick"))]
#[case(b"\0\0\0\0\x06\x0a\xff\x7f", BindingName::Invalid)]
#[case(b"\0\0\0\0\x06\x0a\xff\xff", BindingName::Invalid)]
#[case(b"\0\0\0\0\x06\x12\x04tick", BindingName::Invalid)]
#[case(b"\x01\0\0\0\x06\x0a\x04tick", BindingName::Invalid)]
#[case(b"\0\0\0\0\x06\x0a\x01\xff", BindingName::Invalid)]
fn reads_binding_name_from_start_of_grpc_message(
    #[case] bytes: &'static [u8],
    #[case] expected: BindingName<'static>,
) {
    assert_eq!(BindingName::read(bytes), expected);
}
