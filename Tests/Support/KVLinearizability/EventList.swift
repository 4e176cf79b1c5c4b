/// One key's invocations and replies, in time order.
///
/// The list is doubly linked, so the search can remove and restore an operation in constant time.
struct EventList {
    /// The position before the first event.
    static let head = 0

    private var next: [Int]
    private var previous: [Int]
    private let operationAt: [Int]
    private let isInvocationAt: [Bool]
    private var invocationOf: [Int]
    private var completionOf: [Int?]

    /// Builds the list from each operation's start and end time; `completedAt` is nil if it never completed.
    ///
    /// At equal times, invocations sort before replies, so operations whose intervals touch count as concurrent.
    init(intervals: [(invokedAt: UInt64, completedAt: UInt64?)]) {
        struct Event {
            let moment: UInt64
            let isInvocation: Bool
            let operation: Int
        }
        var events: [Event] = []
        for (operation, interval) in intervals.enumerated() {
            events.append(Event(moment: interval.invokedAt, isInvocation: true, operation: operation))
            if let completedAt = interval.completedAt {
                events.append(Event(moment: completedAt, isInvocation: false, operation: operation))
            }
        }
        events.sort { left, right in
            if left.moment != right.moment { return left.moment < right.moment }
            if left.isInvocation != right.isInvocation { return left.isInvocation }
            return left.operation < right.operation
        }
        // Position 0 is the head sentinel. The events follow, and then the end sentinel.
        let end = events.count + 1
        next = (0...end).map { min($0 + 1, end) }
        previous = (0...end).map { max($0 - 1, 0) }
        operationAt = [-1] + events.map(\.operation) + [-1]
        isInvocationAt = [false] + events.map(\.isInvocation) + [false]
        invocationOf = [Int](repeating: 0, count: intervals.count)
        completionOf = [Int?](repeating: nil, count: intervals.count)
        for (index, event) in events.enumerated() {
            if event.isInvocation {
                invocationOf[event.operation] = index + 1
            } else {
                completionOf[event.operation] = index + 1
            }
        }
    }

    func after(_ position: Int) -> Int { next[position] }

    /// The operation invoked at `position`; nil for a reply or the end of the list.
    func invocation(at position: Int) -> Int? { isInvocationAt[position] ? operationAt[position] : nil }

    /// The position at which `operation` is invoked.
    func position(of operation: Int) -> Int { invocationOf[operation] }

    /// Takes both events of `operation` out.
    mutating func remove(_ operation: Int) {
        unlink(invocationOf[operation])
        if let position = completionOf[operation] { unlink(position) }
    }

    /// Reinserts an operation's invocation and reply, which undoes the most recent call to `remove`.
    mutating func restore(_ operation: Int) {
        if let position = completionOf[operation] { link(position) }
        link(invocationOf[operation])
    }

    private mutating func unlink(_ position: Int) {
        next[previous[position]] = next[position]
        previous[next[position]] = previous[position]
    }

    private mutating func link(_ position: Int) {
        next[previous[position]] = position
        previous[next[position]] = position
    }
}
