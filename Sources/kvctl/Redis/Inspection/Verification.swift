import KVBase
import KVClient
import KVRedisFormat

/// Compares a Redis source with the cluster, one page of keys at a time.
///
/// The first pass lists the cluster, and compares each key with Redis. The second pass lists Redis, and finds the keys
/// that the cluster lacks.
final class Verification {
    struct Report: InspectionReport {
        struct Entry: Encodable {
            let key: JSONBytes
            let database: UInt64
            let difference: Fingerprint.Difference
        }

        /// The maximum length of `differences`.
        static let entriesMax = 10_000

        var keysCompared = 0
        var keysDiffering = 0
        var differences: [Entry] = []

        var text: String { "keys compared   \(keysCompared)\nkeys differing  \(keysDiffering)\n" }

        var failure: CtlFailure? {
            guard keysDiffering > 0 else { return nil }
            let remedy = "if the writers have stopped, import again, with --delete-others to remove extra keys"
            return CtlFailure(.partial, "differs", "found a difference in \(counted(keysDiffering, "key")); \(remedy)")
        }
    }

    /// How far the clocks of Redis, the cluster and this host may be apart, in milliseconds.
    private static let clockMargin: UInt64 = 2_000
    /// Limits concurrent reads of collections, since each holds a page in memory.
    private static let collectionReadsMax = 16
    /// The number of keys that are read again together, which must be quick compared with `clockMargin`.
    private static let secondLookKeysMax = 64

    private let source: RedisSource
    private let target: BlockingTarget
    private let scope: ImportScope
    private let keyFormat: KeyFormat
    /// Whether each key that differs is printed as soon as it is found.
    private let printsKeys: Bool
    private var expiryTolerance: UInt64 = 0
    private var report = Report()
    private var line = ProgressLine(unit: "keys")

    init(_ source: RedisSource, _ target: BlockingTarget, scope: ImportScope, keyFormat: KeyFormat, printsKeys: Bool) {
        (self.source, self.target, self.scope) = (source, target, scope)
        (self.keyFormat, self.printsKeys) = (keyFormat, printsKeys)
    }

    func run() throws -> Report {
        defer { line.end() }
        // Before Redis 7.0, expiries are read as durations, so they vary by the network's delay.
        let command = try source.links.using(source.layout.masters[0].endpoint) { try $0.expiryCommand() }
        expiryTolerance = command == "PTTL" ? Self.clockMargin : 0
        // Refuse a replica that is cut off before the first pass reports its differences.
        for master in source.layout.masters { _ = try source.links.using(master.endpoint) { try $0.currentHistory() } }
        try source.whileAtRest(remedy: "verify again when no slots move") {
            try target.forEachPage(in: scope, of: source, keysOnly: false) { rows in
                report.keysCompared += rows.count
                let keys = try differences(in: rows.map(\.key), listed: rows).map(\.key)
                try lookAgain(at: keys)
            }
            try source.forEachPage(in: scope, findMissing)
        }
        return report
    }

    private func findMissing(in database: UInt64, _ names: [[UInt8]]) throws {
        var keys: [[UInt8]] = []
        for name in names {
            if case .stored(let key) = scope.place(of: name, in: database), key.count <= Limits.keyBytesMax {
                keys.append(key)
            } else {
                report.keysCompared += 1
                record(.missing, name, in: database)
            }
        }
        let exist = try target.map(keys, concurrencyMax: 1_000) { client, key in
            try await Self.unlessRefused { try await client.execute([Array("EXISTS".utf8), key], isRead: true) }
                == .integer(1)
        }
        let absent = zip(keys, exist).filter { !$1 }.map(\.0)
        report.keysCompared += absent.count
        try lookAgain(at: absent)
    }

    /// Reports the keys that still differ when both sides are read within a short time.
    private func lookAgain(at keys: [[UInt8]]) throws {
        for start in stride(from: 0, to: keys.count, by: Self.secondLookKeysMax) {
            for (key, difference) in try differences(in: Array(keys[start...].prefix(Self.secondLookKeysMax))) {
                record(difference, Array(Database.name(of: key)), in: UInt64(Database(of: key).number))
            }
        }
        line.show(count: UInt64(report.keysCompared), position: 0)
    }

