import KVBase
package import KVReplication
package import KVRequests
package import KVShard

// Passes the changes that this node's leaders apply to those who listen.

extension Node {
    package var eventDemand: EventDemand {
        let wanted = messages.wantedEvents
        var demand: EventDemand = wantsKeyEvents ? .changes : []
        if wanted.contains(.new) { demand.insert(.newKeys) }
        // Tracking clients hear of the SET itself, so only notifications need to know what it replaced.
        if wanted.contains(.expired), wanted.publishes { demand.insert(.expiries) }
        return demand
    }

    /// Whether the leaders on this node shall record the events of the entries that they apply.
    package var wantsKeyEvents: Bool {
        !waits.queues.isEmpty || messages.wantsKeyEvents
    }

    /// Takes the events of one entry, in the order of each shard, after the entry's writers have been answered.
    package func keysChanged(_ group: GroupReplica, _ events: KeyEvents) {
        messages.report(events)
        wakeWaiters(after: events)
    }
}
