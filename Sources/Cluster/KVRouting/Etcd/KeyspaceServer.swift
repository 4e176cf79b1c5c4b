import KVBase
package import KVEtcd
import KVNodeCore
import KVReplication
import KVRequests
import KVShard

/// Runs the commands of this node's clients in one etcd keyspace.
///
/// SENDABLE: touched on the home scheduler only.
package final class KeyspaceServer: EtcdKeyspace, @unchecked Sendable {
    private static let pollNanoseconds: UInt64 = 20_000_000
    /// A physical compaction fails if no old version is deleted for this long.
    private static let collectionPatienceNanoseconds: UInt64 = 30_000_000_000

    private let link: KeyspaceLink
    private let keepers: KeyspaceKeepers
    private let services: ClusterServices
    private let cluster: ClusterID
    private let seen: SeenState
    private let watches: WatchServer
    private let sender: CommandSender
    private let ranges: RangeServer

    init(_ link: KeyspaceLink, _ keepers: KeyspaceKeepers, _ services: ClusterServices, cluster: ClusterID) {
        (self.link, self.keepers, self.cluster, seen) = (link, keepers, cluster, SeenState(link))
        self.services = services
        watches = WatchServer(link, keepers, seen)
        sender = CommandSender(link: link, seen: seen)
        ranges = RangeServer(sender)
    }

    /// The oldest revision that this node's clients are still reading.
    var oldestNeeded: Int64 { min(watches.oldestNeeded ?? .max, ranges.oldestNeeded ?? .max) }

    package func openWatchStream(_ sink: any EtcdWatchSink) -> any EtcdWatchStream { watches.open(sink) }

    package func snapshot() -> EtcdLongMessage {
        let download = SnapshotDownload(link, services, seen)
        return EtcdLongMessage { [home = link.home] completion in home.execute { download.fetch(completion) } }
    }

    package func run(_ command: EtcdCommand, completion: @escaping Completion) {
        let checked = Result { () throws(EtcdRefusal) in
            if case .step(let step) = command { try step.check(link.settings.etcdLimits) }
        }
        link.home.perform { [self] in
            if case .failure(let refusal) = checked { return completion(.failure(.refused(refusal))) }
            if case .step(.range(let range)) = command, !range.keys.isSingle { return ranges.run(range, completion) }
            start(command) { [self] result in
                if case .failure(.refused(.responseTooLarge)) = result, case .step(let step) = command,
                    let divided = DividedRead(step)
                {
                    return ranges.run(divided, completion)
                }
                completion(result.map { seen.reply($0) })
            }
        }
    }

    package func status(completion: @escaping @Sendable (Result<EtcdStatus, EtcdFailure>) -> Void) {
        link.home.perform { [self] in
            link.submit(.state, .stale) { [self] result in completion(result.decoding { status(try $0.state()) }) }
        }
    }

    private func status(_ state: EtcdState) -> EtcdStatus {
        var status = EtcdStatus()
        (status.state, status.cluster, status.leader, status.term) = (state, cluster, link.leader, seen.term())
        status.state.revision = max(state.revision, seen.revision)
        if let replica = link.replica {
            (status.commitIndex, status.appliedIndex) = (replica.commitIndex, replica.appliedIndex)
            status.isDiskFull = replica.refusesWrites
        }
        (status.watchCount, status.laggardCount) = watches.counts
        return status
    }

    private func start(_ command: EtcdCommand, _ completion: @escaping KeyspaceLink.Completion) {
        switch command {
        case .grant(0, let seconds):
            let id = Int64(link.router.core.environment.randomness.next() >> 1 | 1)
            sender.submit(.grant(lease: id, seconds: seconds), completion)
        case .compact(let revision, isPhysical: true):
            sender.submit(command) { [self] result in
                guard case .success = result else { return completion(result) }
                awaitCollection(below: revision, from: EtcdPlace(0), since: link.now, completion)
            }
        case .timeToLive(let id, _): sender.submit(command) { [self] in addTimeLeft(of: id, to: $0, completion) }
        case .step(.delete(let keys, returnsPrevious: false)) where !keys.isSingle:
            sender.submit(command) { [self] result in
                guard case .failure(.refused(.transactionTooLarge)) = result else { return completion(result) }
                let bytesMax = Int64(
                    min(link.settings.group.atomicLimits.working.bytesMax, EtcdLimits.deletionBytesMax)
                )
                sender.submit(.deleteMany(keys, bytesMax: bytesMax), completion)
            }
        default: sender.submit(command, completion)
        }
    }

    // MARK: Answers that need more than the rows

    private func awaitCollection(
        below revision: Int64,
        from place: EtcdPlace,
        since: UInt64,
        _ completion: @escaping KeyspaceLink.Completion
    ) {
        link.submit(.state) { [self] result in
            let reached = (try? result.get().state())?.collected ?? place
            if reached.revision >= revision, case .success = result { return completion(result) }
            if reached == place { keepers.hurry(below: revision, link) }
            let since = reached == place ? since : link.now
            guard link.now < since + Self.collectionPatienceNanoseconds, link.router.core.lifecycle.retirement == nil
            else {
                let text = "the keyspace is compacted, but its old versions are not deleted yet; see 'kvctl status'"
                return completion(.failure(.failed(ServiceError(.unknownOutcome, text))))
            }
            link.after(nanoseconds: Self.pollNanoseconds) { [self] in
                awaitCollection(below: revision, from: reached, since: since, completion)
            }
        }
    }

    private func addTimeLeft(
        of id: Int64,
        to result: Result<EtcdResult, EtcdFailure>,
        _ completion: @escaping KeyspaceLink.Completion
    ) {
        @Sendable func finish(_ seconds: Int64) -> Result<EtcdResult, EtcdFailure> {
            result.map { found in
                var answer = found
                answer.add(secondsLeft: seconds)
                return answer
            }
        }
        switch result.decoding({ try $0.lease() }) {
        case .failure(let failure): completion(.failure(failure))
        case .success(nil): completion(finish(-1))
        case .success(let lease?):
            keepers.secondsLeft(of: id, lease, link) { completion($0.mapError(EtcdFailure.failed).flatMap(finish)) }
        }
    }
}

/// The newest state of a keyspace that this node has shown to any client.
///
/// SENDABLE: touched on the home scheduler only.
final class SeenState: @unchecked Sendable {
    private let link: KeyspaceLink
    private(set) var revision: Int64 = 0
    private(set) var compacted: Int64 = -1
    private var highestTerm: UInt64 = 0

    init(_ link: KeyspaceLink) { self.link = link }

    func term() -> UInt64 {
        highestTerm = max(highestTerm, link.term)
        return highestTerm
    }

    func reply(_ result: EtcdResult) -> EtcdReply {
        var reply = reply(result.message, at: result.revision, result.compacted)
        reply.charge = result.charge
        return reply
    }

    func reply(_ message: [UInt8], at revision: Int64, _ compacted: Int64 = -1) -> EtcdReply {
        (self.revision, self.compacted) = (max(self.revision, revision), max(self.compacted, compacted))
        return EtcdReply(revision: revision, term: term(), message: message)
    }
}
