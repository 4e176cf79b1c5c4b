import KVBase
import KVReplication
import KVShard

// The standby's file, and the payloads of its calls. docs/formats/standby.md

enum StandbyFormat {
    static let fileName = "standby"
    static let fileVersion: UInt8 = 2
    /// The version without a horizon and conflicts.
    static let fileVersionOfLevel13: UInt8 = 1
}

extension StandbyRecord {
    var encoded: [UInt8] {
        var body = [UInt8](fields: StandbyFormat.fileVersion, cluster, roster, learners, doubt ?? "")
        body.append(ifPresent: point)
        body.append(fields: horizon)
        body.append(table: conflicts) { $0.append(fields: $1.text, $1.forkTime) }
        if let loss { body.append(fields: loss.groups.ordered(), loss.mayIncludeTablets) }
        var bytes: [UInt8] = []
        bytes.append(littleEndian: CRC32C.checksum(body))
        return bytes + body
    }

    init(decoding bytes: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(bytes) { reader throws(DecodingError) in
            let checksum: UInt32 = try reader.readLittleEndian()
            guard checksum == CRC32C.checksum(Array(bytes.dropFirst(4))) else {
                throw .invalid(offset: 0, what: "a wrong checksum")
            }
            let version = try reader.readByte()
            guard [StandbyFormat.fileVersion, StandbyFormat.fileVersionOfLevel13].contains(version) else {
                throw .invalid(offset: 4, what: "version \(version)")
            }
            var record = try StandbyRecord(
                cluster: reader.readCluster(),
                roster: reader.readRoster(),
                learners: reader.readTable { reader throws(DecodingError) in try reader.readID() },
                doubt: reader.readReason(),
                point: reader.readPoint()
            )
            guard version == StandbyFormat.fileVersion else {
                if record.roster.hasFurtherGroups { record.doubt = record.doubt ?? "it has had no common cut yet" }
                return record
            }
            record.horizon = try reader.readVarint()
            record.conflicts = try reader.readTable { reader throws(DecodingError) in
                Conflict(text: try reader.readText(), forkTime: try reader.readVarint())
            }
            guard !reader.isAtEnd else { return record }
            record.loss = try StandbyLoss(
                groups: Set(reader.readIDs() as [GroupID]),
                mayIncludeTablets: reader.readFlag()
            )
            return record
        }
    }
}

extension ProgressNotice {
    var encoded: [UInt8] {
        var bytes = [UInt8](fields: isComplete)
        bytes.append(list: replicas) { bytes, replica in
            let prefix = replica.prefix
            bytes.append(varints: UInt64(replica.group.rawValue), replica.id.rawValue, prefix.index)
            bytes.append(varints: prefix.closedRound.generation, prefix.closedRound.counter)
            bytes.append(table: prefix.stages) { bytes, stage in
                bytes.append(varint: stage.epoch.rawValue)
                bytes.append(stage.phase.rawValue)
            }
            prefix.removedGroups.ordered().write(to: &bytes)
            bytes.append(ifPresent: replica.awaited)
        }
        bytes.append(fields: horizon)
        for replica in replicas {
            bytes.append(fields: replica.storedIndex, replica.hasConflict, replica.prefix.released.ordered())
        }
        bytes.append(fields: pointIndexes, durablePointIndexes, isDispensable)
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var notice = try ProgressNotice(
                isComplete: reader.readFlag(),
                replicas: reader.readItems { reader throws(DecodingError) in
                    try Replica(
                        group: reader.readID(),
                        id: reader.readID(),
                        prefix: reader.readPrefix(),
                        awaited: reader.readFlag() ? reader.readID() as GroupID : nil
                    )
                }
            )
            notice.horizon = try reader.readVarint()
            for position in notice.replicas.indices {
                notice.replicas[position].storedIndex = try reader.readVarint()
                notice.replicas[position].hasConflict = try reader.readFlag()
                notice.replicas[position].prefix.released = Set(try reader.readIDs() as [ShardID])
            }
            (notice.pointIndexes, notice.durablePointIndexes) = (try reader.readIndexes(), try reader.readIndexes())
            notice.isDispensable = try reader.readFlag()
            return notice
        }
    }
}

