import Dispatch
import KVBase
import KVClient
import NIOCore

/// Writes the values of a file that take several steps: collections in parts, and the longest bitmaps.
///
/// The last step cannot be repeated, so these records bypass the import's pipelines and use a client with sessions.
/// Only the import's thread uses this type.
struct SteppedWrites {
    private typealias Step = @Sendable () async throws -> Void

    private static let runningMax = 8
    /// How long the end of an import waits for incomplete values to be deleted.
    private static let cleanupSeconds = 3

    private let client: KVClient
    private let finished: @Sendable (_ sequence: UInt64, ClientError?) -> Void
    /// The incomplete collections by key, each with its stored records, which have no elements here.
    private var open: [[UInt8]: (load: PartedLoad, stored: [Record])] = [:]
    private var waiting = CircularBuffer<(sequence: UInt64, step: Step)>()
    private var running: [UInt64: Task<Void, Never>] = [:]
    /// The number of stored parts that do not count as acknowledged, because their collection is not complete.
    private(set) var uncounted: UInt64 = 0

    init(_ importer: Importer, finished: @escaping @Sendable (UInt64, ClientError?) -> Void) {
        let options = importer.options
        var configuration = KVClient.Configuration(
            endpoints: importer.endpoints,
            requestTimeout: options.giveUpAfter,
            connectTimeout: options.connectTimeout,
            credentials: options.credentials,
            tls: options.tls
        )
        configuration.attemptTimeout = min(options.requestTimeout, options.giveUpAfter / 3)
        client = KVClient(configuration, eventLoopGroup: importer.group)
        self.finished = finished
    }

    /// The stored parts of the collections that are still incomplete.
    var incomplete: [Record] { open.values.flatMap { $0.stored }.sorted { $0.ordinal < $1.ordinal } }

    /// Starts writing the record; returns false if it belongs in a pipeline.
    mutating func take(_ sequence: UInt64, _ record: Record) -> Bool {
        let step: Step
        if let part = record.collection {
            if part.number == 1, record.isContinued { open[record.key] = (PartedLoad(key: record.key, client), []) }
            guard let load = open[record.key]?.load else { return false }
            step = {
                try await load.add(
                    part.elements,
                    of: part.type,
                    expiresAt: record.expiresAt,
                    isLast: !record.isContinued
                )
            }
        } else {
            let length = record.sparse?.length ?? record.value.count
            guard length > Limits.stringBytesMax || record.alternative?.count ?? 0 > 1 else { return false }
            step = { [client] in try await client.store(record.stringLoad) }
        }
        waiting.append((sequence, step))
        startWaiting()
        return true
    }

    /// Call this for each report of `finished`.
    mutating func ended(_ sequence: UInt64) {
        running[sequence] = nil
        startWaiting()
    }

    /// Notes a stored record, and returns the records that are imported with it.
    mutating func stored(_ record: Record) -> [Record] {
        guard record.isContinued else {
            let earlier = close(record.key)
            uncounted -= UInt64(earlier.count)
            return earlier + [record]
        }
        open[record.key]?.stored.append(Record(ordinal: record.ordinal, line: record.line, key: record.key, value: []))
        uncounted += 1
        return []
    }

    /// Forgets a collection, and returns its stored parts.
    mutating func close(_ key: [UInt8]) -> [Record] { open.removeValue(forKey: key)?.stored ?? [] }

    /// Deletes incomplete values if the cluster answers soon, and closes the client.
    func end() {
        let (loads, tasks, done) = (open.values.map { $0.load }, Array(running.values), DispatchSemaphore(value: 0))
        let cleanup = Task {
            for task in tasks { await task.value }
            for load in loads { try? await load.discard() }
            done.signal()
        }
        if !loads.isEmpty || !tasks.isEmpty { _ = done.wait(timeout: .now() + .seconds(Self.cleanupSeconds)) }
        for task in tasks + [cleanup] { task.cancel() }
        Task { [client] in await client.shutdown() }
    }

    private mutating func startWaiting() {
        while running.count < Self.runningMax, let (sequence, step) = waiting.popFirst() {
            running[sequence] = Task { [finished] in
                do {
                    try await step()
                    finished(sequence, nil)
                } catch {
                    finished(sequence, error as? ClientError ?? .closed)
                }
            }
        }
    }
}
