import KVBase
import KVEnvironment
import KVRequests
import KVService
import Synchronization

/// Lets other modules of the server call their counterparts on other nodes, and observe or change group 0's records.
///
/// SENDABLE: touched on the home scheduler only; the methods of `ClusterService` hop there.
final class ClusterServices: ClusterService, @unchecked Sendable {
    private typealias Answers = [NodeID: Result<[UInt8], ServiceError>]

    private let core: NodeCore
    private let records: RecordKeeper
    private var handlers: [String: Handler] = [:]

    init(_ core: NodeCore, _ records: RecordKeeper) {
        self.core = core
        self.records = records
    }

    func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void) {
        core.home.perform { [self] in records.observe(name, observer) }
    }

    func change(
        record name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        completion: @escaping @Sendable (ServiceError?) -> Void
    ) { core.home.perform { [self] in records.change(name, edit, completion) } }

    func checkSupport(of level: UInt8, completion: @escaping @Sendable (Bool) -> Void) {
        core.home.perform { [self] in completion(core.cluster.supports(level)) }
    }

    func serve(_ service: String, with handler: @escaping Handler) {
        core.home.perform { [self] in add(service, with: handler) }
    }

    /// Like `serve`, but must be called on the home scheduler or while the node is being built.
    func add(_ service: String, with handler: @escaping Handler) { handlers[service] = handler }

    func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion) {
        var payload: [UInt8] = []
        payload.append(lengthPrefixed: Array(service.utf8))
        payload.append(lengthPrefixed: question)
        core.home.perform { [self, payload] in core.calls.call(node, .service, payload, completion: completion) }
    }

    func callAll(
        _ service: String,
        _ question: [UInt8],
        completion: @escaping @Sendable ([NodeID: Result<[UInt8], ServiceError>]) -> Void
    ) {
        core.home.perform { [self] in
            let nodes = Set(core.cluster.members.keys).union([core.settings.node]).ordered()
            let answers = Mutex(Answers())
            for node in nodes {
                call(service, on: node, question) { answer in
                    let all = answers.withLock { answers in
                        answers[node] = answer
                        return answers
                    }
                    if all.count == nodes.count { completion(all) }
                }
            }
        }
    }

    /// Passes a question to its service, on the home scheduler.
    func receive(_ payload: [UInt8], from sender: NodeID, reply: @escaping Completion) throws {
        let (service, question) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (String(decoding: try reader.readLengthPrefixed(), as: UTF8.self), Array(try reader.readLengthPrefixed()))
        }
        guard let handler = handlers[service] else {
            throw ServiceError(.unavailable, "node \(core.settings.node) does not serve '\(service)' yet; try again")
        }
        handler(question, sender, reply)
    }
}
