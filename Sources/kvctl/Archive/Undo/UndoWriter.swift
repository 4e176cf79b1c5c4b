import KVBase
import KVClient
import KVRedisFormat

/// A value from a backup, or a part of a large value.
struct UndoValue: Sendable {
    /// The stored key in the cluster.
    let key: [UInt8]
    var payload: DumpPayload
    /// A string that the backup has in pages; the payload has no elements then.
    var sparse: SparseString?
    /// In milliseconds since 1970; 0 for never.
    let expiresAt: UInt64
    /// Whether an interrupted run may have written the key.
    let isInDoubt: Bool

    init(key: [UInt8], _ payload: DumpPayload, _ expiresAt: UInt64, _ isInDoubt: Bool) {
        (self.key, self.payload, self.expiresAt, self.isInDoubt) = (key, payload, expiresAt, isInDoubt)
    }

    var elements: [ValueElement] { sparse.map { [ValueElement($0.whole)] } ?? payload.elements.map(ValueElement.init) }
    /// The approximate size in memory.
    var byteCount: Int { payload.elements.reduce(key.count + (sparse?.transferBytes ?? 0)) { $0 + $1.byteCount + 64 } }

    func add(to demands: inout [Database: ClusterRoom.Demand]) {
        let sizes = sparse.map { [$0.storedBytes] } ?? payload.elements.map(\.byteCount)
        demands[Database(of: key), default: ClusterRoom.Demand()].addKey(
            bytes: sizes.reduce(key.count, +),
            elements: sizes.count,
            longestElementBytes: sizes.max() ?? 0,
            expires: expiresAt != 0
        )
    }
}

/// Makes the writes of an undo, each of which checks the key and stores the whole value in one atomic step.
struct UndoWriter: Sendable {
    /// A group converts an expiry if its logged time is ahead of real time, which is inexact.
    private static let expiryToleranceMs: UInt64 = 1_000

    let replaces: Bool
    /// The id of the undo.
    let job: String
    let run: Int
    let clock: ClusterClock

    /// The outcome is `uncounted` if the value has expired meanwhile.
    func write(_ value: UndoValue) -> KeyWrite {
        KeyWrite(key: value.key) { client in
            guard value.sparse != nil || !value.payload.elements.isEmpty else { return .uncounted }
            let outcome = try await store(value, client)
            guard case .kept = outcome, value.isInDoubt else { return outcome }
            var print = fingerprint(of: value)
            print.add(value.elements)
            return try await holds(value.key, print, client) ? .written : .kept
        }
    }

    /// Only reads; the outcome is `kept` if the key exists.
    func preview(of key: [UInt8]) -> KeyWrite {
        KeyWrite(key: key) { client in try await client.exists(key) ? .kept : .written }
    }

    /// Each run has its own temporary keys, so that a late write of an earlier run cannot change them.
    func staged(_ value: UndoValue, earlier: Bool = false) -> StagedValue {
        StagedValue(value, owner: "\(job)-\(earlier ? run - 1 : run)", replaces: replaces)
    }

    /// A fingerprint without elements.
    func fingerprint(of value: UndoValue) -> Fingerprint {
        Fingerprint(
            KeyType(value.payload.type),
            expiresAt: value.expiresAt,
            horizon: clock.nowMs + Self.expiryToleranceMs
        )
    }

    /// Whether the cluster's key has the value of the fingerprint.
    func holds(_ key: [UInt8], _ expected: Fingerprint, _ client: KVClient) async throws -> Bool {
        var (pages, found) = (ValuePages(key: key, client, .linearizable), Fingerprint?.none)
        while let step = try await pages.next() {
            guard case .page(let page, let isFirst) = step else { return false }
            if isFirst { found = Fingerprint(page.type, expiresAt: page.expiresAt, horizon: expected.horizon) }
            found?.add(page.elements)
        }
        let tolerance = Self.expiryToleranceMs
        return !pages.isTorn
            && Fingerprint.difference(source: expected, target: found, toleranceMilliseconds: tolerance) == nil
    }

