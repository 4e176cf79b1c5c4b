import DequeModule

/// The entries that are not proposed yet, oldest first.
///
/// The newest entry is stored outside the deque. Changing an element through `Deque`'s subscript copies the element,
/// which would retain all of an entry's arrays for each write.
struct FillingQueue {
    /// The newest entry; an empty placeholder while the queue is empty.
    var last = Proposals.Filling()
    private(set) var count = 0
    private var earlier: Deque<Proposals.Filling> = []

    var isEmpty: Bool { count == 0 }
    var first: Proposals.Filling? { count == 1 ? last : earlier.first }
    /// Whether the oldest entry must run in a round of the leader executor.
    var firstWakesClients: Bool { count > 1 ? earlier[0].wakesClients : last.wakesClients }

    mutating func append(_ entry: Proposals.Filling) {
        if !isEmpty { earlier.append(last) }
        last = entry
        count += 1
    }

    mutating func prepend(contentsOf entries: [Proposals.Filling]) {
        for entry in entries.reversed() {
            if isEmpty { last = entry } else { earlier.prepend(entry) }
            count += 1
        }
    }

    mutating func popFirst() -> Proposals.Filling? {
        guard count > 1 else { return popLast() }
        count -= 1
        return earlier.removeFirst()
    }

    @discardableResult
    mutating func popLast() -> Proposals.Filling? {
        guard !isEmpty else { return nil }
        count -= 1
        let previous = earlier.popLast() ?? Proposals.Filling()
        return exchange(&last, with: previous)
    }

    mutating func takeAll() -> [Proposals.Filling] {
        var all: [Proposals.Filling] = []
        while let entry = popFirst() { all.append(entry) }
        return all
    }
}
