import KVBase
import KVRequests
import KVShard

// Describes the steps of transactions across groups.

extension LoggedCommand {
    /// Decodes length-prefixed requests, stopping at the first malformed one.
    static func commands(joinedIn joined: [UInt8], shard: ShardID, epoch: Epoch?, depth: Int = 0) -> [LoggedCommand] {
        joined.withUnsafeBytes { bytes in
            var (reader, commands) = (ByteReader(bytes), [LoggedCommand]())
            while let encoded = try? reader.readLengthPrefixed(), let request = try? Request(encoded, from: .logged) {
                commands.append(LoggedCommand(request, shard: shard, epoch: epoch, depth: depth))
            }
            return commands
        }
    }

    mutating func note(round fields: UnsafeRawBufferPointer) {
        let command: RoundCommand
        do { command = try RoundCommand(fields) } catch { return details.append(("problem", .text("\(error)"))) }
        details.append(("round", .text("\(command.round)")))
        switch command.step {
        case .begin: operation = "roundBegin"
        case .lock(let slots, _):
            operation = "roundLock"
            details.append(("slots", .slots(slots)))
        case .fetch: operation = "roundFetch"
        case .part(let number, let bytes):
            operation = "roundPart"
            details += [("part", .number(UInt64(number))), ("bytes", .count(bytes.count))]
        case .decide(let shares):
            (operation, isDecision) = ("roundDecide", true)
            details.append(("shards", .list(shares.map { .number(UInt64($0.shard.rawValue)) })))
            note(shares.map { ($0.shard, $0.writes) }, epoch: nil)
        case .finish(let writes):
            operation = "roundFinish"
            note([(shard, writes)], epoch: epoch)
        case .resolve(let shard):
            operation = "roundResolve"
            details.append(("forShard", .number(UInt64(shard.rawValue))))
        }
    }

    private mutating func note(_ sets: [(ShardID, WriteSet?)], epoch: Epoch?) {
        var partCount: UInt64 = 0
        for case (let shard, let writes?) in sets {
            requests += Self.commands(joinedIn: writes.requests, shard: shard, epoch: epoch, depth: 1)
            partCount += UInt64(writes.partCount)
        }
        if partCount > 0 { details.append(("parts", .number(partCount))) }
    }
}

extension JSONValue {
    static func slots(_ slots: some Sequence<Slot>) -> JSONValue {
        .list(slots.sorted().map { .number(UInt64($0.rawValue)) })
    }
}
