package import KVBase
import KVEnvironment
package import KVRequests
package import KVService

/// Lets other modules of the server call their counterparts on other nodes, and observe or change group 0's records.
///
/// SENDABLE: touched on the home scheduler only; the methods of `ClusterService` hop there.
package final class ClusterServices: ClusterService, @unchecked Sendable {
    package typealias Answers = [NodeID: Result<[UInt8], ServiceError>]

    private let core: NodeCore
    private let records: RecordKeeper
    private var handlers: [String: Handler] = [:]

    package init(_ core: NodeCore, _ records: RecordKeeper) {
        self.core = core
        self.records = records
    }

    package func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void) {
        core.home.perform { [self] in records.observe(name, observer) }
    }

    package func change(
        record name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        completion: @escaping @Sendable (ServiceError?) -> Void
    ) { core.home.perform { [self] in records.change(name, edit, completion) } }

    package func serve(_ service: String, with handler: @escaping Handler) {
        core.home.perform { [self] in add(service, with: handler) }
    }

    /// Like `serve`, but must be called on the home scheduler or while the node is being built.
    package func add(_ service: String, with handler: @escaping Handler) { handlers[service] = handler }

    package func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion) {
        let payload = [UInt8](fields: service, question)
        core.home.perform { [self] in
            guard !core.cluster.mayDepend(on: node), core.cluster.silentStandbyNodes.contains(node) else {
                return core.calls.call(node, .service, payload, completion: completion)
            }
            let text = "node \(node) of the standby does not answer; check it and the network between the sites"
            core.home.execute { completion(.failure(ServiceError(.unavailable, text))) }
        }
    }

    package func callAll(_ service: String, _ question: [UInt8], completion: @escaping @Sendable (Answers) -> Void) {
        core.home.perform { [self] in
            let nodes = core.cluster.membersAndSelf
            call(service, on: nodes.filter { !core.cluster.mayDepend(on: $0) }, question, patience: nil) { _ in }
            call(service, on: nodes.filter(core.cluster.mayDepend), question, patience: nil, completion)
        }
    }

    /// Like `callAll`, but omits the nodes that are late, and must be called on the home scheduler.
    ///
    /// It waits for the standby too, except for the nodes that are known to be silent.
    package func callAll(
        _ service: String,
        _ question: [UInt8],
        patienceNanoseconds patience: UInt64,
        completion: @escaping @Sendable (Answers) -> Void
    ) {
        let silent = core.cluster.silentStandbyNodes
        let nodes = core.cluster.membersAndSelf.filter { !silent.contains($0) }
        call(service, on: nodes, question, patience: patience, completion)
    }

    private func call(
        _ service: String,
        on nodes: [NodeID],
        _ question: [UInt8],
        patience: UInt64?,
        _ completion: @escaping @Sendable (Answers) -> Void
    ) {
        let payload = [UInt8](fields: service, question)
        core.calls.callAll(nodes, .service, payload, patienceNanoseconds: patience) {
            completion($0.reduce(into: [:]) { $0[$1.node] = $1.answer })
        }
    }

    /// Passes a question to its service, on the home scheduler.
    package func receive(_ payload: [UInt8], from sender: NodeID, reply: @escaping Completion) throws {
        assert(core.home.isCurrentOrIdle)
        let (service, question) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (try reader.readText(), Array(try reader.readLengthPrefixed()))
        }
        guard let handler = handlers[service] else {
            throw ServiceError(.unavailable, "node \(core.settings.node) does not serve '\(service)' yet; try again")
        }
        handler(question, sender, reply)
    }
}
