import KVBase
import KVNodeCore
import KVReplication

// The encoding of the answer to a peer call whose topic is `recoverySurvey`. See docs/formats/recovery.md.

extension NodeSurvey {
    /// The question that asks for `copies` too; a node of level 13 sends no payload, and ignores it.
    static let question: [UInt8] = [1]

    var encoded: [UInt8] {
        var bytes = [UInt8](fields: node, incarnation, record.encoded, connected, isBusy)
        bytes.append(table: replicas) { $1.write(to: &$0) }
        guard let copies else { return bytes }
        bytes.append(list: copies) { $0.append(fields: $1.name) }
        bytes.append(fields: conflicts, pointTime, initialShardCount)
        bytes.append(table: replicas) { $1.termStarts.write(to: &$0) }
        return bytes
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var survey = NodeSurvey(
                node: try reader.readID(),
                incarnation: Incarnation(try reader.readLittleEndian()),
                record: try RecoveryRecord(decoding: Array(try reader.readLengthPrefixed())),
                connected: try reader.readIDs(),
                isBusy: try reader.readFlag()
            )
            for _ in 0..<(try reader.readListCount()) {
                let group: GroupID = try reader.readID()
                survey.replicas[group] = try ReplicaSurvey(&reader)
            }
            guard !reader.isAtEnd else { return survey }
            survey.copies = []
            for _ in 0..<(try reader.readListCount()) {
                guard let copy = TabletCopy(name: try reader.readText()) else {
                    throw .invalid(offset: reader.offset, what: "the name of a tablet")
                }
                survey.copies?.append(copy)
            }
            survey.conflicts = try reader.readTable { reader throws(DecodingError) in try reader.readVarint() }
            (survey.pointTime, survey.initialShardCount) = (try reader.readVarint(), try reader.readVarint())
            for _ in 0..<(try reader.readListCount()) {
                let (group, starts): (GroupID, TermStarts) = (try reader.readID(), try TermStarts(&reader))
                survey.replicas[group]?.termStarts = starts
            }
            return survey
        }
    }
}

extension ReplicaSurvey {
    fileprivate func write(to bytes: inout [UInt8]) {
        bytes.append(fields: summary.encoded, term, heldIndex, commitIndex, controllerIndex, lowestPeerReplica)
        bytes.append(bits: isIntact, isServing, isChangingMembers)
        bytes.append(bits: standbyIndex != nil)
        if let standbyIndex { bytes.append(fields: standbyIndex) }
        bytes.append(table: tablets) { bytes, tablet in
            bytes.append(fields: tablet.epoch)
            bytes.append(bits: tablet.isFrozen, tablet.isReleased, tablet.slots != nil)
            if let slots = tablet.slots { bytes.append(slotRange: slots) }
        }
        bytes.append(list: orders) {
            $0.append(fields: $1.before.term, $1.before.index, $1.before.milliseconds, $1.payload)
        }
    }

    fileprivate init(_ reader: inout ByteReader) throws(DecodingError) {
        self.init(summary: try SurvivingReplica(decoding: Array(try reader.readLengthPrefixed())))
        (term, heldIndex, commitIndex) = (try reader.readVarint(), try reader.readVarint(), try reader.readVarint())
        (controllerIndex, lowestPeerReplica) = (try reader.readVarint(), try reader.readVarint())
        (isIntact, isServing, isChangingMembers) = try reader.readBits()
        if try reader.readFlag() { standbyIndex = try reader.readVarint() }
        for _ in 0..<(try reader.readListCount()) {
            let (shard, epoch): (ShardID, Epoch) = (try reader.readID(), try reader.readID())
            let (isFrozen, isReleased, isSplit) = try reader.readBits()
            let slots = isSplit ? try reader.readSlotRange() : nil
            tablets[shard] = Tablet(epoch: epoch, slots: slots, isFrozen: isFrozen, isReleased: isReleased)
        }
        for _ in 0..<(try reader.readListCount()) {
            let before = LogEnd(
                term: try reader.readVarint(),
                index: try reader.readVarint(),
                milliseconds: try reader.readVarint()
            )
            guard let order = Order(Array(try reader.readLengthPrefixed()), after: before) else {
                throw .invalid(offset: reader.offset, what: "an entry that orders nothing")
            }
            orders.append(order)
        }
    }
}
