import KVBase
import KVEtcd

/// The decoded key of an etcd keyspace's row.
///
/// Decoding needs no value, because deletions and the key bounds of tables have none.
package struct EtcdRowName: Equatable, Sendable {
    let kind: EtcdRowFormat.Kind
    private let stored: [UInt8]

    init?(_ stored: [UInt8]) {
        guard let kind = stored.dropFirst(EtcdRowFormat.headerBytes - 1).first.flatMap(EtcdRowFormat.Kind.init)
        else { return nil }
        (self.kind, self.stored) = (kind, stored)
    }

    var fields: [(String, JSONValue)] { [("etcd", .text("\(kind)")), ("slot", .number(slot))] + parts }

    func text(_ keyFormat: KeyFormat) -> String { "(etcd, slot \(slot)) \(kind)" + keyFormat.show(details: parts) }

    private var slot: UInt64 { Self.number(stored[1..<3]) }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }

    private var parts: [(String, JSONValue)] {
        let rest = stored.dropFirst(EtcdRowFormat.headerBytes)
        let (first, following) = (Self.number(rest.prefix(8)), rest.dropFirst(8))
        switch kind {
        case .state: return []
        case .live: return [("name", .bytes(Array(rest)))]
        case .lease: return [("id", .lease(Int64(bitPattern: first)))]
        case .attachment: return [("name", .bytes(Array(following))), ("lease", .lease(Int64(bitPattern: first)))]
        case .change: return [("revision", .number(first)), ("position", .number(Self.number(following)))]
        case .old:
            // Each zero of the name is followed by an escape byte.
            let escaped = rest.dropLast(10)
            let name = zip([1] + escaped, escaped).filter { $0.0 != 0 }.map(\.1)
            return [("name", .bytes(name)), ("until", .number(Self.number(rest.suffix(8))))]
        }
    }

    // MARK: The row's value

    /// Describes the row without revealing a user's value.
    func description(of value: [UInt8], _ keyFormat: KeyFormat) -> RoundRow.Description {
        do {
            let details = try row(value).details
            return (details, keyFormat.show(details: details))
        } catch {
            return ([("problem", .text("\(error)"))], " (unreadable: \(error))")
        }
    }

    /// Shows the user's value, if the row has one; nil if the row can only be shown as bytes.
    func content(of value: [UInt8], _ keyFormat: KeyFormat) -> RoundRow.Description? {
        guard let row = try? row(value) else { return nil }
        guard case .change(_, let change) = row, let head = change.head else { return ([], "") }
        let bytes = Array(value.suffix(head.valueBytes))
        return ([("value", .bytes(bytes))], "  " + keyFormat.show(bytes))
    }

    private func row(_ value: [UInt8]) throws -> EtcdRow {
        try stored.withUnsafeBytes { key in try value.withUnsafeBytes { try EtcdRow(key: key, value: $0) } }
    }
}

extension EtcdRow {
    fileprivate var details: [(String, JSONValue)] {
        switch self {
        case .attachment: []
        case .live(_, let head), .old(_, _, let head): head.details
        case .lease(_, let lease):
            [
                ("seconds", .signed(lease.seconds)), ("renewal", .signed(lease.renewal)),
                ("keys", .signed(lease.keyCount)),
            ]
        case .change(_, let change):
            [("event", .text(change.head == nil ? "delete" : "put")), ("name", .bytes(change.key))]
                + (change.head?.details ?? [])
        case .state(let state):
            [
                ("revision", .signed(state.revision)), ("compacted", .signed(max(0, state.compacted))),
                ("keys", .signed(state.keyCount)), ("leases", .signed(state.leaseCount)),
            ] + (state.isImporting ? [("import", .text("unfinished"))] : [])
        }
    }
}

extension EtcdHead {
    fileprivate var details: [(String, JSONValue)] {
        [
            ("createRevision", .signed(createRevision)), ("modRevision", .signed(place.revision)),
            ("version", .signed(version)), ("length", .count(valueBytes)),
        ] + (lease == 0 ? [] : [("lease", .lease(lease))])
    }
}

extension JSONValue {
    static func signed(_ number: Int64) -> JSONValue { number < 0 ? .text("\(number)") : .number(UInt64(number)) }

    /// A lease's id in hexadecimal, as etcdctl prints it.
    static func lease(_ id: Int64) -> JSONValue { .text(hexadecimal(UInt64(bitPattern: id))) }
}
