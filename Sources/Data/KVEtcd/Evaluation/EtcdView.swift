package import KVBase

/// Reads the keys and leases of a keyspace.
package final class EtcdView {
    /// The work charged for each key in addition to its length, in bytes.
    static let keyOverheadBytes = 48
    private static let cursorBytes = 1 << 10

    package internal(set) var state: EtcdState
    let rows: any EtcdRowSource
    let format: EtcdRowFormat
    let plantedBugs: PlantedBugs
    /// Whether a replica is applying the command; if so, even keys that are merely visited count towards the work
    /// limit.
    var isApplying = false
    /// The bytes that the current command has read and written; all replicas compute the same number.
    var workBytes = 0

    package init(_ rows: any EtcdRowSource, slot: Slot, plantedBugs: PlantedBugs = []) throws {
        (self.rows, self.plantedBugs, format) = (rows, plantedBugs, EtcdRowFormat(slot))
        state = try rows.row(format.state)?.decoded(EtcdState.init) ?? EtcdState(unusedAt: rows.firstRevision)
    }

    /// Answers a command that is not a write.
    ///
    /// - Throws: the errors of the row source, or a `DecodingError` for a damaged row.
    package func answer(_ command: EtcdCommand) throws -> EtcdResult {
        var result = EtcdResult(revision: state.revision, compacted: state.compacted)
        workBytes = 0
        do {
            switch command {
            case .state: result.details = state.encoded
            case _ where state.isImporting: throw EtcdRefusal.importRunning
            case .step(.range(let range)):
                let read = try RangeRead(range, self, isLaterPart: range.knownCount == 0)
                try read.run(mayCut: true, into: &result.message)?.encode(into: &result.details)
            case .step(let step): result.message = try StepRun(view: self, editor: nil).run(step)
            case .events(let first, let keys): try EtcdEventPage(from: first, keys, self).encode(into: &result.details)
            case .timeToLive(let id, let withKeys):
                let lease = try lease(id)
                result.details = lease?.encoded ?? []
                result.message.append(field: 2, id)
                result.message.append(field: 4, lease?.seconds ?? 0)
                for key in withKeys ? try keys(ofLease: id) : [] { result.message.append(field: 5, bytes: key) }
            case .leases:
                for (id, _) in try leases() {
                    var status: [UInt8] = []
                    status.append(field: 1, id)
                    result.message.append(field: 2, bytes: status)
                }
            default: throw DecodingError.misplacedCommand
            }
        } catch let refusal as EtcdRefusal {
            (result.refusal, result.message) = (refusal, [])
        }
        return result
    }

    func charge(_ bytes: Int) throws(EtcdRefusal) {
        workBytes += bytes + Self.keyOverheadBytes
        if workBytes > EtcdLimits.workBytesMax { throw isApplying ? .transactionTooLarge : .responseTooLarge }
    }

    /// Opens a cursor.
    ///
    /// While an entry is being applied, this searches all staged rows, and so counts as work even for an empty range.
    func cursor(from start: [UInt8], below end: [UInt8]) throws -> any EtcdCursor {
        if let staged = rows as? StagedEtcdRows { try charge(Self.cursorBytes + staged.writes.count) }
        return try rows.cursor(from: start, below: end)
    }

    // MARK: Keys

    func head(of key: [UInt8]) throws -> EtcdHead? {
        key.count > EtcdLimits.keyBytesMax ? nil : try rows.row(format.live(key))?.decoded(EtcdHead.init)
    }

    func value(of head: EtcdHead) throws -> ArraySlice<UInt8> {
        guard head.valueBytes > 0 else { return [] }
        guard let row = try rows.row(format.change(head.place)), row.count > head.valueBytes else {
            throw DecodingError.invalid(offset: 0, what: "a missing value of etcd revision \(head.place.revision)")
        }
        return row.suffix(head.valueBytes)
    }

    /// Reads a value, and counts it as work.
    func chargedValue(of head: EtcdHead) throws -> ArraySlice<UInt8> {
        try charge(head.valueBytes)
        return try value(of: head)
    }

    // MARK: Leases

    func lease(_ id: Int64) throws -> EtcdLease? { try rows.row(format.lease(id))?.decoded(EtcdLease.init) }

    package func leases() throws -> [(id: Int64, lease: EtcdLease)] {
        try list(under: format.start(.lease)) { if case .lease(let id, let lease) = $0 { (id, lease) } else { nil } }
    }

    func keys(ofLease id: Int64) throws -> [[UInt8]] {
        try list(under: format.attachment([], to: id)) { if case .attachment(let key, _) = $0 { key } else { nil } }
    }

    private func list<Item>(under prefix: [UInt8], _ take: (EtcdRow) -> Item?) throws -> [Item] {
        let cursor = try cursor(from: prefix, below: EtcdKeyRange(prefix: prefix).end)
        var items: [Item] = []
        while let item = try cursor.decodedRow().flatMap(take) {
            items.append(item)
            try cursor.next()
        }
        return items
    }
}

extension DecodingError {
    static let misplacedCommand = invalid(offset: 0, what: "an etcd command that contradicts its operation")
}
