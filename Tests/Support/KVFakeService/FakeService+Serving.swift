import KVAdminModel
import KVBase
import KVRequests
import KVService

/// A reply that owns its bytes.
struct FakeReply: Sendable {
    var outcome: Reply.Outcome
    var version: UInt64 = 0
    var expiresAt: UInt64 = 0
    var integer: Int64 = 0
    var value: [UInt8]?
    var type = ValueType.string
    var error: ServiceError?

    func hand(to sink: any ReplySink, _ tag: UInt64) { lend { sink.complete(tag, $0) } }

    func lend(_ body: (borrowing Reply) -> Void) {
        OwnedReply(outcome, version: version, expiresAt: expiresAt, integer: integer, value: value, type: type).lend {
            var reply = copy $0
            reply.error = error
            body(reply)
        }
    }
}

extension FakeService.State {
    mutating func serve(_ bytes: UnsafeRawBufferPointer, isInParts: Bool = true) -> FakeReply {
        if let error { return FakeReply(outcome: .failed, error: error) }
        do {
            let request = try Request(bytes)
            switch request.body {
            case .collection(let collection):
                return try serve(collection, request, isInParts: isInParts && !collection.command.isWrite)
            case .readOn(let number): return try readOn(number)
            default: return serve(request, isInParts: isInParts)
            }
        } catch {
            return failure(.internalError, "\(error)")
        }
    }

    mutating func serve(_ request: Request, isInParts: Bool = false) -> FakeReply {
        if request.operation.isCompound || request.operation == .collectionRead { return serveCompound(request) }
        do {
            if let reply = try serveLongString(request, isInParts: isInParts) { return reply }
        } catch {
            return failure(.internalError, "\(error)")
        }
        let key = Array(request.key)
        if self.row(of: key[...]) == nil { rows[key] = nil }
        let row = rows[key].map { request.flags.contains(.returnPrevious) ? whole($0, of: key) : $0 }
        let takesAnyType = [.head, .put, .delete, .expire].contains(request.operation)
        if let row, row.kind.type != .string, !takesAnyType || request.flags.contains(.returnPrevious) {
            return FakeReply(outcome: .failed, error: .wrongType)
        }
        switch request.body {
        case .get:
            guard let row else { return FakeReply(outcome: .absent) }
            return FakeReply(
                outcome: .found,
                version: row.version,
                expiresAt: row.expiresAt,
                integer: Int64(row.value.count),
                value: row.value
            )
        case .head:
            guard let row else { return FakeReply(outcome: .absent) }
            return FakeReply(
                outcome: .found,
                version: row.version,
                expiresAt: row.expiresAt,
                integer: Int64(row.value.count),
                type: row.kind.type
            )
        case .put(let value, let condition, let expiry):
            if let refusal = check(condition, row, request.flags) { return refusal }
            let expiresAt = moment(expiry, row)
            revision += 1
            rows[key] =
                expiresAt != 0 && expiresAt <= now
                ? nil : FakeService.Stored(value: Array(value), version: revision, expiresAt: expiresAt)
            return FakeReply(
                outcome: .done,
                version: revision,
                expiresAt: expiresAt,
                value: request.flags.contains(.returnPrevious) ? row?.value : nil
            )
        case .delete(let condition):
            if let refusal = check(condition, row, request.flags) { return refusal }
            guard let row else { return FakeReply(outcome: .absent) }
            rows[key] = nil
            revision += 1
            return FakeReply(outcome: .done, value: request.flags.contains(.returnPrevious) ? row.value : nil)
        case .expire(let expiry, let rule):
            var reply = expire(key, rows[key], moment(expiry, row), rule)
            if request.flags.contains(.returnPrevious) { reply.value = row?.value }
            return reply
        case .setRange(let offset, let bytes):
            var value = row?.value ?? []
            let end = Int(offset) + bytes.count
            if !bytes.isEmpty {
                value += [UInt8](repeating: 0, count: max(0, end - value.count))
                value.replaceSubrange(Int(offset)..<end, with: bytes)
                revision += 1
                rows[key] = FakeService.Stored(value: value, version: revision, expiresAt: row?.expiresAt ?? 0)
            }
            return FakeReply(outcome: .number, version: revision, integer: Int64(value.count))
        case .addDecimal(let amount):
            let old = (row?.value ?? [0x30]).withUnsafeBytes { DecimalNumber($0) }
            guard let old, let amount = DecimalNumber(amount) else { return failure(.notANumber, "not a number") }
            guard let sum = old.adding(amount) else { return failure(.outOfRange, "too big") }
            revision += 1
            let value = Array(sum.text.utf8)
            rows[key] = FakeService.Stored(value: value, version: revision, expiresAt: row?.expiresAt ?? 0)
            return FakeReply(outcome: .done, version: revision, value: value)
        case .increment(let amount):
            let text = String(decoding: row?.value ?? [0x30], as: UTF8.self)
            guard let old = Int64(text), String(old) == text else {
                return failure(.notAnInteger, "not a number")
            }
            let (new, overflowed) = old.addingReportingOverflow(amount)
            guard !overflowed else { return failure(.outOfRange, "over 64 bits") }
            revision += 1
            rows[key] = FakeService.Stored(
                value: Array(String(new).utf8),
                version: revision,
                expiresAt: row?.expiresAt ?? 0
            )
            return FakeReply(outcome: .number, version: revision, integer: new)
        case .append(let suffix):
            revision += 1
            let value = (row?.value ?? []) + Array(suffix)
            rows[key] = FakeService.Stored(value: value, version: revision, expiresAt: row?.expiresAt ?? 0)
            return FakeReply(outcome: .number, version: revision, integer: Int64(value.count))
        default: return failure(.badRequest, "not for edges")
        }
    }

