import KVBase
import KVRequests
import KVSimulation

/// Sends single requests to random nodes, and tells each sender how its request ended.
///
// SENDABLE: the simulator runs in one thread.
final class Caller: ReplySink, @unchecked Sendable {
    enum Outcome {
        case reply(OwnedReply)
        /// The request had no effect.
        case refused(ServiceError)
        case unknown

        var reply: OwnedReply? { if case .reply(let reply) = self { reply } else { nil } }
    }

    private static let patienceNanoseconds: UInt64 = 6_000_000_000

    let cluster: SimulatedCluster
    let random: SeededRandomness
    let report: (_ invariant: String, _ details: String) -> Void
    /// The hosts that may be asked.
    var hosts: () -> [SimulatedCluster.Host]
    var isStopped = false
    private(set) var counts: [ApplicationCount: Int] = [:]
    private(set) var answers = OwedAnswers()
    private var open: [UInt64: (Outcome) -> Void] = [:]
    private var lastTag: UInt64 = 0
    private var lastElement = 0

    init(_ cluster: SimulatedCluster, report: @escaping (String, String) -> Void) {
        (self.cluster, self.report) = (cluster, report)
        random = cluster.world.randomness.split()
        hosts = { cluster.live }
    }

    var isIdle: Bool { open.isEmpty }

    func count(_ event: ApplicationCount) { counts[event, default: 0] += 1 }

    /// Returns a new number to append or push, which is unique within the run.
    func newElement() -> Int {
        lastElement += 1
        return lastElement
    }

    /// A random threshold; a collection with more elements than this is stored in separate pages.
    var packedElementsMax: Int { [0, 2, 8, CollectionLimits.packedElementsMax][random.below(4)] }

    /// Calls `next` after a random pause of up to `factor` times the usual maximum, unless the clients are stopped.
    func pause(times factor: Int = 1, then next: @escaping () -> Void) {
        pause(nanosecondsMax: factor * cluster.options.clientPauseNanosecondsMax, then: next)
    }

    func pause(nanosecondsMax: Int, then next: @escaping () -> Void) {
        cluster.world.after(UInt64(random.below(nanosecondsMax))) { [self] in if !isStopped { next() } }
    }

    /// Sends a batch of one request to a random node.
    ///
    /// An error is a violation unless a fault explains it. `mayBeInvalid` also
    /// permits `badRequest` and `wrongType`.
    func send(_ request: RequestBatch, mayBeInvalid: Bool = false, then next: @escaping (Outcome) -> Void) {
        let (tag, host) = begin { [self] outcome in
            if case .refused(let error) = outcome { judge(error, mayBeInvalid: mayBeInvalid) }
            next(outcome)
        }
        var tagged = RequestBatch()
        request.bytes.withUnsafeBytes { tagged.append($0, like: request.items[0], tag: tag, joinsPrevious: false) }
        // Send half of these straight to the coordinator. The rest reach it only if their leader passes them on.
        if cluster.options.transactions, [.across, .program].contains(request.items[0].operation), random.chance(0.5) {
            tagged.coordinateLast()
        }
        host?.node?.submit(tagged, to: self)
    }

    /// Retries a request until it succeeds; used for the final checks of a run.
    func insist(on request: RequestBatch, then next: @escaping (OwnedReply) -> Void) {
        send(request) { [self] outcome in
            if let reply = outcome.reply { return next(reply) }
            cluster.world.after(100_000_000) { [self] in insist(on: request, then: next) }
        }
    }

    func clear(_ database: Database, then next: @escaping (Outcome) -> Void) {
        let (tag, host) = begin(next)
        host?.node?.submit(.clearDatabases(DatabaseSet(database))) { [self] result in
            // A failure counts as an unknown outcome, because some shards may already have been cleared.
            end(tag, (try? result.get()) == nil ? .unknown : .reply(OwnedReply(.done)))
        }
    }

    func judge(_ error: ServiceError, mayBeInvalid: Bool) {
        if error.isApart { return report("keys of several groups work together", "\(error)") }
        let isInvalid = error.code == .badRequest || error.code == .wrongType
        guard !error.isExplained(by: cluster.options.faults), !(mayBeInvalid && isInvalid) else { return }
        report("valid requests of applications are served", "\(error)")
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard let error = reply.error else { return end(tag, .reply(OwnedReply(copying: reply))) }
        end(tag, error.code == .unknownOutcome ? .unknown : .refused(error))
    }

    private func begin(_ next: @escaping (Outcome) -> Void) -> (tag: UInt64, host: SimulatedCluster.Host?) {
        lastTag += 1
        let (tag, host) = (lastTag, random.pick(hosts()))
        open[tag] = next
        if let host { answers.sent(tag, to: host) }
        func check(after waited: UInt64, _ life: Int?) {
            cluster.world.after(200_000_000) { [self] in
                guard open[tag] != nil else { return }
                guard host?.node != nil, host?.life == life, waited < Self.patienceNanoseconds else {
                    open.removeValue(forKey: tag)?(.unknown)
                    return
                }
                check(after: waited + 200_000_000, life)
            }
        }
        check(after: 0, host?.life)
        return (tag, host)
    }

    private func end(_ tag: UInt64, _ outcome: Outcome) {
        if !answers.came(tag) { report("one answer for each request", "request \(tag) has two") }
        cluster.world.after(UInt64(random.below(300_000))) { [self] in open.removeValue(forKey: tag)?(outcome) }
    }
}
