import KVBase
import KVClient

/// Copies values from the source cluster to the target cluster, and counts the outcomes.
actor MirrorWriter {
    private enum Outcome {
        case written
        case deleted
        case unchanged
        /// The value changed while its pages were read.
        case torn
        case refused(String)
    }

    /// Limits concurrent copies, since each may hold a page of a collection in memory.
    private static let copiesMax = 8

    private let source: KVClient
    private let target: KVClient
    private let inFlightMax: Int
    private let keyFormat: KeyFormat
    /// Whether `--follow` is set.
    ///
    /// If so, a value that changes while it is being copied is corrected later, when its change event arrives.
    private let isFollowing: Bool
    private(set) var keysWritten = 0
    private(set) var keysDeleted = 0
    private(set) var leftOut = LeftOut()

    init(source: KVClient, target: KVClient, inFlightMax: Int, keyFormat: KeyFormat, isFollowing: Bool) {
        (self.source, self.target, self.inFlightMax) = (source, target, inFlightMax)
        (self.keyFormat, self.isFollowing) = (keyFormat, isFollowing)
    }

    /// Returns when the target has acknowledged all actions.
    func perform(_ actions: [[UInt8]: MirrorPlan.Action]) async throws {
        try await perform(actions.filter { $0.value != .copy }, concurrencyMax: inFlightMax)
        try await perform(actions.filter { $0.value == .copy }, concurrencyMax: min(inFlightMax, Self.copiesMax))
    }

    /// Deletes every key in the target cluster that matches the query and for which `isGone` returns true.
    func sweep(_ query: ScanQuery, deletingIf isGone: @Sendable ([UInt8]) -> Bool) async throws {
        var query = query
        query.keysOnly = true
        var cursor: String?
        repeat {
            let page = try await target.scan(query, cursor: cursor)
            let keys = page.rows.map(\.key).filter { Database(of: $0) != .system && isGone($0) }
            try await perform(Dictionary(keys.map { ($0, .delete) }) { first, _ in first })
            cursor = page.cursor
        } while cursor != nil
    }

    private func perform(_ actions: [[UInt8]: MirrorPlan.Action], concurrencyMax: Int) async throws {
        try await withThrowingTaskGroup(of: ([UInt8], Outcome).self) { group in
            var running = 0
            for (key, action) in actions {
                if running >= KeyWriter.window(atMost: concurrencyMax, after: keysWritten + keysDeleted),
                    let (key, outcome) = try await group.next()
                {
                    record(outcome, of: key)
                    running -= 1
                }
                try Task.checkCancellation()
                group.addTask { (key, try await self.perform(action, on: key)) }
                running += 1
            }
            for try await (key, outcome) in group { record(outcome, of: key) }
        }
    }

    private func record(_ outcome: Outcome, of key: [UInt8]) {
        switch outcome {
        case .written: keysWritten += 1
        case .deleted: keysDeleted += 1
        case .unchanged: break
        case .torn where isFollowing: break
        case .torn: _ = leftOut.add(keyFormat.show(stored: key), because: LeftOut.keptChanging)
        case .refused(let message):
            _ = leftOut.add("\(keyFormat.show(stored: key)) (\(message))", because: LeftOut.refused)
        }
    }

    private nonisolated func perform(_ action: MirrorPlan.Action, on key: [UInt8]) async throws -> Outcome {
        do {
            switch action {
            case .delete: return try await target.delete(key) ? .deleted : .unchanged
            case .copy: return try await copy(key)
            case .put(let value, let expiresAt):
                try await target.load(key, type: .string, elements: [ValueElement(value)], expiry: .init(expiresAt))
                return .written
            }
        } catch let error as ClientError {
            guard let message = KeyWriter.refusal(in: error) else { throw error }
            return .refused(message)
        }
    }

    private nonisolated func copy(_ key: [UInt8]) async throws -> Outcome {
        var pages = ValuePages { [source] cursor in
            try await ClusterSource.reading {
                try await source.page(of: key, cursor: cursor, size: ValuePages.pageElements)
            }
        }
        while let step = try await pages.next() {
            guard case .page(let page, let isFirst) = step else { return try await perform(.delete, on: key) }
            try await target.load(
                key,
                type: page.type,
                elements: page.elements,
                mode: isFirst ? .replace : .extend,
                expiry: KeyExpiry(page.expiresAt)
            )
        }
        return pages.isTorn ? .torn : .written
    }
}
