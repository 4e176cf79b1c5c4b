/// The waiting jobs of a pool.
///
/// Clients take turns, one job each. The node's own jobs get every other turn, so neither side can starve the other.
struct JobQueue<Job> {
    /// A first-in, first-out queue.
    private struct Line<Element> {
        private var elements: [Element?] = []
        private var takenCount = 0

        var isEmpty: Bool { takenCount == elements.count }

        mutating func append(_ element: Element) { elements.append(element) }

        mutating func popFirst() -> Element? {
            guard !isEmpty else { return nil }
            let first = elements[takenCount].take()
            takenCount += 1
            if 2 * takenCount >= elements.count { elements.removeFirst(exchange(&takenCount, with: 0)) }
            return first
        }
    }

    private var own = Line<Job>()
    private var lines: [ObjectIdentifier: Line<Job>] = [:]
    /// The clients in `lines`, in the order of their next turns.
    private var turns = Line<ObjectIdentifier>()
    private var wasOwnLast = false
    private(set) var count = 0

    /// Adds a job; `client` is nil for the node's own.
    mutating func append(_ job: Job, for client: ObjectIdentifier?) {
        count += 1
        guard let client else { return own.append(job) }
        if lines.index(forKey: client) == nil { turns.append(client) }
        lines[client, default: Line()].append(job)
    }

    mutating func popFirst() -> Job? {
        guard count > 0 else { return nil }
        count -= 1
        wasOwnLast = turns.isEmpty || (!wasOwnLast && !own.isEmpty)
        guard !wasOwnLast, let client = turns.popFirst() else { return own.popFirst() }
        let job = lines[client]?.popFirst()
        if lines[client]?.isEmpty == false { turns.append(client) } else { lines[client] = nil }
        return job
    }
}
