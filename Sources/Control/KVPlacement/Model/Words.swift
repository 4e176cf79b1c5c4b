import KVBase
import KVService

/// Formats numbers and lists for the driver's explanations.
enum Words {
    static func size(_ bytes: UInt64) -> String {
        for (shift, unit) in [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")] where bytes >> shift > 0 {
            return "\(bytes >> shift).\(bytes >> (shift - 10) % 1_024 * 10 / 1_024) \(unit)"
        }
        return "\(bytes) B"
    }

    static func time(_ nanoseconds: UInt64) -> String {
        let seconds = nanoseconds / 1_000_000_000
        return seconds < 120 ? "\(seconds) s" : seconds < 7_200 ? "\(seconds / 60) min" : "\(seconds / 3_600) h"
    }

    static func percent(_ part: Double, of whole: Double = 1) -> String {
        "\(whole > 0 ? Int(min(part / whole * 100, 1e9).rounded()) : 100) %"
    }

    static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }

    /// Names up to eight items, as in "nodes 1, 2".
    static func list(_ noun: String, _ items: [some CustomStringConvertible]) -> String {
        let rest = items.count > 8 ? " and \(items.count - 8) more" : ""
        return "\(noun)\(items.count == 1 ? "" : "s") " + items.prefix(8).map(\.description).joined(separator: ", ")
            + rest
    }
}

extension PlacementStep {
    /// The step in words, without its reason.
    var action: String {
        let (from, to) = (source.map { "node \($0)" } ?? "", target.map { "node \($0)" } ?? "")
        let subject = (goal == .standby ? "the standby replica of " : "") + "group \(group)"
        return switch kind {
        case .move: "move \(subject) (\(Words.size(bytes))) from \(from) to \(to)"
        case .add: "copy \(subject) (\(Words.size(bytes))) to \(to)"
        case .drop: "drop \(subject) from \(from)"
        case .cancel: "cancel the move of group \(group) to \(to)"
        case .divide: "divide group \(group)"
        case .split: "split \(shard.map { "shard \($0)" } ?? "a shard") of group \(group)"
        case .vote: "make \(from + to) a \(target == nil ? "learner" : "voter") of group \(group)"
        case .lead: "transfer the leadership of group \(group) from \(from) to \(to)"
        }
    }

    func serving(_ goal: PlacementGoal?) -> PlacementStep {
        var step = self
        step.goal = goal
        return step
    }

    func explained(_ goal: PlacementGoal?, _ reason: String?) -> PlacementStep {
        var step = serving(goal)
        step.text = action + (reason.map { ": " + $0 } ?? "")
        return step
    }
}
