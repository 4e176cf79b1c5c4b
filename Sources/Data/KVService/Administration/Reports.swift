package import KVAdminModel
import KVBase
package import KVRequests

// Converts the server's internal records to the reports of KVAdminModel.

extension TabletDigest {
    package var report: ShardDigest {
        var report = ShardDigest(group: group, shard: shard, appliedIndex: appliedIndex, keys: keys, hash: hash)
        (report.replicas, report.shardCount) = (replicas, shardCount)
        return report
    }
}

extension SlowRequestRecord {
    package var report: SlowRequest {
        SlowRequest(
            id: id.description,
            finishedAtMs: finishedAt,
            operation: operationText,
            transport: served?.transport.rawValue,
            command: served?.command,
            user: served?.user,
            key: keyText,
            group: operation == nil ? "" : group.description,
            shard: operation == nil ? "" : shard.description,
            index: index,
            requests: UInt64(requests),
            totalUs: nanoseconds / 1_000,
            stagesUs: knownStages.map { ($0.name, $0.nanoseconds / 1_000) }
        )
    }
}

extension ChangeRetention {
    package var report: ChangeStatus.Retention { .init(milliseconds: milliseconds, bytes: bytes) }
}

extension ShardReassignment {
    package var report: ShardMove { ShardMove(shard: shard, from: source, to: target) }
}

extension PlacementStep {
    package var report: ClusterPlacement.Step {
        var report = ClusterPlacement.Step(kind: kind.rawValue, group: group, from: source, to: target)
        (report.goal, report.text) = (goal?.rawValue, text)
        (report.bytes, report.arrivedBytes) = (bytes, arrivedBytes)
        return report
    }
}

extension ClusterPlacement.Goal {
    package init(_ goal: PlacementGoal, isMet: Bool, _ text: String) {
        self.init(goal: goal.rawValue, isMet: isMet, text: text)
    }
}

extension ClusterPlacement.Wait {
    package init(_ goal: PlacementGoal, isBlocked: Bool, _ text: String) {
        self.init(goal: goal.rawValue, isBlocked: isBlocked, text: text)
    }
}
