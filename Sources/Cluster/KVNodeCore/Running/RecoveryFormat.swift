package import KVBase

/// The numbers in the file `RECOVERY` and in a coordinator's orders.
///
/// See docs/formats/recovery.md.
enum RecoveryFormat {
    static let fileName = "RECOVERY"
    static let version: UInt8 = 1
    static let fence: UInt8 = 1
    static let prepare: UInt8 = 2
    static let commit: UInt8 = 3
    static let lift: UInt8 = 4
}

extension NodeSettings {
    /// The path of the file that holds the node's `RecoveryRecord`.
    package var recoveryPath: String { dataDirectory + "/" + RecoveryFormat.fileName }
}

extension RecoveryRecord {
    package var encoded: [UInt8] {
        var bytes = [UInt8](fields: RecoveryFormat.version, cluster, ballot, survivors, awaitedIndex)
        bytes.append(bits: plan != nil, isCommitted)
        plan?.write(to: &bytes)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(bytes) { reader throws(DecodingError) in
            let version = try reader.readByte()
            guard version == RecoveryFormat.version else { throw .invalid(offset: 0, what: "version \(version)") }
            var record = RecoveryRecord(cluster: try reader.readCluster())
            record.ballot = try reader.readVarint()
            record.survivors = try reader.readIDs()
            record.awaitedIndex = try reader.readVarint()
            let (hasPlan, isCommitted, _) = try reader.readBits()
            if hasPlan { (record.plan, record.isCommitted) = (try RecoveryPlan(&reader), isCommitted) }
            let end = reader.offset
            guard try reader.readLittleEndian() == CRC32C.checksum(Array(bytes[..<end])), reader.isAtEnd else {
                throw .invalid(offset: end, what: "checksum")
            }
            return record
        }
    }
}

extension RecoveryOrder {
    package var encoded: [UInt8] {
        switch self {
        case .fence(let ballot, let survivors): [UInt8](fields: RecoveryFormat.fence, ballot, survivors)
        case .prepare(let plan): [UInt8](fields: RecoveryFormat.prepare, plan)
        case .commit(let ballot): [UInt8](fields: RecoveryFormat.commit, ballot)
        case .lift(let ballot): [UInt8](fields: RecoveryFormat.lift, ballot)
        }
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) -> RecoveryOrder in
            switch try reader.readByte() {
            case RecoveryFormat.fence: return .fence(ballot: try reader.readVarint(), survivors: try reader.readIDs())
            case RecoveryFormat.prepare: return .prepare(try RecoveryPlan(&reader))
            case RecoveryFormat.commit: return .commit(ballot: try reader.readVarint())
            case RecoveryFormat.lift: return .lift(ballot: try reader.readVarint())
            case let kind: throw .invalid(offset: 0, what: "order \(kind)")
            }
        }
    }
}

extension RecoveryPlan: EncodedField {
    package func write(to bytes: inout [UInt8]) {
        bytes.append(fields: cluster, ballot, term, firstNewReplica, commands)
        bytes.append(table: steps) { bytes, own in
            bytes.append(table: own) { $0.append(fields: $1.standsAlone, $1.end) }
        }
    }

    fileprivate init(_ reader: inout ByteReader) throws(DecodingError) {
        self.init(cluster: try reader.readCluster(), steps: [:])
        (ballot, term, firstNewReplica) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
        for _ in 0..<(try reader.readListCount()) { commands.append(Array(try reader.readLengthPrefixed())) }
        for _ in 0..<(try reader.readListCount()) {
            let node: NodeID = try reader.readID()
            var own: [GroupID: Step] = [:]
            for _ in 0..<(try reader.readListCount()) {
                let group: GroupID = try reader.readID()
                own[group] = Step(standsAlone: try reader.readFlag(), end: try reader.readVarint())
            }
            steps[node] = own
        }
    }
}
