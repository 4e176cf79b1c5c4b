import KVBase
import KVRequests
import Synchronization

/// The memory that the answer of one script may take. docs/design/scripts.md
///
/// A script's answer is known before its writes take effect. A run whose answer has no room is therefore dropped, and
/// repeated once that room is reserved.
struct AnswerRoom {
    /// Counts a listener's scripts that are under way at leaders.
    final class Senders: Sendable {
        fileprivate let count = Atomic(0)
    }

    /// Shorter answers always have room.
    static let freeBytes = 16 << 10
    /// Neither RESP nor `ScriptReads` starts with this byte.
    private static let marker: UInt8 = 1

    private let script: CachedScript
    private let senders: Senders
    private var budget: ReplyBudget?
    private var reserved: ReplyCharge?
    /// The number of scripts running at leaders when this script was sent, including itself; 0 until then.
    private var rank = 0

    init(for script: CachedScript, _ budget: ReplyBudget?, _ senders: Senders) {
        (self.script, self.budget, self.senders) = (script, budget, senders)
    }

    /// The answer that a leader sends if the script's real answer is too long.
    static func refusal(bytes: Int) -> [UInt8] {
        var answer = [marker]
        answer.append(varint: UInt64(bytes))
        return answer
    }

    /// The size in a `refusal`; nil for other answers.
    static func refusedBytes(in answer: [UInt8]) -> Int? {
        guard answer.first == marker else { return nil }
        return answer.dropFirst().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return (try? reader.readVarint()).map { min(Int(clamping: $0), 2 * Limits.atomicBytesMax) }
        }
    }

    /// Takes room for the answer of a run at this node; returns false if the budget has none.
    mutating func admits(bytes: Int) -> Bool {
        guard let budget, bytes > max(Self.freeBytes, reserved?.bytes ?? 0) else { return true }
        guard budget.bytes < budget.bytesMax else { return false }
        reserved = ReplyCharge(bytes, to: budget)
        return true
    }

    /// The longest answer that a leader may send; nil for no limit.
    ///
    /// Without a reservation, a script gets a share of the free budget that shrinks with `rank`. All shares together
    /// stay below the free budget.
    mutating func offer() -> Int? {
        guard let budget else { return nil }
        if rank == 0 { rank = senders.count.add(1, ordering: .relaxed).newValue }
        return max(Self.freeBytes, reserved?.bytes ?? 0, (budget.bytesMax - budget.bytes) / (2 * rank * rank))
    }

    /// The room to reserve first, if recent answers did not fit into this offer.
    func shortfall(of offer: Int?) -> Int? {
        let expected = script.answerBytes.load(ordering: .relaxed)
        return reserved == nil && expected > offer ?? .max ? expected : nil
    }

    /// Gives up the current reservation, so that it cannot block a larger one.
    mutating func release() { reserved = nil }

    /// Takes a reservation; nil means that the node has no memory limit.
    mutating func keep(_ charge: ReplyCharge?) {
        reserved = charge
        if charge == nil { budget = nil }
    }

    /// Remembers the size of an answer for the script's next runs.
    func note(bytes: Int) {
        let expected = script.answerBytes.load(ordering: .relaxed)
        guard max(bytes, expected) > Self.freeBytes else { return }
        script.answerBytes.store(max(bytes, expected / 2), ordering: .relaxed)
    }

    /// Ends the script, and returns the charge that its reply keeps until it is written.
    mutating func end(answerBytes: Int) -> ReplyCharge? {
        if exchange(&rank, with: 0) > 0 { senders.count.subtract(1, ordering: .relaxed) }
        note(bytes: answerBytes)
        defer { reserved = nil }
        return answerBytes > Self.freeBytes ? budget.map { ReplyCharge(answerBytes, to: $0) } : nil
    }
}
