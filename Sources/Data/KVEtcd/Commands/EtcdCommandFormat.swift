package import KVBase
package import KVRequests

// The encoding of commands for the log and for other nodes. docs/formats/etcd.md

private enum CommandKind: UInt8 {
    case step, compact, grant, renew, revoke, timeToLive, leases, importing, state, events, expire, collect
    case deleteMany
}

private enum StepKind: UInt8 { case range, put, delete, transaction }

private enum ImportKind: UInt8 { case begin, add, finish, cancel }

extension EtcdCommand {
    /// Makes the request that runs this command in the keyspace of `slot`.
    package func request(in slot: Slot, _ consistency: Consistency = .linearizable) -> RequestBatch {
        var batch = RequestBatch()
        batch.etcd(isWrite ? .etcdWrite : .etcdRead, slot, consistency, needsNoRoom: needsNoRoom, encode)
        return batch
    }

    package func encode(into bytes: inout [UInt8]) {
        func begin(_ kind: CommandKind, _ numbers: Int64...) {
            bytes.append(kind.rawValue)
            for number in numbers { bytes.append(number: number) }
        }
        switch self {
        case .step(let step):
            begin(.step)
            step.encode(into: &bytes)
        case .compact(let revision, let isPhysical): begin(.compact, revision, isPhysical ? 1 : 0)
        case .grant(let lease, let seconds): begin(.grant, lease, seconds)
        case .renew(let lease): begin(.renew, lease)
        case .revoke(let lease): begin(.revoke, lease)
        case .timeToLive(let lease, let withKeys): begin(.timeToLive, lease, withKeys ? 1 : 0)
        case .leases: begin(.leases)
        case .importing(let id, let step):
            begin(.importing, id)
            step.encode(into: &bytes)
        case .state: begin(.state)
        case .events(let first, let keys):
            begin(.events, first)
            bytes.append(keys)
        case .expire(let lease, let renewal): begin(.expire, lease, renewal)
        case .collect(let garbage):
            begin(.collect)
            garbage.encode(into: &bytes)
        case .deleteMany(let keys, let bytesMax):
            begin(.deleteMany)
            bytes.append(keys)
            bytes.append(number: bytesMax)
        }
    }

    /// - Throws: a `DecodingError`.
    package init(decoding bytes: UnsafeRawBufferPointer) throws { self = try bytes.decoded(Self.read) }

    private static func read(_ reader: inout ByteReader) throws -> EtcdCommand {
        switch try reader.readCase() as CommandKind {
        case .step: .step(try EtcdStep(&reader, depth: 0))
        case .compact: .compact(revision: try reader.readNumber(), isPhysical: try reader.readFlag())
        case .grant: .grant(lease: try reader.readNumber(), seconds: try reader.readNumber())
        case .renew: .renew(lease: try reader.readNumber())
        case .revoke: .revoke(lease: try reader.readNumber())
        case .timeToLive: .timeToLive(lease: try reader.readNumber(), withKeys: try reader.readFlag())
        case .leases: .leases
        case .importing: .importing(id: try reader.readNumber(), try EtcdImportStep(&reader))
        case .state: .state
        case .events: .events(from: try reader.readNumber(), try reader.readKeys())
        case .expire: .expire(lease: try reader.readNumber(), renewal: try reader.readNumber())
        case .collect: .collect(try EtcdGarbage(&reader))
        case .deleteMany: .deleteMany(try reader.readKeys(), bytesMax: try reader.readCount())
        }
    }
}

extension EtcdStep {
    fileprivate func encode(into bytes: inout [UInt8]) {
        switch self {
        case .range(let range):
            bytes.append(StepKind.range.rawValue)
            range.encode(into: &bytes)
        case .put(let put):
            bytes.append(StepKind.put.rawValue)
            put.encode(into: &bytes)
        case .delete(let keys, let returnsPrevious):
            bytes.append(StepKind.delete.rawValue)
            bytes.append(keys)
            bytes.append(flags: returnsPrevious)
        case .transaction(let inner):
            bytes.append(StepKind.transaction.rawValue)
            bytes.append(list: inner.comparisons) { bytes, comparison in
                bytes.append(comparison.keys)
                bytes.append(comparison.target.rawValue)
                bytes.append(comparison.relation.rawValue)
                bytes.append(number: comparison.number)
                bytes.append(lengthPrefixed: comparison.value)
            }
            bytes.append(list: inner.success) { $1.encode(into: &$0) }
            bytes.append(list: inner.failure) { $1.encode(into: &$0) }
        }
    }

