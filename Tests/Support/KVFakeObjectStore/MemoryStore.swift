package import KVObjectStore
import Synchronization

/// An object store in memory, whose calls fail on demand.
package final class MemoryStore: ObjectStore {
    package struct Call: Sendable, Equatable {
        package enum Kind: Sendable {
            case prepare, put, putIfAbsent, upload, download, list, delete, removeAbandonedUploads
        }

        package let kind: Kind
        /// The object's name, or the prefix of a listing.
        package let name: String

        /// Whether the call can change the store.
        package var isWrite: Bool { kind != .download && kind != .list }
    }

    package enum Fault: Sendable {
        /// The call fails and has no effect.
        case fail(ObjectStoreError.Kind)
        /// The call takes effect and then fails with `unavailable`, as if its answer were lost.
        case loseAnswer
        case delay(Duration)
    }

    private struct State {
        var objects: [String: [UInt8]] = [:]
        var abandonedUploads: Set<String> = []
        var archived: Set<String> = []
        var calls: [Call] = []
        var faults: (@Sendable (Call) -> Fault?)?
    }

    package let location = "memory"
    private let state = Mutex(State())
    private let pieceSize: Int
    private let pageCountMax: Int
    private let sleep: @Sendable (Duration) async throws -> Void

    /// Creates an empty store; small pieces and pages make its callers' loops run.
    package init(
        pieceSize: Int = 64 << 10,
        pageCountMax: Int = ObjectPage.countMax,
        sleep: @escaping @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
    ) {
        self.sleep = sleep
        self.pieceSize = pieceSize
        self.pageCountMax = pageCountMax
    }

    /// The contents, which a test may damage or delete.
    package var objects: [String: [UInt8]] {
        get { state.withLock { $0.objects } }
        set { state.withLock { $0.objects = newValue } }
    }

    /// The names of old, unfinished uploads.
    package var abandonedUploads: Set<String> {
        get { state.withLock { $0.abandonedUploads } }
        set { state.withLock { $0.abandonedUploads = newValue } }
    }

    /// The objects that listings show as archived; reading them fails only if a fault says so.
    package var archived: Set<String> {
        get { state.withLock { $0.archived } }
        set { state.withLock { $0.archived = newValue } }
    }

    /// All calls so far; a deletion counts once for each name.
    package var calls: [Call] { state.withLock { $0.calls } }

    /// Asks `faults` before each later call; nil ends the faults.
    package func inject(_ faults: (@Sendable (Call) -> Fault?)?) { state.withLock { $0.faults = faults } }

    package func prepare() async throws(ObjectStoreError) { try await perform(.prepare, "") { _ in } }

    package func put(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        try await perform(.put, name) { $0[name] = bytes }
    }

    package func putIfAbsent(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        let isNew = try await perform(.putIfAbsent, name) { objects in
            guard objects[name] == nil else { return false }
            objects[name] = bytes
            return true
        }
        guard isNew else { throw .exists(name, in: location) }
    }

    package func upload(_ name: String, from next: () async throws -> [UInt8]?) async throws {
        try ObjectName.check(name)
        var bytes: [UInt8] = []
        while let piece = try await next() { bytes += piece }
        try await perform(.upload, name) { $0[name] = bytes }
    }

    package func download(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws {
        try ObjectName.check(name)
        guard let bytes = try await perform(.download, name, { $0[name] }) else {
            throw ObjectStoreError.notFound(name, in: location)
        }
        for start in stride(from: 0, to: bytes.count, by: pieceSize) {
            try await receive(Array(bytes[start...].prefix(pieceSize)))
        }
    }

    package func checkReadable(_ name: String) async throws(ObjectStoreError) { _ = try await get(name) }

    package func list(prefix: String, after start: String?, countMax: Int) async throws(ObjectStoreError) -> ObjectPage
    {
        try ObjectName.check(prefix: prefix)
        let found = try await perform(.list, prefix) { $0.filter { $0.key.hasPrefix(prefix) && $0.key > start ?? "" } }
        let objects = found.keys.sorted().prefix(min(countMax, pageCountMax)).map {
            StoredObject(name: $0, size: UInt64(found[$0]?.count ?? 0), isArchived: archived.contains($0))
        }
        return ObjectPage(objects: objects, isTruncated: objects.count < found.count)
    }

    package func delete(_ names: [String]) async throws(ObjectStoreError) {
        for name in names {
            try ObjectName.check(name)
            try await perform(.delete, name) { $0[name] = nil }
        }
    }

    package func removeAbandonedUploads(
        olderThan age: Duration,
        where isOwn: (String) -> Bool
    ) async throws(ObjectStoreError) -> Int {
        try await perform(.removeAbandonedUploads, "") { _ in }
        let own = abandonedUploads.filter(isOwn)
        abandonedUploads.subtract(own)
        return own.count
    }

    private func perform<Value: Sendable>(
        _ kind: Call.Kind,
        _ name: String,
        _ body: (inout [String: [UInt8]]) -> Value
    ) async throws(ObjectStoreError) -> Value {
        let call = Call(kind: kind, name: name)
        let faults = state.withLock { state in
            state.calls.append(call)
            return state.faults
        }
        let fault = faults?(call)
        if case .delay(let time) = fault { try? await sleep(time) }
        if Task.isCancelled { throw .cancelled }
        if case .fail(let failure) = fault { throw ObjectStoreError(failure, "injected \(failure): \(kind) \(name)") }
        let value = state.withLock { body(&$0.objects) }
        if case .loseAnswer = fault { throw ObjectStoreError(.unavailable, "injected lost answer: \(kind) \(name)") }
        return value
    }
}
