import KVRequests

/// Checks that every pushed element was either delivered exactly once or is still in its queue.
///
/// If a blocking command's outcome is unknown, for example because its node died, one element may be missing from its
/// queues. A read of streams may have taken one from each stream.
package struct QueueLedger {
    /// The queues of a blocking command.
    package struct Wait: Sendable {
        let queues: [JobQueue]
        /// The list to which the command moves the popped element; no client pops from that list.
        let target: JobQueue?

        package init(_ queues: [JobQueue], target: JobQueue? = nil) { (self.queues, self.target) = (queues, target) }

        var readsStreams: Bool { queues[0].type == .stream }
    }

    private var pushed: [Int: (queue: JobQueue, isCertain: Bool)] = [:]
    private var deliveries: [(element: Int, wait: Wait)] = []
    private var excuses: [Wait] = []

    package init() {}

    /// Notes a push that was not refused.
    package mutating func push(_ element: Int, to queue: JobQueue, isCertain: Bool) {
        pushed[element] = (queue, isCertain)
    }

    /// Notes that a client got an element.
    package mutating func deliver(_ element: Int, to wait: Wait) { deliveries.append((element, wait)) }

    /// Notes a wait whose outcome its client never learns.
    package mutating func excuse(_ wait: Wait) {
        excuses += wait.readsStreams ? wait.queues.map { Wait([$0]) } : [wait]
    }

    /// Compares the ledger with the final contents of the queues, including the destination lists of moves.
    package func check(_ contents: [JobQueue: [Int]]) throws(SimulationViolation) {
        var places: [Int: JobQueue] = [:]
        for (queue, elements) in contents.sorted(by: { $0.key.name < $1.key.name }) {
            for element in elements where places.updateValue(queue, forKey: element) != nil || pushed[element] == nil {
                throw Self.surplus("\(queue.name) has \(element), which is stored more often than it was pushed")
            }
        }
        var delivered: Set<Int> = []
        for (element, wait) in deliveries {
            guard delivered.insert(element).inserted, wait.queues.contains(where: { $0 == pushed[element]?.queue }),
                places[element] == nil || places[element] == wait.target
            else { throw Self.surplus("\(element) was delivered twice, is still queued, or was not pushed: \(wait)") }
            guard places[element] == wait.target else { throw Self.loss("\(element) has not arrived: \(wait)") }
        }
        var excused: [Int: Int] = [:]
        for (element, push) in pushed.sorted(by: { $0.key < $1.key })
        where !delivered.contains(element) && places[element] != push.queue
            && (push.isCertain || places[element] != nil)
        {
            var tried: Set<Int> = []
            guard findExcuse(for: element, places, &excused, &tried) else {
                throw Self.loss("\(element) has left \(push.queue.name), but no client got it")
            }
        }
    }

    /// Finds a wait with an unknown outcome that could have taken a missing element.
    ///
    /// Each wait explains at most one element, so earlier matches may be reassigned.
    private func findExcuse(
        for element: Int,
        _ places: [Int: JobQueue],
        _ excused: inout [Int: Int],
        _ tried: inout Set<Int>
    ) -> Bool {
        for (index, wait) in excuses.enumerated()
        where wait.target == places[element] && wait.queues.contains(where: { $0 == pushed[element]?.queue }) {
            guard tried.insert(index).inserted else { continue }
            if let other = excused[index], !findExcuse(for: other, places, &excused, &tried) { continue }
            excused[index] = element
            return true
        }
        return false
    }

    private static func surplus(_ details: String) -> SimulationViolation {
        SimulationViolation("no element is delivered twice", details)
    }

    private static func loss(_ details: String) -> SimulationViolation {
        SimulationViolation("no element is lost", details)
    }
}
