package import KVBase

extension ControllerState {
    /// Restores the eviction rules and records of a backup, even if the cluster is not initialized yet.
    package mutating func restore(
        eviction rules: EvictionRules,
        generation: UInt64,
        records saved: [String: [UInt8]]
    ) {
        if !rules.isEmpty { (eviction.generation, eviction.rules) = (max(1, generation), rules) }
        for (name, bytes) in saved where !bytes.isEmpty { _ = records.set(name, to: bytes, base: 0) }
    }
}
