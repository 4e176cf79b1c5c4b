import ArgumentParser
import KVBase
import KVClient

struct LocateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "locate",
        abstract: "Show the slot, shard, group, leader and nodes of keys. The keys need not exist."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Locate these keys.") var keys: [String]

    private struct Location: Encodable {
        let key: JSONBytes
        let slot: Int
        let shard: String
        let group: String
        let leader: String?
        let nodes: [String]
    }

    func run() async throws {
        let keys = try keys.map(global.keyFormat.parse)
        try await global.performOverHTTP { session in
            let shards = try await session.client.shards().shards
            let groups = try await session.client.placement().groups
            let locations = try keys.map { key in
                let slot = Int(Slot(key: key).rawValue)
                guard let shard = shards.first(where: { $0.firstSlot <= slot && slot <= $0.lastSlot })?.shard,
                    let group = groups.first(where: { $0.shards.contains(shard) })
                else { throw CtlFailure(.error, "unavailable", "no group owns slot \(slot) yet; see 'kvctl status'") }
                return Location(
                    key: JSONBytes(key),
                    slot: slot,
                    shard: shard,
                    group: group.id,
                    leader: group.leader,
                    nodes: group.nodes
                )
            }
            try present(locations) {
                let rows = zip(keys, locations).map { key, found in
                    [
                        global.keyFormat.show(key), String(found.slot), found.shard, found.group, found.leader ?? "?",
                        found.nodes.joined(separator: " "),
                    ]
                }
                let titles = ["KEY", "SLOT", "SHARD", "GROUP", "LEADER", "NODES"]
                writeTable(titles, rows, right: Set(titles).subtracting(["KEY", "NODES"]))
            }
        }
    }
}
