//! Tests the frozen sample of the trust bundle's Secret (docs/reference/formats.md). It was written in
//! minute 130, after several rotations, so it sets every field of the state.

use super::*;

macro_rules! sample {
    ($key:literal) => {
        include_bytes!(concat!("../../../tests/samples/rotation-917fe68f/", $key))
    };
}

const STATE: &[u8] = sample!("trilby-rotation.json");

#[test]
fn rotates_to_the_next_ca_of_the_frozen_state() {
    let mut cluster = Cluster::new(config(365 * DAY, 60));
    let stored = Parts {
        anchors: sample!("ca.crt").to_vec(),
        issuer_chain: sample!("issuer.crt").to_vec(),
        issuer_key: sample!("issuer.key").to_vec().into(),
    };
    cluster.put(&stored);
    let store = &mut cluster.observed.store;
    store.insert(STATE_KEY.to_owned(), STATE.to_vec().into());
    cluster.request_rotation("2");
    let first_root = roots(&stored.anchors)[..1].to_vec();

    cluster.step(131);
    assert_eq!(*cluster.parts().issuer_key, *stored.issuer_key);
    cluster.request_rotation("3");
    cluster.step(200);
    let next = State::read(STATE).unwrap().next.unwrap();
    assert_eq!(*cluster.parts().issuer_key, *next.parts.issuer_key);
    assert!(cluster.is_trusted_by(&first_root, 200));
}

#[test]
fn writes_the_state_in_the_frozen_format() {
    let written = State::read(STATE).unwrap().write().unwrap();
    let text = String::from_utf8_lossy;
    assert_eq!(text(&written), text(STATE), "see docs/reference/formats.md");
}
