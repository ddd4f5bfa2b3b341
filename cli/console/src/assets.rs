//! Static files for the pages. They are embedded in the binary, so browsers load nothing from other
//! hosts.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};

const SCRIPT: &str = "text/javascript";

/// File name, content type and content of each asset.
const ASSETS: [(&str, &str, &str); 5] = [
    (
        "console.css",
        "text/css",
        include_str!("../assets/console.css"),
    ),
    ("console.js", SCRIPT, include_str!("../assets/console.js")),
    ("htmx.min.js", SCRIPT, include_str!("../assets/htmx.min.js")),
    (
        "hx-sse.min.js",
        SCRIPT,
        include_str!("../assets/hx-sse.min.js"),
    ),
    (
        "icon.svg",
        "image/svg+xml",
        include_str!("../assets/icon.svg"),
    ),
];

pub(crate) async fn asset(Path(name): Path<String>) -> Response {
    let asset = ASSETS.into_iter().find(|(file, ..)| *file == name);
    asset.map_or_else(
        || StatusCode::NOT_FOUND.into_response(),
        |(_, kind, content)| {
            // Cache assets only briefly, so that browsers pick up new versions soon after an
            // upgrade.
            let headers = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "max-age=600")];
            (headers, content).into_response()
        },
    )
}
