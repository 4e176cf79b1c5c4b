import KVBase
import KVEnvironment
import KVEtcd
import KVNodeCore
package import KVReplication
import KVRequests
import KVService
import KVShard
import KVStorage

/// Maintains this node's replicas of etcd keyspaces, and answers the queries that need more than the stored rows.
///
/// Those queries ask for a lease's remaining time, wait for a new revision, or time the deletion of old versions.
///
/// SENDABLE: touched on the home scheduler only.
package final class KeyspaceKeepers: @unchecked Sendable {
    private typealias Answer = @Sendable (Result<Int64, ServiceError>) -> Void

    /// The questions and answers of these services are varints; see docs/formats/etcd.md.
    private static let revisionService = "etcd.revision"
    private static let leaseService = "etcd.lease"
    private static let releaseService = "etcd.release"
    private static let hurryService = "etcd.hurry"
    private static let waitNanosecondsMax: UInt64 = 1_000_000_000

    /// Returns the oldest revision of a keyspace that this node's clients are still reading.
    var oldestNeeded: (_ keyspace: Int) -> Int64? = { _ in nil }
    private let router: Router
    private let services: ClusterServices
    private var keepers: [Int: KeyspaceKeeper] = [:]
    private var waiters: [(link: KeyspaceLink, revision: Int64, until: UInt64, answer: Answer)] = []

    init(_ router: Router, _ services: ClusterServices) {
        (self.router, self.services) = (router, services)
        serve(Self.revisionService, count: 1) { $0.wait(after: $2[0], $1, $3) }
        serve(Self.leaseService, count: 3) { keepers, link, numbers, answer in
            let left = keepers.keepers[link.number]?.secondsLeft(of: numbers[0], renewal: numbers[1])
            // A timer that has not started yet has all its time left.
            answer(.success(left ?? max(numbers[2], 1) - 1))
        }
        serve(Self.releaseService, count: 1) { keepers, link, numbers, answer in
            answer(.success(min(numbers[0], keepers.oldestNeeded(link.number) ?? .max)))
        }
        serve(Self.hurryService, count: 1) { keepers, link, numbers, answer in
            keepers.keepers[link.number]?.hurry(below: numbers[0])
            answer(.success(0))
        }
    }

    /// Finds new keyspaces in the `visited` replicas, and ticks the keepers of all known keyspaces.
    package func tick(visiting visited: [GroupReplica]) {
        assert(router.core.home.isCurrentOrIdle)
        guard router.core.lifecycle.retirement == nil else {
            return wakeWaiters()
        }
        var numbers = Set(keepers.keys)
        for replica in visited {
            for hosted in replica.tablets where hosted.tablet.mark.flags.contains(.holdsEtcd) {
                numbers.insert(Int(hosted.shard.rawValue))
            }
        }
        for number in numbers.ordered() {
            let link = KeyspaceLink(number: number, router: router)
            let part = link.machine?.etcdPart()
            if keepers[number]?.part !== part {
                keepers[number]?.stop()
                keepers[number] = part.map { KeyspaceKeeper(link, $0) }
            }
            keepers[number]?.tick(self)
        }
        wakeWaiters()
    }

    func secondsLeft(
        of id: Int64,
        _ lease: EtcdLease,
        _ link: KeyspaceLink,
        completion: @escaping @Sendable (Result<Int64, ServiceError>) -> Void
    ) { askLeader(Self.leaseService, link, [id, lease.renewal, lease.seconds], completion) }

    // MARK: Deleting old versions

    /// Asks a node below which revision, up to `compacted`, its clients need nothing; reports nil after a failure.
    func askToRelease(
        _ compacted: Int64,
        on node: NodeID,
        _ link: KeyspaceLink,
        completion: @escaping @Sendable (Int64?) -> Void
    ) {
        assert(router.core.home.isCurrentOrIdle)
        ask(Self.releaseService, on: node, link, [compacted]) { completion(try? $0.get()) }
    }

    /// Tells the leader that a client waits for the deletion; the caller repeats this, so a failure is ignored.
    func hurry(below revision: Int64, _ link: KeyspaceLink) { askLeader(Self.hurryService, link, [revision]) { _ in } }

    // MARK: Waiting for events

    /// Reports the committed revision once it exceeds `revision`, or after about a second; reports nil after a failure.
    func awaitRevision(after revision: Int64, _ link: KeyspaceLink, completion: @escaping @Sendable (Int64?) -> Void) {
        let answer: Answer = { result in link.home.execute { completion(try? result.get()) } }
        guard link.machine == nil else { return wait(after: revision, link, answer) }
        askLeader(Self.revisionService, link, [revision], answer)
    }

    private func wait(after revision: Int64, _ link: KeyspaceLink, _ answer: @escaping Answer) {
        waiters.append((link, revision, link.now + Self.waitNanosecondsMax, answer))
        wakeWaiters()
    }

    package func wakeWaiters() {
        assert(router.core.home.isCurrentOrIdle)
        for waiter in exchange(&waiters, with: []) {
            let applied = waiter.link.appliedRevision
            if applied > waiter.revision || waiter.link.now >= waiter.until {
                waiter.answer(.success(applied))
            } else {
                waiters.append(waiter)
            }
        }
    }

    /// Drops the waiters, to break their reference cycle with this object.
    func stop() { (waiters, keepers) = ([], [:]) }

    // MARK: Calls between nodes

    private func askLeader(_ service: String, _ link: KeyspaceLink, _ numbers: [Int64], _ answer: @escaping Answer) {
        guard let leader = link.leader else { return answer(.failure(router.core.leaders.noLeaderError)) }
        ask(service, on: leader, link, numbers, answer)
    }

    private func ask(
        _ service: String,
        on node: NodeID,
        _ link: KeyspaceLink,
        _ numbers: [Int64],
        _ answer: @escaping Answer
    ) {
        services.call(service, on: node, KeyspaceQuestion.encode([Int64(link.number)] + numbers)) { result in
            answer(result.flatMap { KeyspaceQuestion.decode($0, count: 1) }.map { $0[0] })
        }
    }

    private func serve(
        _ service: String,
        count: Int,
        _ handler: @escaping @Sendable (KeyspaceKeepers, KeyspaceLink, [Int64], @escaping Answer) -> Void
    ) {
        services.add(service) { [weak self] question, _, completion in
            guard let self else { return }
            switch KeyspaceQuestion.decode(question, count: 1 + count) {
            case .failure(let error): completion(.failure(error))
            case .success(let numbers):
                let link = KeyspaceLink(number: Int(numbers[0]), router: router)
                handler(self, link, Array(numbers[1...])) { completion($0.map { KeyspaceQuestion.encode([$0]) }) }
            }
        }
    }
}
