extension NodeConfiguration {
    /// The settings under `etcd`, other than `etcd.tls`.
    package struct Etcd: Sendable, Equatable {
        /// The values of `etcd.listen` and `etcd.advertise`.
        package var address = OptionalListener()
        package var keyspace = 0
        /// The value of `etcd.client_ca`.
        package var clientAuthority: String?
        package var needsExplicitGrants = true
        /// How long old versions stay readable before automatic compaction; zero if only clients compact.
        package var retention = Duration.zero
        package var requestBytes = 0
        package var transactionOperations = 0
        package var responseBytes = 0
    }
}

extension Schema {
    static let etcd: [Setting] = [
        .optionalAddress(
            "etcd.listen",
            \.etcd.address.listen,
            "The listener is off.",
            "The address to listen on, for both gRPC and JSON. Port 0 picks a free port."
        ),
        .advertise("etcd.advertise", \.etcd.address.advertise, insteadOf: "etcd.listen"),
        .count(
            "etcd.keyspace",
            \.etcd.keyspace,
            "0",
            0...1023,
            "The keyspace to serve. Each has its own keys and revisions. It must be less than cluster.shards."
        ),
        .flag("etcd.tls", \.tls.isOnEtcd, "false", "Enables TLS. Requires tls.certificate and tls.key."),
        .optionalText(
            "etcd.client_ca",
            \.etcd.clientAuthority,
            .none("Clients need no certificate."),
            bytesMax: 4096,
            "The PEM file with the CA certificates that verify clients. Every client then needs a certificate, whose "
                + "common name selects a user. Do not use the CA of tls.ca."
        ),
        .flag(
            "etcd.explicit_grants",
            \.etcd.needsExplicitGrants,
            "true",
            "Admits only administrators, and users whose grant or key pattern starts with etcd:. If false, a right to "
                + "all keys, such as ~*, also covers the keyspaces. Use the same value on all nodes."
        ),
        .duration(
            "etcd.retention",
            \.etcd.retention,
            "0ms",
            .milliseconds(0)...(.seconds(365 * 86_400)),
            "How long old versions are kept. With 0ms, they stay until a client compacts them, as Kubernetes does. "
                + "Use the same value on all nodes."
        ),
        .bytes(
            "etcd.request_bytes",
            \.etcd.requestBytes,
            "1536KiB",
            1 << 10...10 << 20,
            "The maximum size of a write, like etcd's --max-request-bytes."
        ),
        .count(
            "etcd.transaction_operations",
            \.etcd.transactionOperations,
            "128",
            2...16_384,
            "The maximum number of comparisons, or of operations in one branch, like etcd's --max-txn-ops."
        ),
        .bytes(
            "etcd.response_bytes",
            \.etcd.responseBytes,
            "2GiB",
            16 << 20...2 << 30,
            "The maximum size of a range's response. Long responses are sent in parts, so they need little memory."
        ),
    ]
}