extension StandbyPoll {
    var encoded: [UInt8] {
        var bytes = [UInt8](fields: rosterIndex)
        bytes.append(ifPresent: report.point)
        bytes.append(fields: report.lag, report.hindrance, report.inconsistency)
        bytes.append(fields: report.conflict, report.isReplaced, report.isNeeded, report.releasedReplicas != nil)
        if let released = report.releasedReplicas { bytes.append(table: released) { $0.append(fields: $1) } }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            let rosterIndex = try reader.readVarint()
            var report = try StandbyReport(
                point: reader.readFlag() ? reader.readVarint() : nil,
                lag: reader.readVarint(),
                hindrance: reader.readText(),
                inconsistency: reader.readText()
            )
            report.conflict = try reader.readText()
            (report.isReplaced, report.isNeeded) = (try reader.readFlag(), try reader.readFlag())
            if try reader.readFlag() {
                report.releasedReplicas = try reader.readTable { reader throws(DecodingError) in
                    try reader.readIDs() as [ReplicaID]
                }
            }
            return StandbyPoll(rosterIndex: rosterIndex, report: report)
        }
    }
}

extension PollAnswer {
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(ifPresent: roster)
        bytes.append(list: replicas) { bytes, replica in
            bytes.append(fields: replica.group, replica.id, replica.term, replica.lead != nil)
            if let lead = replica.lead { bytes.append(fields: lead.commitIndex, lead.voters, lead.outgoing) }
        }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            try PollAnswer(
                roster: reader.readFlag() ? reader.readRoster() : nil,
                replicas: reader.readItems { reader throws(DecodingError) in
                    var replica = try Replica(group: reader.readID(), id: reader.readID(), term: reader.readVarint())
                    guard try reader.readFlag() else { return replica }
                    let commit = try reader.readVarint()
                    replica.lead = try Lead(commitIndex: commit, voters: reader.readIDs(), outgoing: reader.readIDs())
                    return replica
                }
            )
        }
    }
}

extension CutAnswer {
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(list: replicas) {
            $0.append(fields: $1.group, $1.node, $1.id, $1.appliedIndex, $1.commitIndex, $1.appliedTime)
        }
        bytes.append(fields: isAtRest, announced, heard, groups, doubt ?? "")
        bytes.append(ifPresent: point)
        bytes.append(fields: horizon, awaitsHorizon, lastTimes)
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var answer = try CutAnswer(
                replicas: reader.readItems { reader throws(DecodingError) in
                    try SettledStandby.Replica(
                        group: reader.readID(),
                        node: reader.readID(),
                        id: reader.readID(),
                        appliedIndex: reader.readVarint(),
                        commitIndex: reader.readVarint(),
                        appliedTime: reader.readVarint()
                    )
                },
                isAtRest: reader.readFlag(),
                announced: reader.readIndexes(),
                heard: reader.readIndexes(),
                groups: reader.readIDs(),
                doubt: reader.readReason(),
                point: reader.readPoint()
            )
            (answer.horizon, answer.awaitsHorizon) = (try reader.readVarint(), try reader.readFlag())
            answer.lastTimes = try reader.readIndexes()
            return answer
        }
    }
}

extension HistoryCheck {
    var encoded: [UInt8] {
        var bytes = [UInt8](fields: group, replica, term, index, entryTerm, fingerprint != nil)
        if let fingerprint { bytes.append(fields: fingerprint.time, fingerprint.checksum) }
        bytes.append(fields: loggedTime, appliedTime, pointTime)
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            try HistoryCheck(
                group: reader.readID(),
                replica: reader.readID(),
                term: reader.readVarint(),
                index: reader.readVarint(),
                entryTerm: reader.readVarint(),
                fingerprint: reader.readFlag()
                    ? Fingerprint(time: reader.readVarint(), checksum: reader.readVarint())
                    : nil,
                loggedTime: reader.readVarint(),
                appliedTime: reader.readVarint(),
                pointTime: reader.readVarint()
            )
        }
    }
}

