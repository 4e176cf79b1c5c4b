import KVEnvironment

extension BackupFolder {
    /// The file with the users, lasting settings and eviction rules, which carries its own checksum.
    package static let clusterStateName = "cluster.state"

    /// Checks the bytes that `BackupService.readClusterState` returned, and stores them durably.
    package func writeClusterState(_ bytes: [UInt8]) throws(BackupError) {
        _ = try BackedUpState(decoding: bytes, "the cluster's state")
        try replace(Self.clusterStateName, with: bytes)
    }

    /// Reads the users, lasting settings and eviction rules; nil if the backup was made without them.
    ///
    /// - Throws: `damage` if the file is corrupt, or is missing although `isExpected` is set.
    package func clusterState(isExpected: Bool) throws(BackupError) -> BackedUpState? {
        let file = path + "/" + Self.clusterStateName
        guard fileSystem.exists(file) else {
            guard isExpected else { return nil }
            throw BackupError(.damage, "\(file) is missing: copy it with the rest of the backup, or use another backup")
        }
        return try BackedUpState(decoding: try contents(of: Self.clusterStateName), file)
    }

    /// Durably records the state that goes with the saved log.
    package func note(_ sighting: StateSighting) throws(BackupError) {
        _ = try sighting.decoded()
        try updateLogIndex { index throws(BackupError) in
            var all = index.states ?? []
            if let newest = all.last, newest.state == sighting.state, newest.rulesSinceMs == sighting.rulesSinceMs {
                all[all.count - 1].last = sighting.last
            } else {
                all.append(sighting)
            }
            index.states = all
        }
    }
}
