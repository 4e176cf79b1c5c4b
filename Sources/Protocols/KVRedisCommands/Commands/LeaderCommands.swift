import NIOCore

// KV.LEADERS tells `KVClient` where its requests need no forwarding. It returns this node's id, and then the first slot,
// the last slot and the leader's id for each range of slots with a known leader.

extension CommandGroup {
    /// KV.LEADERS, which COMMAND DOCS lists as a server command.
    static let leaders = CommandGroup("server", commands: entries)
}

private let entries: [Command] = [
    Command("kv.leaders", 1, [.loading, .alone], categories: [.connection], "Tells which node leads each slot.") {
        (session, _) in
        ClusterCommands(session: session).answer { output, map, _ in
            let rows = map.ledRanges
            output.writeArrayHead(2)
            output.writeBulk(map.id(of: map.ownID))
            output.writeArrayHead(rows.count)
            for (range, master) in rows {
                output.writeArrayHead(3)
                output.writeNumber(Int64(range.lowerBound))
                output.writeNumber(Int64(range.upperBound))
                output.writeBulk(map.id(of: master.node.id))
            }
        }
    }
]