extension StandbyRoster: EncodedField {
    func write(to bytes: inout [UInt8]) {
        bytes.append(fields: index, nodes)
        bytes.append(table: groups) { bytes, seats in
            bytes.append(list: seats) { $0.append(fields: $1.replica, $1.node, $1.isLeaving) }
        }
        coordinator.write(to: &bytes)
    }
}

extension RecoveryPoint: EncodedField {
    func write(to bytes: inout [UInt8]) { bytes.append(fields: milliseconds, indexes) }
}

extension [UInt8] {
    fileprivate mutating func append(ifPresent field: (some EncodedField)?) {
        append(field == nil ? 0 : 1)
        field?.write(to: &self)
    }
}

extension ByteReader {
    fileprivate mutating func readItems<Item>(
        _ read: (inout ByteReader) throws(DecodingError) -> Item
    ) throws(DecodingError) -> [Item] {
        var items: [Item] = []
        for _ in 0..<(try readListCount()) { items.append(try read(&self)) }
        return items
    }

    mutating func readTable<ID: RawRepresentable & Hashable, Value>(
        _ read: (inout ByteReader) throws(DecodingError) -> Value
    ) throws(DecodingError) -> [ID: Value] where ID.RawValue: FixedWidthInteger {
        var table: [ID: Value] = [:]
        for _ in 0..<(try readListCount()) {
            let id: ID = try readID()
            table[id] = try read(&self)
        }
        return table
    }

    fileprivate mutating func readIndexes() throws(DecodingError) -> [GroupID: LogIndex] {
        try readTable { reader throws(DecodingError) in try reader.readVarint() }
    }

    fileprivate mutating func readReason() throws(DecodingError) -> String? {
        let text = try readText()
        return text.isEmpty ? nil : text
    }

    fileprivate mutating func readPoint() throws(DecodingError) -> RecoveryPoint? {
        try readFlag() ? RecoveryPoint(milliseconds: readVarint(), indexes: readIndexes()) : nil
    }

    fileprivate mutating func readRoster() throws(DecodingError) -> StandbyRoster {
        try StandbyRoster(
            index: readVarint(),
            nodes: readIDs(),
            groups: readTable { reader throws(DecodingError) in
                try reader.readItems { reader throws(DecodingError) in
                    try StandbyRoster.Seat(
                        replica: reader.readID(),
                        node: reader.readID(),
                        isLeaving: reader.readFlag()
                    )
                }
            },
            coordinator: readID()
        )
    }

    fileprivate mutating func readPrefix() throws(DecodingError) -> AppliedPrefix {
        try AppliedPrefix(
            index: readVarint(),
            closedRound: RoundID(generation: readVarint(), counter: readVarint()),
            stages: readTable { reader throws(DecodingError) in
                let (epoch, number) = (Epoch(try reader.readVarint()), try reader.readByte())
                guard let phase = ShardStage.Phase(rawValue: number) else {
                    throw .invalid(offset: reader.offset - 1, what: "phase \(number) of a shard")
                }
                return ShardStage(epoch, phase)
            },
            removedGroups: Set(readIDs() as [GroupID])
        )
    }
}

extension HistoryCheck.Answer {
    var encoded: [UInt8] {
        var bytes = [UInt8](fields: verdict.rawValue, forkTime)
        termStarts.write(to: &bytes)
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            let code = try reader.readByte()
            guard let verdict = HistoryCheck.Verdict(rawValue: code) else {
                throw .invalid(offset: 0, what: "verdict \(code)")
            }
            return Self(verdict: verdict, forkTime: try reader.readVarint(), termStarts: try TermStarts(&reader))
        }
    }
}
