//! Static files for the pages. They are embedded in the binary, so browsers load nothing from other
//! hosts.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css";

macro_rules! asset {
    ($name:literal, $kind:expr) => {
        ($name, $kind, include_str!(concat!("../assets/", $name)))
    };
}

/// File name, content type and content of each asset.
const ASSETS: [(&str, &str, &str); 9] = [
    asset!("console.css", STYLE),
    asset!("console.js", SCRIPT),
    asset!("dagre.min.js", SCRIPT),
    asset!("htmx.min.js", SCRIPT),
    asset!("hx-sse.min.js", SCRIPT),
    asset!("icon.svg", "image/svg+xml"),
    asset!("pictures.js", SCRIPT),
    asset!("uPlot.iife.min.js", SCRIPT),
    asset!("uPlot.min.css", STYLE),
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
