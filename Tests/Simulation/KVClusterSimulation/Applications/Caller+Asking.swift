import KVNode
import KVSimulation

extension Caller {
    /// How long to wait for an answer, which must be longer than a query's own wait plus all of its retries.
    private static let queryPatienceNanoseconds: UInt64 = 30_000_000_000

    /// Calls a random node; the answer is nil if that node has died.
    func ask<Answer: Sendable>(
        _ request: (Node, @escaping @Sendable (Answer) -> Void) -> Void,
        then next: @escaping (Answer?) -> Void
    ) {
        let (world, host, open) = (cluster.world, random.pick(hosts()), OpenRequest(next))
        let (life, deadline) = (host?.life, world.now + Self.queryPatienceNanoseconds)
        func check() {
            world.after(200_000_000) { [self] in
                guard open.next != nil else { return }
                guard host?.node != nil, host?.life == life else { return open.end(nil) }
                if world.now < deadline { check() } else { report("each query has an answer", "none for 30 s") }
            }
        }
        check()
        guard let node = host?.node else { return }
        request(node) { [self] answer in world.after(UInt64(random.below(300_000))) { open.end(answer) } }
    }
}

// SENDABLE: the simulator runs in one thread.
private final class OpenRequest<Answer>: @unchecked Sendable {
    private(set) var next: ((Answer?) -> Void)?

    init(_ next: @escaping (Answer?) -> Void) { self.next = next }

    func end(_ answer: Answer?) { next.take()?(answer) }
}
