//! SPIFFE IDs, trust bundles and certificate checks, without I/O.
//!
//! ```text
//! Workload { trust domain, namespace, app ID }  <->  spiffe://<td>/ns/<namespace>/<app ID>
//! TrustBundle: the root certificates, as PEM for distribution and as DER for verification
//! svid::peer_id: checks that a peer's certificate is a leaf SVID and returns its SPIFFE ID
//! ```

mod bundle;
pub mod svid;
mod workload;

pub use bundle::{BundleError, TrustBundle};
pub use spiffe::{SpiffeId, SpiffeIdError, TrustDomain};
pub use workload::{Workload, WorkloadError};
