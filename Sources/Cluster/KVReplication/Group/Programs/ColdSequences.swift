import KVBase
import KVShard

/// The sequences that wait while workers read their keys from the disk; they do not hold back the group's writes.
struct ColdSequences {
    private var held: [(ticket: UInt64, jobsLeft: Int, deadline: UInt64, request: HeldRequest)] = []
    private var lastTicket: UInt64 = 0
    private(set) var bytes = 0

    var count: Int { held.count }
    var isEmpty: Bool { held.isEmpty }

    /// Returns the ticket that each of the jobs passes to `endJob`.
    mutating func add(_ request: HeldRequest, jobCount: Int, until deadline: UInt64) -> UInt64 {
        lastTicket += 1
        held.append((lastTicket, jobCount, min(deadline, request.origin.deadline), request))
        bytes += request.item.queuedBytes
        return lastTicket
    }

    /// Removes and returns the sequence if it still waits, and this was its last job.
    mutating func endJob(_ ticket: UInt64) -> HeldRequest? {
        guard let position = held.firstIndex(where: { $0.ticket == ticket }) else { return nil }
        held[position].jobsLeft -= 1
        guard held[position].jobsLeft == 0 else { return nil }
        let request = held.remove(at: position).request
        bytes -= request.item.queuedBytes
        return request
    }

    /// Removes and returns the sequences whose deadline is at most `time`.
    mutating func take(dueBy time: UInt64) -> [HeldRequest] {
        let due = held.filter { $0.deadline <= time }.map { $0.request }
        held.removeAll { $0.deadline <= time }
        for request in due { bytes -= request.item.queuedBytes }
        return due
    }

    mutating func relocate(by locate: ShardLocator) {
        for position in held.indices { held[position].request = held[position].request.relocated(by: locate) }
    }
}
