import NIOCore
import Synchronization

/// A listener's copies of the loaded scripts that its clients have used.
struct LoadedScripts {
    private(set) var scripts: [String: CachedScript] = [:]
    private(set) var size = 0
    /// The last SCRIPT FLUSH that the listener knows of.
    private(set) var flushedAt: UInt64 = 0
    /// The time until which the cached scripts may be used.
    ///
    /// This is safe because SCRIPT FLUSH waits for all leases to expire before it answers.
    var leaseEnd = NIODeadline.distantPast
    /// The time from which a use of the cache renews the lease in the background.
    var renewalStart = NIODeadline.distantFuture

    /// Returns whether the lease is valid, and whether the caller must renew it; only one caller renews each lease.
    mutating func useLease(at now: NIODeadline) -> (isValid: Bool, mustRenew: Bool) {
        guard now < leaseEnd else { return (false, false) }
        guard now >= renewalStart else { return (true, false) }
        renewalStart = .distantFuture
        return (true, true)
    }

    /// Clears the cache if the cluster reports a different time for the last SCRIPT FLUSH.
    ///
    /// A reported time can be older than the cached one for two reasons. If another read has updated the cached time
    /// meanwhile, this read is stale and is ignored. Otherwise the cluster has reverted to older data.
    ///
    /// - Parameters:
    ///   - time: The flush time that was read from the cluster.
    ///   - before: The cached flush time when that read started.
    /// - Returns: Whether the cache was cleared.
    mutating func learn(flushedAt time: UInt64, before: UInt64) -> Bool {
        guard time > flushedAt || (time < flushedAt && before == flushedAt) else { return false }
        removeAll()
        flushedAt = time
        return true
    }

    /// Caches a script that was stored after the SCRIPT FLUSH at `time`.
    ///
    /// Does nothing if there has been another flush since then.
    mutating func keep(_ script: CachedScript, storedAfter time: UInt64) {
        guard time == flushedAt, scripts[script.digest] == nil else { return }
        scripts[script.digest] = script
        size += script.loadedSize
    }

    mutating func removeAll() { (scripts, size) = ([:], 0) }
}

extension RESPShared {
    /// A script that this listener has in memory.
    func script(_ digest: String) -> CachedScript? {
        loadedScripts.withLock { $0.scripts[digest] } ?? scripts.find(digest)
    }

    var scriptCount: Int {
        let sent = scripts.digests
        return loadedScripts.withLock { loaded in loaded.scripts.count + sent.count { loaded.scripts[$0] == nil } }
    }

    func forgetScripts() {
        scripts.removeAll()
        loadedScripts.withLock { $0.removeAll() }
    }
}
