import KVBase
import KVShard

/// One of the system rows that transactions across groups keep.
enum RoundRow {
    case lock
    case closedRound
    case part(UInt32)
    case decision(ShardID)

    typealias Description = (fields: [(String, JSONValue)], text: String)

    /// Recognizes a row by its key; nil for any other row.
    init?(_ key: StoredKey) {
        guard case .system(let name) = key else { return nil }
        let stored = [TabletRows.internalPrefix] + name
        let number = name.suffix(4).reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        switch (stored, Array(stored.dropLast(4))) {
        case (RoundRows.lock, _): self = .lock
        case (RoundRows.closedRound, _): self = .closedRound
        case (_, RoundRows.partPrefix): self = .part(number)
        case (_, RoundRows.decisionPrefix): self = .decision(ShardID(number))
        default: return nil
        }
    }

    /// The warning for data that was copied out of locked tablets.
    static func warning(about place: String) -> String {
        "a transaction across groups has not finished in \(place), so its writes may be missing there"
    }

    var name: String {
        switch self {
        case .lock: "lock"
        case .closedRound: "closed round"
        case .part(let number): "part \(number)"
        case .decision(let shard): "decision for shard \(shard)"
        }
    }

    /// Describes the row without revealing users' values.
    func description(of value: [UInt8]) -> Description {
        do {
            switch self {
            case .part: return ([], "")
            case .lock: return Self.describe(try value.withUnsafeBytes({ try ShardLock($0) }))
            case .closedRound, .decision:
                let (round, writes) = try value.withUnsafeBytes({ try RoundRows.decode($0) })
                return Self.describe(round, partCount: writes?.partCount ?? 0)
            }
        } catch {
            return ([("problem", .text("\(error)"))], " (unreadable: \(error))")
        }
    }

    /// Lists a decision's writes; nil if the row can only be shown as bytes.
    func content(of value: [UInt8], _ keyFormat: KeyFormat) -> Description? {
        switch self {
        case .part: return nil
        case .lock: return (try? value.withUnsafeBytes({ try ShardLock($0) })).map { _ in ([], "") }
        case .closedRound: return (try? value.withUnsafeBytes({ try RoundRows.decode($0) })).map { _ in ([], "") }
        case .decision(let shard):
            guard let writes = try? value.withUnsafeBytes({ try RoundRows.decode($0) }).writes else { return nil }
            let commands = LoggedCommand.commands(joinedIn: writes.requests, shard: shard, epoch: nil)
            return (
                [("requests", .list(commands.map { .object($0.fields(showsValue: true)) }))],
                "  " + commands.map { $0.requestText(showsValue: true, keyFormat) }.joined(separator: "; ")
            )
        }
    }

    private static func describe(_ round: RoundID, partCount: UInt32) -> Description {
        let field = ("round", JSONValue.text("\(round)"))
        guard partCount > 0 else { return ([field], " round \(round)") }
        return ([field, ("parts", .number(UInt64(partCount)))], " round \(round) parts \(partCount)")
    }

    private static func describe(_ lock: ShardLock) -> Description {
        let (fields, text) = describe(lock.round, partCount: lock.partCount)
        let slots = lock.slots.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
        let state = !lock.isHeld ? "finished" : slots.isEmpty ? "holds no slot" : "holds slots \(slots)"
        return (fields + [("held", .flag(lock.isHeld)), ("slots", .slots(lock.slots))], "\(text) \(state)")
    }
}
