/// A whole sorted set: members ordered by score, and bytewise if their scores are equal.
package struct SortedSetModel: CollectionModel {
    /// ZADD, ZINCRBY, ZREM, ZPOPMIN, ZSCORE, ZRANK, ZCARD, ZRANGE 0 -1 WITHSCORES and DEL.
    package enum Call: Hashable, Sendable {
        /// Gives all these members the same score.
        case add([String], score: Double)
        case increment(String, by: Double)
        case remove(String)
        case popMin
        case score(String)
        case rank(String)
        case count
        case range
        case clear
    }

    package let initial: [String: Double] = [:]

    package init() {}

    package func apply(_ call: Call, to scores: inout [String: Double]) -> CollectionReply {
        switch call {
        case .add(let members, let score): return .count(members.count { scores.updateValue(score, forKey: $0) == nil })
        case .increment(let member, let amount):
            let sum = scores[member, default: 0] + amount
            scores[member] = sum
            return .score(sum)
        case .remove(let member): return .flag(scores.removeValue(forKey: member) != nil)
        case .popMin:
            guard let first = scores.min(by: Self.precedes) else { return .list([]) }
            scores[first.key] = nil
            return .list([.text(first.key), .score(first.value)])
        case .score(let member): return scores[member].map { .score($0) } ?? .null
        case .rank(let member):
            guard let score = scores[member] else { return .null }
            return .count(scores.count { Self.precedes($0, (member, score)) })
        case .count: return .count(scores.count)
        case .range: return .list(scores.sorted(by: Self.precedes).flatMap { [.text($0.key), .score($0.value)] })
        case .clear:
            defer { scores = [:] }
            return .flag(!scores.isEmpty)
        }
    }

    package func isRead(_ call: Call, _ result: CollectionReply) -> Bool {
        switch call {
        case .score, .rank, .count, .range: true
        case .remove, .clear: result == .integer(0)
        case .popMin: result == .list([])
        // ZADD never counts as a read: even if it returns 0, it may have changed an existing member's score.
        case .add, .increment: false
        }
    }

    private static func precedes(_ a: (key: String, value: Double), _ b: (key: String, value: Double)) -> Bool {
        a.value == b.value ? a.key.utf8.lexicographicallyPrecedes(b.key.utf8) : a.value < b.value
    }
}
