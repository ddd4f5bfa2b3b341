//! Detects the cluster's DNS domain from a pod's `/etc/resolv.conf`.

/// Returns the cluster's DNS domain, given the content of a pod's `/etc/resolv.conf`.
///
/// The kubelet always adds `svc.<domain>` to the search list. Returns `None` if the list has no
/// such entry, as is the case outside a cluster.
pub fn cluster_domain(resolv_conf: &str) -> Option<&str> {
    let lines = resolv_conf.lines();
    let lines = lines.map(|line| line.split('#').next().unwrap_or_default());
    let mut lists = lines.filter_map(|line| {
        let mut words = line.split_whitespace();
        (words.next() == Some("search")).then_some(words)
    });
    // The resolver uses only the last `search` line.
    let domain = lists
        .next_back()?
        .find_map(|name| name.strip_prefix("svc."))?;
    let domain = domain.trim_end_matches('.');
    (!domain.is_empty()).then_some(domain)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    #[rstest]
    #[case::usual(
        "search ns.svc.cluster.local svc.cluster.local cluster.local\n",
        "cluster.local"
    )]
    #[case::custom_domain(
        "nameserver 10.0.0.1\nsearch a.svc.k8s.corp. svc.k8s.corp.",
        "k8s.corp"
    )]
    #[case::namespace_sorts_first("search aa.svc.k8s.io svc.k8s.io k8s.io", "k8s.io")]
    #[case::last_line("search svc.one\nsearch a.svc.two svc.two two", "two")]
    #[case::comment("# search svc.one\nsearch svc.two # svc.three", "two")]
    #[case::laptop("search home.arpa\nnameserver 1.1.1.1", "none")]
    #[case::bare("search svc.", "none")]
    #[case::empty("", "none")]
    fn finds_the_domain(#[case] resolv_conf: &str, #[case] expected: &str) {
        let found = super::cluster_domain(resolv_conf);
        assert_eq!(found.unwrap_or("none"), expected);
    }
}
