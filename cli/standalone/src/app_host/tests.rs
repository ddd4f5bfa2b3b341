use std::fs;

use trilby_config::GoDuration;

use super::{wire::encode, *};
use crate::{testing::Server, tokens::Tokens};

impl Server {
    fn admit(&self, apps: &[&str]) -> Credential {
        let grant = Grant::new(&self.issuer.data, permit(apps)).unwrap();
        self.issuer.admit(grant).unwrap()
    }

    /// Requests a token from this server alone.
    async fn token(&self, credential: &mut Credential, app: &str) -> Result<String, String> {
        credential.servers = self.issuer.servers.clone();
        credential.servers.hosts.remove(0);
        let response = credential.query(Some(&request(app))).await;
        Ok(response.map_err(|error| error.to_string())?.token.unwrap())
    }
}

fn permit(apps: &[&str]) -> Permit {
    Permit {
        host: "vm4".into(),
        apps: apps.iter().map(|app| app.parse().unwrap()).collect(),
    }
}

fn request(app: &str) -> TokenRequest {
    TokenRequest {
        app: app.parse().unwrap(),
        ttl: "1h".into(),
    }
}

#[tokio::test]
async fn any_server_issues_tokens_but_only_for_the_granted_apps() {
    let first = Server::start().await;
    let second = Server::start().await;
    let mut credential = first.admit(&["orders", "shop/cart"]);
    credential.query(Some(&request("orders"))).await.unwrap();
    second.token(&mut credential, "shop/cart").await.unwrap();
    for other in ["cart", "shop/orders", "billing"] {
        let error = second.token(&mut credential, other).await.unwrap_err();
        assert!(error.contains("has joined for default/orders"), "{error}");
    }
    let forged = Grant {
        permit: permit(&["billing"]),
        issued: i64::MAX,
    };
    credential.grant = encode(&forged).unwrap();
    let error = first.token(&mut credential, "billing").await.unwrap_err();
    assert!(error.contains("has other keys"), "{error}");
}

#[tokio::test]
async fn a_revocation_or_a_new_join_ends_a_credential() {
    let server = Server::start().await;
    let mut first = server.admit(&["orders"]);
    let mut second = server.admit(&["orders"]);
    let error = server.token(&mut first, "orders").await.unwrap_err();
    assert!(error.contains("was revoked"), "{error}");
    server.token(&mut second, "orders").await.unwrap();
    let tokens = Tokens::open(&server.issuer.data, "localhost", GoDuration::from_secs(0));
    tokens.unwrap().revoke(&subject("vm4")).unwrap();
    let error = server.token(&mut second, "orders").await.unwrap_err();
    assert!(error.contains("was revoked"), "{error}");
}

#[tokio::test]
async fn the_frozen_credential_is_accepted_and_written_in_the_same_format() {
    let server = Server::start().await;
    let data = tempfile::tempdir().unwrap();
    let file = Credential::file(data.path());
    let sample = fs::read_to_string("tests/samples/app-host.json").unwrap();
    fs::write(&file, &sample).unwrap();
    let mut credential = Credential::read(data.path()).unwrap().unwrap();
    credential.write(data.path()).unwrap();
    assert_eq!(fs::read_to_string(file).unwrap(), sample.trim_end());
    server.token(&mut credential, "orders").await.unwrap();
}
