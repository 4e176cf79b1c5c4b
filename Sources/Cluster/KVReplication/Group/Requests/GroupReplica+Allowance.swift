import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVShard

// Applying an entry must not depend on a replica's own settings, so the leader writes its size limits into the entry.

extension GroupReplica {
    private static let preparationCheckNanoseconds: UInt64 = 100_000_000

    /// Asks the cluster to enable long strings after an APPEND was refused as too long for its key's row.
    ///
    /// The router cannot foresee this, because it does not know the stored length. The client's retry then succeeds.
    func requestPages(forStringOf bytes: Int) {
        host.home.execute { [weak self] in self?.observer?.requestLongStrings(toHold: bytes) }
    }

    /// Asks the cluster to enable large writes after a request was refused as too large.
    ///
    /// The configured, higher limits then apply when the client retries.
    func requestAllowances() {
        guard settings.atomicLimits.raisesFixedLimits, observer?.hasLargeWrites == false else { return }
        // Make the request in a separate job, because this method is called in the middle of applying an entry.
        host.home.execute { [weak self] in _ = try? self?.observer?.requestLargeWrites() }
    }

    /// Extends the suspension of elections for as long as a worker is still preparing the entry at `index`.
    ///
    /// The extension is based on the time elapsed so far, because the size of the entry's rows is unknown until the
    /// worker finishes.
    func watchPreparation(of index: LogIndex, since start: UInt64) {
        _ = host.home.schedule(afterNanoseconds: Self.preparationCheckNanoseconds) { [weak self] in
            guard let self, stopReason == nil, core.log.applied < index else { return }
            if host.electionGrace.extend(since: start, now: host.clock.monotonicNanoseconds) {
                watchPreparation(of: index, since: start)
            }
        }
    }
}
