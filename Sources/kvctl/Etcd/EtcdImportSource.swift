import KVEtcd

/// A running etcd or a snapshot file, from which an `EtcdImport` copies.
protocol EtcdImportSource: Sendable {
    /// The present revision, and the number of keys at that revision.
    func state() async throws -> (revision: Int64, keyCount: Int64)

    func leaseIDs() async throws -> [Int64]

    /// Nil if the lease has ended.
    func lease(_ id: Int64) async throws -> EtcdImportStep.Lease?

    /// The keys that follow those of the previous call.
    func nextPage(at revision: Int64) async throws -> EtcdImportPage
}

struct EtcdImportPage {
    let keys: [EtcdImportStep.Key]
    let isLast: Bool
    /// The source's present revision.
    let latestRevision: Int64
}

extension EtcdImportStep.Key {
    /// The limit for one key and its value, which leaves room in a command for the key's revisions and lease.
    private static let bytesMax = EtcdLimits.commandBytesMax - 1_024

    var byteCount: Int { put.key.count + put.value.count }

    func checkSize() throws {
        guard put.key.count > EtcdLimits.keyBytesMax || byteCount > Self.bytesMax else { return }
        throw CtlFailure(
            .error,
            "too_large",
            "the key that starts with '\(shownText(Array(put.key.prefix(200))))' is too large: a key can have"
                + " \(EtcdLimits.keyBytesMax) bytes, and \(Self.bytesMax) with its value; delete it at the source"
        )
    }
}