    func failure(_ code: ServiceError.Code, _ message: String) -> FakeReply {
        FakeReply(outcome: .failed, error: ServiceError(code, message))
    }

    func check(_ condition: Condition, _ row: FakeService.Stored?, _ flags: RequestFlags) -> FakeReply? {
        let holds =
            switch condition {
            case .none: true
            case .absent: row == nil
            case .present: row != nil
            case .version(let version): row?.version == version
            }
        if holds { return nil }
        return FakeReply(
            outcome: .conditionFailed,
            version: row?.version ?? 0,
            value: flags.contains(.returnPrevious) ? row?.value : nil
        )
    }

    func moment(_ expiry: Expiry, _ row: FakeService.Stored?) -> UInt64 {
        switch expiry {
        case .none: 0
        case .keep: row?.expiresAt ?? 0
        case .after(let milliseconds): now + milliseconds
        case .at(let milliseconds): milliseconds
        }
    }

    private mutating func expire(
        _ key: [UInt8],
        _ row: FakeService.Stored?,
        _ moment: UInt64,
        _ rule: ExpireRule
    ) -> FakeReply {
        guard var row else { return FakeReply(outcome: .absent) }
        let old = row.expiresAt == 0 ? UInt64.max : row.expiresAt
        let new = moment == 0 ? UInt64.max : moment
        let applies =
            switch rule {
            case .always: true
            case .ifNone: row.expiresAt == 0
            case .ifSome: row.expiresAt != 0
            case .ifLater: new > old
            case .ifEarlier: new < old
            case .ifSomeAndEarlier: row.expiresAt != 0 && new < old
            }
        guard applies else { return FakeReply(outcome: .number, integer: 0) }
        revision += 1
        row.version = revision
        row.expiresAt = moment
        rows[key] = moment != 0 && moment <= now ? nil : row
        return FakeReply(outcome: .number, version: revision, integer: 1)
    }

    func scan(_ request: ScanRequest) -> Result<ScanPage, ServiceError> {
        if let error { return .failure(error) }
        var keys = rows.keys.filter { key in
            key.starts(with: request.prefix) && !key.lexicographicallyPrecedes(request.start)
                && (request.end.map { key.lexicographicallyPrecedes($0) } ?? true)
                && request.slots?.contains(key) ?? true
        }
        keys.sort { $0.lexicographicallyPrecedes($1) }
        if request.isReversed { keys.reverse() }
        let page = keys.prefix(request.limit).compactMap { key in
            rows[key].map {
                ScanPage.Row(
                    key: key,
                    value: request.keysOnly || $0.kind.type != .string ? [] : whole($0, of: key).value,
                    version: $0.version,
                    expiresAt: $0.expiresAt,
                    type: $0.kind.type
                )
            }
        }
        return .success(ScanPage(rows: page, hasMore: keys.count > page.count))
    }

    var status: NodeStatus {
        let groups = leaders.enumerated().map { place, leader in
            NodeStatus.Group(
                id: GroupID(UInt32(place + 1)),
                replica: ReplicaID(11),
                role: leader == NodeID(1) ? .leader : .follower,
                term: 5,
                leader: leader,
                commitIndex: LogIndex(42 + revision),
                appliedIndex: LogIndex(41 + revision),
                firstIndex: 2,
                lastIndex: LogIndex(43 + revision),
                logBytes: 1_000,
                lag: leader == NodeID(1) ? lags : [:],
                shards: [ShardID(UInt32(place))]
            )
        }
        let peers = [2, 3].map {
            NodeStatus.Peer(
                id: NodeID($0),
                isConnected: !disconnected.contains(NodeID($0)),
                addresses: ["resp": address($0)]
            )
        }
        var status = NodeStatus(
            node: NodeID(1),
            cluster: ClusterID(high: 1, low: 2),
            incarnation: Incarnation(3),
            softwareVersion: "0.1.0",
            isReady: isReady,
            alarms: isReady ? [] : ["group 1 has no leader"],
            groups: groups,
            peers: peers,
            storage: NodeStatus.Storage()
        )
        status.slotRanges = leaders.indices.map { place in
            let bounds = (place * Slot.count / leaders.count, (place + 1) * Slot.count / leaders.count - 1)
            return NodeStatus.SlotRange(first: bounds.0, last: bounds.1, group: GroupID(UInt32(place + 1)))
        }
        status.storage.dataBytes = UInt64(rows.reduce(0) { $0 + $1.key.count + $1.value.value.count })
        status.addresses = ["resp": address(1), "http": "10.0.0.1:8080"]
        return status
    }
}
