import Hummingbird
import KVAdminModel
import KVBase
import KVRequests
import KVService

// The routes for `kvctl group add` and `kvctl shard`.
//
//     GET    /admin/v1/shards                      the shards, their groups, and where they move
//     POST   /admin/v1/shards/moves                {"change":"move","shard","group"} ·
//                                                  {"change":"join"|"leave","group"} ·
//                                                  {"change":"rebalance"}; with "dryRun":true nothing is done
//     POST   /admin/v1/shards/splits               {"shard"}, optionally with "cut" and "dryRun"
//     POST   /admin/v1/groups                      {"group"}, optional: adds a group unless that number exists
//
// A change is answered once it is recorded, and is carried out afterwards.

extension HTTPServerContext {
    func administer(
        shards endpoint: Endpoint,
        _ request: Request,
        _ context: HTTPContext,
        _ members: any AdminService
    ) async throws(HTTPFailure) -> Response {
        guard let admin = members as? any ShardAdministration else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support shard administration")
        }
        switch endpoint {
        case .groups:
            let body = try await adminBody(request, context, [.group])
            let wanted = try body.group.map { name throws(HTTPFailure) in try groupID(name.text) }
            let group = try await value { admin.addGroup(wanted, completion: $0) }
            return json(.accepted, "{\"group\":\"\(group)\"}")
        case .shardMoves:
            let body = try await adminBody(request, context, [.change, .shard, .group, .dryRun])
            let change = try shardChange(body)
            let isDryRun = body.dryRun?.isSet ?? false
            let moves = try await value { admin.place(change, isDryRun: isDryRun, completion: $0) }
            return json(.accepted, fields: ["changed": !isDryRun && !moves.isEmpty, "moves": moves.map(\.report)])
        case .shardSplits:
            let body = try await adminBody(request, context, [.shard, .cut, .dryRun])
            let (shard, isDryRun) = (try shardID(body), body.dryRun?.isSet ?? false)
            let cut = try body.cut.map { name throws(HTTPFailure) in
                if let slot = Int(name.text), (1..<Slot.count).contains(slot) { return slot }
                throw .badRequest("'cut' is '\(name.text)'; expected a slot from 1 to \(Slot.count - 1)")
            }
            let split = try await value { admin.split(shard, at: cut, isDryRun: isDryRun, completion: $0) }
            return json(.accepted, report: ShardHalves(split))
        default:
            let shards = try await value { admin.shards(completion: $0) }
            return json(.ok, report: shards)
        }
    }

    private func shardID(_ body: AdminBody) throws(HTTPFailure) -> ShardID {
        guard let text = body.shard?.text, let shard = UInt32(text) else {
            throw .badRequest("'shard' is '\(body.shard?.text ?? "")'; expected the number of a shard")
        }
        return ShardID(shard)
    }

    private func shardChange(_ body: AdminBody) throws(HTTPFailure) -> ParsedShardChange {
        switch body.change {
        case "move": return .move(try shardID(body), to: try groupID(body.group?.text))
        case "join": return .join(try groupID(body.group?.text))
        case "leave": return .leave(try groupID(body.group?.text))
        case "rebalance": return .rebalance
        default: throw .badRequest("'change' is '\(body.change ?? "")'; expected move, join, leave or rebalance")
        }
    }
}
