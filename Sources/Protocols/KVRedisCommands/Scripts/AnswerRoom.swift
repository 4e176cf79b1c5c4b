import KVBase
import KVRequests
import Synchronization

/// Reserves memory for one script's answer.
///
/// See docs/design/scripts.md.
///
/// The answer is known before the script's writes take effect. If it does not fit into the budget, the run is discarded
/// and repeated once enough memory is reserved.
struct AnswerRoom {
    /// Counts the scripts that this listener has sent to leaders and that have not finished yet.
    final class Senders: Sendable {
        fileprivate let count = Atomic(0)
    }

    /// Answers up to this size need no reservation.
    static let freeBytes = 16 << 10
    /// The first byte of a refusal.
    ///
    /// It is unambiguous, because neither a RESP reply nor an encoded `ScriptReads` starts with this byte.
    private static let marker: UInt8 = 1

    private let script: CachedScript
    private let senders: Senders
    private var budget: ReplyBudget?
    private var reserved: ReplyCharge?
    /// The number of scripts that were running at leaders when this script was sent, including this script.
    ///
    /// It is 0 until the script is sent.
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

    /// Whether a leader's answer is the script's own, and needs no reservation.
    static func isShortAndFinal(_ answer: UnsafeRawBufferPointer) -> Bool {
        answer.count <= freeBytes && answer.count > 1 && answer[0] != marker
    }

    /// Decodes the size from an answer that was built by the `refusal` method; returns nil for any other answer.
    static func refusedBytes(in answer: [UInt8]) -> Int? {
        guard answer.first == marker else { return nil }
        return answer.dropFirst().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return (try? reader.readVarint()).map { min(Int(clamping: $0), 2 * Limits.atomicBytesMax) }
        }
    }

    /// Reserves memory for the answer of a script that ran on this node.
    ///
    /// Returns false if the reply budget is exhausted.
    mutating func admits(bytes: Int) -> Bool {
        guard let budget, bytes > max(Self.freeBytes, reserved?.bytes ?? 0) else { return true }
        guard budget.bytes < budget.bytesMax else { return false }
        reserved = ReplyCharge(bytes, to: budget)
        return true
    }

    /// Returns the maximum size of the answer that a leader may send; nil for no limit.
    ///
    /// Without a reservation, a script gets a share of the free budget. The more scripts were already running when it
    /// was sent, the smaller its share is. The sum of all shares stays below the free budget.
    mutating func offer() -> Int? {
        guard let budget else { return nil }
        if rank == 0 { rank = senders.count.add(1, ordering: .relaxed).newValue }
        return max(Self.freeBytes, reserved?.bytes ?? 0, (budget.bytesMax - budget.bytes) / (2 * rank * rank))
    }

    /// Returns how many bytes to reserve before running the script.
    ///
    /// The result is nil if memory is already reserved, or if the expected answer fits into the offered size.
    func shortfall(of offer: Int?) -> Int? {
        let expected = script.answerBytes.load(ordering: .relaxed)
        return reserved == nil && expected > offer ?? .max ? expected : nil
    }

    /// Releases the reserved memory, so that a request for a larger reservation does not end up waiting for it.
    mutating func release() { reserved = nil }

    /// Stores a memory reservation that the node has granted; nil means that the node has no memory limit.
    mutating func keep(_ charge: ReplyCharge?) {
        reserved = charge
        if charge == nil { budget = nil }
    }

    /// Updates the estimated answer size, which later runs of the same script use.
    func note(bytes: Int) {
        let expected = script.answerBytes.load(ordering: .relaxed)
        guard max(bytes, expected) > Self.freeBytes else { return }
        script.answerBytes.store(max(bytes, expected / 2), ordering: .relaxed)
    }

    /// Releases the finished script's reservation, and charges the actual size of its answer to the budget.
    ///
    /// The caller must keep the returned charge, if any, until the reply is written.
    mutating func end(answerBytes: Int) -> ReplyCharge? {
        if exchange(&rank, with: 0) > 0 { senders.count.subtract(1, ordering: .relaxed) }
        note(bytes: answerBytes)
        defer { reserved = nil }
        return answerBytes > Self.freeBytes ? budget.map { ReplyCharge(answerBytes, to: $0) } : nil
    }
}
