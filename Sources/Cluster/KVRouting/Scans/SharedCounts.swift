import KVBase
import KVRequests

/// The clients that one pass over the keys will answer.
final class CountAudience: Sendable, Equatable {
    private let interests: [ReadInterest?]

    init(_ interests: [ReadInterest?]) { self.interests = interests }

    var hasLeft: Bool { interests.allSatisfy { $0?.hasEnded == true } }

    static func == (one: CountAudience, other: CountAudience) -> Bool { one === other }
}

/// Lets equal counts that wait together share one pass over the keys.
///
/// A count never joins a running pass, which may miss a write that its client has made. It waits for the next one.
struct SharedCounts {
    struct Question: Equatable, Sendable {
        let consistency: Consistency
        let prefix: [UInt8]
        let slots: SlotSet?
    }

    struct Asker: Sendable {
        let interest: ReadInterest?
        let completion: @Sendable (Result<KeyCensus, ServiceError>) -> Void
    }

    /// The questions that have a running pass, each with the askers that wait for the next pass.
    private var lines: [(question: Question, waiting: [Asker])] = []

    var waitingCount: Int { lines.reduce(0) { $0 + $1.waiting.count } }

    /// Returns true if a pass must start for this asker now.
    mutating func add(_ asker: Asker, of question: Question) -> Bool {
        guard let index = lines.firstIndex(where: { $0.question == question }) else {
            lines.append((question, []))
            return true
        }
        lines[index].waiting.append(asker)
        return false
    }

    /// Returns the askers for which the next pass must start, if any.
    mutating func endPass(of question: Question) -> [Asker] {
        guard let index = lines.firstIndex(where: { $0.question == question }) else { return [] }
        let next = exchange(&lines[index].waiting, with: [])
        if next.isEmpty { lines.remove(at: index) }
        return next
    }
}