    private func store(_ value: UndoValue, _ client: KVClient) async throws -> KeyWrite.Outcome {
        let (key, expiry) = (value.key, String(value.expiresAt))
        if value.payload.type == .string {
            let expiry = KeyExpiry(copying: value.expiresAt)
            var load =
                value.sparse.map { StringLoad(key: key, $0, expiry: expiry) }
                ?? StringLoad(key: key, value.payload.elements[0].member, expiry: expiry)
            load.replaces = replaces
            do { return try await client.store(load) ? .written : .kept } catch {
                // Without RESTORE, only a temporary key can write the longest bitmaps and keep an existing key.
                guard case .rejected = error, !replaces, value.sparse?.length ?? 0 > Limits.stringBytesDefault else {
                    throw error
                }
            }
        } else {
            let payload = value.payload.encoded()
            let options = ["ABSTTL"] + (replaces ? ["REPLACE"] : [])
            do {
                _ = try await client.write("RESTORE", key, words([expiry]) + [payload] + words(options))
                return .written
            } catch {
                if case .rejected("BUSYKEY", _) = error { return .kept }
                guard KeyWriter.refusal(in: error) != nil else { throw error }
            }
        }
        // Some streams have no payload, and a payload can be over the limit. Such values are staged.
        let staged = staged(value)
        do {
            try await staged.add(value.elements, isFirst: true, client)
            return try await staged.publish(client, clock)
        } catch {
            // If the cluster cannot delete the temporary key now, the key expires.
            try? await staged.discard(client)
            throw error
        }
    }
}

/// A value of an undo that is built under a `StagedKey`.
struct StagedValue: Sendable {
    static let prefix = "kvctl-undo:"

    private let staged: StagedKey
    private let key: [UInt8]
    private let type: KeyType
    private let expiresAt: UInt64
    private let replaces: Bool

    init(_ value: UndoValue, owner: String, replaces: Bool) {
        (key, type, expiresAt) = (value.key, KeyType(value.payload.type), value.expiresAt)
        (staged, self.replaces) = (Self.staged(value.key, owner: owner), replaces)
    }

    static func staged(_ key: [UInt8], owner: String) -> StagedKey {
        let start = "\(prefix)\(owner):\(String(CRC32C.checksum(key), radix: 16)):"
        return StagedKey(for: key, startingWith: Database(of: key).stored(start.utf8))
    }

    var name: [UInt8] { staged.name }

    func adding(_ part: ArraySlice<ValueElement>, isFirst: Bool) -> [[[UInt8]]] {
        staged.adding(LoadCommands(key: name, type: type).adding(part), isFirst: isFirst)
    }

    var publishing: [[[UInt8]]] { staged.publishing(KeyExpiry(copying: expiresAt), replaces: replaces) }

    func add(_ elements: [ValueElement], isFirst: Bool, _ client: KVClient) async throws {
        var entries = LongStreamEntries()
        for (number, part) in LoadCommands.parts(of: entries.restating(elements, of: type)).enumerated() {
            let isFirst = isFirst && number == 0
            let replies = try await client.write(transaction: adding(part, isFirst: isFirst), key: name)
            guard isFirst || replies.first == .integer(1) else { throw loss }
        }
    }

    func publish(_ client: KVClient, _ clock: ClusterClock) async throws -> KeyWrite.Outcome {
        do {
            let replies = try await client.write(transaction: publishing, key: name)
            return replies.dropFirst().first == .integer(0) ? .kept : .written
        } catch {
            guard error == StagedKey.absence else { throw error }
            guard expiresAt != 0, expiresAt <= clock.nowMs + 1_000 else { throw loss }
            return .uncounted
        }
    }

    func discard(_ client: KVClient) async throws { try await client.delete(name) }

    private var loss: CtlFailure {
        .partial(
            "the temporary copy of \(KeyFormat.utf8.show(stored: key)) was evicted or deleted before it was complete"
        )
    }
}

private func words(_ texts: [String]) -> [[UInt8]] { texts.map { Array($0.utf8) } }

extension KVClient {
    fileprivate func write(
        _ command: String,
        _ key: [UInt8],
        _ arguments: [[UInt8]]
    ) async throws(ClientError) -> RESPValue {
        try await write([Array(command.utf8), key] + arguments, key: key)
    }

    func exists(_ key: [UInt8]) async throws(ClientError) -> Bool {
        try await execute([Array("EXISTS".utf8), key], isRead: true) != .integer(0)
    }
}