    /// Compares stored keys; the short strings among the `listed` rows need not be read from the cluster again.
    private func differences(
        in keys: [[UInt8]],
        listed: [ScanPage.Row] = []
    ) throws -> [(key: [UInt8], difference: Fingerprint.Difference)] {
        let horizon = wallClockMilliseconds() + Self.clockMargin
        var copies: [[UInt8]: Fingerprint] = [:]
        for row in listed where row.hasValue {
            copies[row.key] = Fingerprint(.string, expiresAt: row.expiresAt, horizon: horizon)
            copies[row.key]?.add([ValueElement(row.value)])
        }
        // Each long string is held in memory whole, so they are read one at a time.
        for key in listed.filter({ $0.omittedValueBytes > 0 }).map(\.key) {
            copies[key] = try target.wait { client in
                guard let first = try await client.page(ofLongString: key, .linearizable) else { return nil }
                return try await Self.fingerprint(of: key, client, horizon: horizon, first: first)
            }
        }
        let unread = keys.filter { copies[$0] == nil }
        let read = try target.map(unread, concurrencyMax: Self.collectionReadsMax) {
            try await Self.fingerprint(of: $1, $0, horizon: horizon)
        }
        for (key, copy) in zip(unread, read) { copies[key] = copy }
        var found: [[UInt8]: Fingerprint.Difference] = [:]
        for (database, keys) in Dictionary(grouping: keys, by: { Database(of: $0) }) {
            try source.read(keys.map { Array(Database.name(of: $0)) }, in: UInt64(database.number)) { name, value in
                let key = database.stored(name)
                found[key] = try difference(value, copies[key], horizon: horizon)
            }
        }
        return keys.compactMap { key in found[key].map { (key, $0) } }
    }

    private func difference(
        _ value: SourceValue?,
        _ copy: Fingerprint?,
        horizon: UInt64
    ) throws -> Fingerprint.Difference? {
        var original: Fingerprint?
        var isSupported = true
        try value?.forEachItem { item in
            switch item {
            case .part(let part):
                original = original ?? Fingerprint(KeyType(part.type), expiresAt: part.key.expiresAt, horizon: horizon)
                original?.add(part.valueElements)
            case .attachment: break
            default: isSupported = false
            }
        }
        guard isSupported else { return copy == nil ? .missing : .value }
        return Fingerprint.difference(source: original, target: copy, toleranceMilliseconds: expiryTolerance)
    }

    private static func fingerprint(
        of key: [UInt8],
        _ client: KVClient,
        horizon: UInt64,
        first: ValuePage? = nil
    ) async throws -> Fingerprint? {
        try await unlessRefused {
            var pages = ValuePages(key: key, client, .linearizable, first: first)
            var fingerprint: Fingerprint?
            while let step = try await pages.next() {
                guard case .page(let page, let isFirst) = step else { return nil }
                if isFirst { fingerprint = Fingerprint(page.type, expiresAt: page.expiresAt, horizon: horizon) }
                fingerprint?.add(page.elements)
            }
            return fingerprint
        }
    }

    /// Returns nil if the cluster refuses the key, for example for its length; such a key cannot exist there.
    private static func unlessRefused<Value>(_ read: () async throws -> Value?) async throws -> Value? {
        do { return try await read() } catch let error as ClientError {
            if case .httpStatus(let status, _) = error, [400, 413, 414, 431].contains(status) { return nil }
            guard KeyWriter.refusal(in: error) != nil else { throw error }
            return nil
        }
    }

    private func record(_ difference: Fingerprint.Difference, _ name: [UInt8], in database: UInt64) {
        report.keysDiffering += 1
        if printsKeys {
            line.end()
            write("\(difference.rawValue)\t\(database)\t\(keyFormat.show(name))\n")
        } else if report.differences.count < Report.entriesMax {
            report.differences.append(.init(key: JSONBytes(name), database: database, difference: difference))
        }
    }
}
