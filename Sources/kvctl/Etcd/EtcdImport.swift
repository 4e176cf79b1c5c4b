import KVEnvironment
import KVEtcd

/// Copies the state of an etcd or its snapshot at one revision into a keyspace.
actor EtcdImport {
    /// Runs a step in the keyspace, and returns the keyspace's revision.
    typealias Target = @Sendable (EtcdImportStep) async throws -> Int64

    struct Summary: Encodable, Equatable {
        var keys = 0
        var leases = 0
        var bytes: UInt64 = 0
        var sourceRevision: Int64 = 0
        var sourceChanged = false
        var revision: Int64 = 0
    }

    /// The size of a step, unless one key is larger.
    private static let stepBytes = 1 << 20
    private static let stepLeasesMax = 256
    private static let leaseReadersMax = 8

    /// Nil unless the import has finished.
    private(set) var summary: Summary?
    private(set) var hasBegun = false

    private let source: any EtcdImportSource
    private let acceptsChanges: Bool
    private let target: Target
    private var done = Summary()
    private var leases: Set<Int64> = []
    private var line = ProgressLine()

    init(_ source: any EtcdImportSource, acceptsChanges: Bool, _ target: @escaping Target) {
        (self.source, self.acceptsChanges, self.target) = (source, acceptsChanges, target)
    }

    func run() async throws {
        defer { line.end() }
        let (revision, keyCount) = try await source.state()
        done.sourceRevision = revision
        // The leases are listed after the revision is fixed, so a key's lease is either listed or has ended since.
        let ids = try await source.leaseIDs()
        _ = try await target(.begin)
        hasBegun = true
        try await copy(leases: ids)
        var page = try await source.nextPage(at: revision)
        while !page.isLast {
            async let following = source.nextPage(at: revision)
            try await copy(page, of: keyCount)
            page = try await following
        }
        try await copy(page, of: keyCount)
        try note(latestRevision: await source.state().revision)
        done.revision = try await target(.finish(sourceRevision: revision, keyCount: keyCount))
        done.leases = leases.count
        summary = done
    }

    private func note(latestRevision: Int64) throws {
        guard latestRevision != done.sourceRevision else { return }
        done.sourceChanged = true
        guard !acceptsChanges else { return }
        throw CtlFailure(
            .notFound,
            "source_changed",
            "the source went from revision \(done.sourceRevision) to \(latestRevision) during the import; stop its writers."
                + " If only leases are expiring, or later changes may be lost, pass --force"
        )
    }

    private func copy(leases ids: [Int64]) async throws {
        for first in stride(from: 0, to: ids.count, by: Self.stepLeasesMax) {
            let step = ids[first...].prefix(Self.stepLeasesMax)
            let found = try await step.map(inParallel: Self.leaseReadersMax, source.lease).compactMap(\.self)
            _ = try await target(.add(leases: found, keys: []))
            leases.formUnion(found.map(\.id))
            line.show(share: Double(first) / Double(ids.count), "\(leases.count) of \(ids.count) leases")
        }
    }

    private func copy(_ page: EtcdImportPage, of total: Int64) async throws {
        try note(latestRevision: page.latestRevision)
        for key in page.keys { try key.checkSize() }
        var rest = page.keys[...]
        while !rest.isEmpty {
            var bytes = 0
            let keys = rest.prefix { key in
                guard bytes == 0 || bytes + key.byteCount <= Self.stepBytes else { return false }
                bytes += key.byteCount
                return true
            }
            // A lease that has ended at the source gets the shortest TTL, so that its keys soon expire here too.
            let ended = keys.map(\.put.lease).filter { $0 != 0 && leases.insert($0).inserted }
                .map { EtcdImportStep.Lease(id: $0, seconds: EtcdLimits.leaseSeconds.lowerBound) }
            _ = try await target(.add(leases: ended, keys: Array(keys)))
            rest = rest.dropFirst(keys.count)
            done.keys += keys.count
            done.bytes += UInt64(bytes)
            line.show(
                share: Double(done.keys) / Double(max(1, total)),
                "\(done.keys) of \(total) keys, \(sizeText(done.bytes))"
            )
        }
    }
}