    fileprivate init(_ reader: inout ByteReader, depth: Int) throws {
        switch try reader.readCase() as StepKind {
        case .range: self = .range(try EtcdRange(&reader))
        case .put: self = .put(try EtcdPut(&reader))
        case .delete: self = .delete(try reader.readKeys(), returnsPrevious: try reader.readFlag())
        case .transaction:
            guard depth < EtcdLimits.depthMax else { throw reader.invalid("transactions nested too deeply") }
            let comparisons = try reader.readList {
                try EtcdComparison($0.readKeys(), $0.readCase(), $0.readCase(), $0.readNumber(), value: $0.readCopy())
            }
            let success = try reader.readList { try EtcdStep(&$0, depth: depth + 1) }
            let failure = try reader.readList { try EtcdStep(&$0, depth: depth + 1) }
            self = .transaction(EtcdTransaction(if: comparisons, then: success, else: failure))
        }
    }
}

extension EtcdRange {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(keys)
        bytes.append(flags: isSerializable, isKeysOnly, isCountOnly, knownCount != nil)
        bytes.append(order.rawValue)
        bytes.append(target.rawValue)
        bytes.append(numbers: limit, revision, modRevisionMin, modRevisionMax, createRevisionMin, createRevisionMax)
        if let knownCount { bytes.append(number: knownCount) }
    }

    fileprivate init(_ reader: inout ByteReader) throws {
        keys = try reader.readKeys()
        let flags = try reader.readFlags(count: 4)
        (isSerializable, isKeysOnly, isCountOnly) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
        (order, target) = (try reader.readCase(), try reader.readCase())
        (limit, revision) = (try reader.readNumber(), try reader.readNumber())
        (modRevisionMin, modRevisionMax) = (try reader.readNumber(), try reader.readNumber())
        (createRevisionMin, createRevisionMax) = (try reader.readNumber(), try reader.readNumber())
        if flags & 8 != 0 { knownCount = try reader.readCount() }
    }
}

extension EtcdPut {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(lengthPrefixed: key)
        bytes.append(lengthPrefixed: value)
        bytes.append(number: lease)
        bytes.append(flags: returnsPrevious, keepsValue, keepsLease)
    }

    fileprivate init(_ reader: inout ByteReader) throws {
        self.init(try reader.readCopy(), try reader.readCopy(), lease: try reader.readNumber())
        let flags = try reader.readFlags(count: 3)
        (returnsPrevious, keepsValue, keepsLease) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
    }
}

extension EtcdImportStep {
    fileprivate func encode(into bytes: inout [UInt8]) {
        switch self {
        case .begin: bytes.append(ImportKind.begin.rawValue)
        case .add(let leases, let keys):
            bytes.append(ImportKind.add.rawValue)
            bytes.append(list: leases) { $0.append(numbers: $1.id, $1.seconds) }
            bytes.append(list: keys) { bytes, key in
                key.put.encode(into: &bytes)
                bytes.append(numbers: key.createRevision, key.modRevision, key.version)
            }
        case .finish(let revision, let keyCount):
            bytes.append(ImportKind.finish.rawValue)
            bytes.append(numbers: revision, keyCount)
        case .cancel: bytes.append(ImportKind.cancel.rawValue)
        }
    }

    fileprivate init(_ reader: inout ByteReader) throws {
        switch try reader.readCase() as ImportKind {
        case .begin: self = .begin
        case .add:
            let leases = try reader.readList { try Lease(id: $0.readNumber(), seconds: $0.readNumber()) }
            let keys = try reader.readList {
                let put = try EtcdPut(&$0)
                let (created, changed) = (try $0.readNumber(), try $0.readNumber())
                return Key(put, createRevision: created, modRevision: changed, version: try $0.readNumber())
            }
            self = .add(leases: leases, keys: keys)
        case .finish: self = .finish(sourceRevision: try reader.readNumber(), keyCount: try reader.readNumber())
        case .cancel: self = .cancel
        }
    }
}
