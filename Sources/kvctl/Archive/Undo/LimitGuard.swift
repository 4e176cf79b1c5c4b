import KVBase
import KVRedisFormat

/// Keeps an undo within the limits of the eviction rules.
///
/// A cache would accept the writes and evict other keys.
struct LimitGuard {
    private let mayEvict: Bool
    /// The node's `INFO memory` before the first write.
    private var first: ServerInfo?
    /// The data that was added since then; the cluster's own figure lags behind fast writes.
    private var added: [Database: ClusterRoom.Demand] = [:]

    init(mayEvict: Bool) { self.mayEvict = mayEvict }

    mutating func noteAddition(of value: UndoValue) { value.add(to: &added) }

    /// Describes the limit that these values would exceed; `memory` is the current `INFO memory`.
    mutating func obstacle(to values: [UndoValue], _ memory: ServerInfo) -> String? {
        first = first ?? memory
        guard let first, Database.selectable.contains(where: { isLimited($0, memory) }) else { return nil }
        var (alone, all) = ([Database: ClusterRoom.Demand](), added)
        for value in values where isLimited(Database(of: value.key), memory) {
            value.add(to: &alone)
            value.add(to: &all)
        }
        guard !alone.isEmpty else { return nil }
        return Self.excess(of: alone, memory) ?? Self.excess(of: all.filter { isLimited($0.key, first) }, first)
    }

    private func isLimited(_ database: Database, _ memory: ServerInfo) -> Bool {
        let rule = memory["maxmemory_\(EvictionScope(database))"] ?? memory["maxmemory_\(EvictionScope.general)"]
        return rule.map { !mayEvict || $0.contains("noeviction") } == true
    }

    private static func excess(of demands: [Database: ClusterRoom.Demand], _ memory: ServerInfo) -> String? {
        let findings = ClusterRoom(nodes: [("a node", memory)]).judge(demands)
        return (findings.notes + findings.obstacles).first
    }
}
