import Testing

@testable import KVPosix

struct JobQueueTests {
    private final class Client {}

    private let clients = [Client(), Client()]

    private func order(of jobs: [(name: String, client: Int?)]) -> String {
        var queue = JobQueue<String>()
        for job in jobs { queue.append(job.name, for: job.client.map { ObjectIdentifier(clients[$0]) }) }
        return jobs.compactMap { _ in queue.popFirst() }.joined() + (queue.popFirst() ?? ".")
    }

    @Test func `a client's only job waits for one job of a client with many`() {
        #expect(order(of: [("a", 0), ("b", 0), ("c", 0), ("X", 1), ("d", 0)]) == "aXbcd.")
    }

    @Test func `the node's own jobs get every other turn, and keep their order`() {
        #expect(
            order(of: [("a", 0), ("b", 0), ("X", 1), ("1", nil), ("2", nil), ("3", nil), ("4", nil)]) == "1a2X3b4."
        )
    }
}
