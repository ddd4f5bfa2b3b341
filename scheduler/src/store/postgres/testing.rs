//! Starts the store for tests.

use std::{fs, path::Path, sync::Arc};

use trilby_test_postgres::Postgres;

use super::{PostgresStore, connection::Connector, database::Settings, storage::WatermarkStorage};
use crate::{
    metrics::Metrics,
    store::{environment::Member, interface::Store},
};

/// Runs a test with a real PostgreSQL server, which the store reaches over TLS.
pub(crate) async fn with_server(test: impl AsyncFnOnce(Store)) {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let postgres = Postgres::start(&workspace).unwrap();
    let url_file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&url_file, postgres.url()).unwrap();
    let connector = Connector {
        url_file: url_file.path().to_owned(),
        ca_file: Some(postgres.ca_file()),
    };
    let settings = Settings {
        connector,
        storage: WatermarkStorage::Memory,
        accepted_loss: 0,
    };
    let store = PostgresStore::new(
        settings,
        Member::for_tests(),
        None,
        Arc::default(),
        Metrics::default(),
    );
    test(Arc::new(store)).await;
}
