//! Pod patches and pod templates for shared instances.

mod binding;
mod port_probe;
mod proxy_container;
mod relay;
mod takeover;
mod template;

pub use binding::Binding;
pub use takeover::take_over;
pub use template::{App, Instance, Template, TemplateError};
