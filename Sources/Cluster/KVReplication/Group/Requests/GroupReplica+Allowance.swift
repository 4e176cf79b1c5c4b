import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVShard

// Applying an entry must not depend on a replica's own settings, so the leader writes its size limits into the entry.

extension GroupReplica {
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
}
