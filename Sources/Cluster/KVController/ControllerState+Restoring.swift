package import KVBase

extension ControllerState {
    /// Restores the eviction rules and records of a backup, even if the cluster is not initialized yet.
    ///
    /// If the cluster is initialized, its feature level is raised to `level`. Otherwise, the leader that initializes
    /// the cluster must choose that feature level.
    package mutating func restore(
        eviction rules: EvictionRules,
        generation: UInt64,
        records saved: [String: [UInt8]],
        level: UInt32
    ) {
        _ = apply(.levelRaised(level))
        if !rules.isEmpty { (eviction.generation, eviction.rules) = (max(1, generation), rules) }
        for (name, bytes) in saved where !bytes.isEmpty { _ = records.set(name, to: bytes, base: 0) }
    }
}
