import KVRequests
import KVSimulation

/// Generates random commands whose replies are not checked against a model.
///
/// The data that they store is checked by `CollectionAudit`, and by comparing replicas.
struct UnmodelledCommands {
    private let types: [ValueType]
    private let random: SeededRandomness
    /// The hash tag shared by all keys of a request; if nil, each key gets a random tag.
    private let hashTag: String?

    /// `spansSlots` also enables stream commands.
    init(_ random: SeededRandomness, spansSlots: Bool = false) {
        self.random = random
        types = [.hash, .list, .set, .sortedSet] + (spansSlots ? [.stream] : [])
        hashTag = spansSlots ? nil : "{free-\(random.below(2))}"
    }

    func next() -> KeyCommand {
        let type = types[random.below(types.count)]
        let (key, other) = (key(of: type), key(of: random.chance(0.1) ? .list : type))
        switch random.below(20) {
        case 0: return .delete(key)
        case 1: return .put(key, .none, .after(milliseconds: life))
        case 2: return .expire(key, milliseconds: life)
        case 3, 4: return .rename(key, to: other)
        case 5: return .copy(key, to: other)
        default: break
        }
        return switch type {
        case .hash: hashCommand(key)
        case .list: listCommand(key, other)
        case .set: setCommand(key, other)
        case .stream: streamCommand(key, other)
        default: sortedSetCommand(key, other)
        }
    }

    /// A hash command that avoids the fields that are checked against a model.
    func hashCommand(_ key: String) -> KeyCommand {
        let fields = elements()
        let named = ["FIELDS", "\(fields.count)"] + fields
        // A value of 600 bytes gets a page of its own.
        let pairs = fields.flatMap { [$0, String(repeating: "v", count: random.chance(0.05) ? 600 : 8)] }
        return switch random.below(10) {
        case 0..<4: .collection(.hset, [key] + pairs)
        case 4: .collection(.hdel, [key] + fields)
        case 5..<8: .collection(.hpexpire, [key, "\(life)"] + named)
        case 8: .collection(.hpersist, [key] + named)
        default: .collection(.hgetall, [key])
        }
    }

    private func listCommand(_ key: String, _ other: String) -> KeyCommand {
        let (elements, index) = (elements(), "\(random.below(20))")
        return switch random.below(12) {
        case 0..<3: .collection(.rpush, [key] + elements)
        case 3, 4: .collection(.lpush, [key] + elements)
        case 5: .collection(random.chance(0.5) ? .lpop : .rpop, [key, index])
        case 6: .collection(.ltrim, [key, index, "60"])
        case 7: .collection(.lrem, [key, "0", elements[0]])
        case 8: .collection(.linsert, [key, "BEFORE", elements[0], index])
        case 9: .collection(.rpoplpush, [key, other])
        case 10: .collection(.sort, [key, "ALPHA", "STORE", other])
        default: .collection(.lrange, [key, "0", "-1"])
        }
    }

    private func setCommand(_ key: String, _ other: String) -> KeyCommand {
        switch random.below(9) {
        case 0..<4: .collection(.sadd, [key] + elements())
        case 4: .collection(.srem, [key] + elements())
        case 5: .collection(.spop, [key, "\(random.below(8))"])
        case 6: .collection(.smove, [key, other, elements()[0]])
        case 7: .collection(random.chance(0.5) ? .sunionstore : .sdiffstore, [key, key, other])
        default: .collection(.srandmember, [key, "5"])
        }
    }

    private func sortedSetCommand(_ key: String, _ other: String) -> KeyCommand {
        let start = random.below(30)
        return switch random.below(9) {
        case 0..<4: .collection(.zadd, [key] + elements().flatMap { ["\(random.below(50))", $0] })
        case 4: .collection(.zremrangebyrank, [key, "\(start)", "\(start + random.below(30))"])
        case 5: .collection(.zpopmax, [key, "\(random.below(8))"])
        case 6: .collection(.zunionstore, [key, "2", key, other])
        case 7: .collection(.zrangestore, [other, key, "\(start)", "-1"])
        default: .collection(.zrangebyscore, [key, "\(start)", "+inf"])
        }
    }

    private func streamCommand(_ key: String, _ other: String) -> KeyCommand {
        let (consumer, count) = ("consumer-\(random.below(2))", "\(1 + random.below(8))")
        return switch random.below(12) {
        case 0..<4: .collection(.xadd, [key, "*"] + elements().prefix(8).flatMap { [$0, $0] })
        case 4: .collection(.xadd, [key, "MAXLEN", count, "*", "field", "value"])
        case 5, 6: .collection(.xgroupCreate, [key, "group", "0", "MKSTREAM"])
        case 7, 8:
            .collection(.xreadgroup, ["GROUP", "group", consumer, "COUNT", count, "STREAMS", key, other, ">", ">"])
        case 9: .collection(.xautoclaim, [key, "group", consumer, "\(life)", "0"])
        case 10: .collection(.xgroupDelConsumer, [key, "group", consumer])
        default: .collection(.xread, ["STREAMS", key, other, "0", "0"])
        }
    }

    func key(of type: ValueType) -> String {
        hashTag.map { "\($0)\(type.name)-\(random.below(2))" } ?? "{free-\(random.below(3))}\(type.name)"
    }

    private var life: UInt64 { UInt64(1 + random.below(800)) }

    /// A few elements, or sometimes many.
    private func elements() -> [String] {
        let (first, count) = (random.below(80), 1 + random.below(random.chance(0.4) ? 60 : 3))
        return (first..<first + count).map { "element-\($0 % 80)-with-a-longer-name" }
    }
}
