package import KVBase
package import KVRequests

/// Carries administrators' requests between the HTTP servers of two nodes, without looking into them.
///
/// Any thread. docs/formats/peer-call.md
package struct AdminRelay: Sendable {
    /// Takes a response, or the reason why there is none.
    package typealias Completion = @Sendable (Result<[UInt8], ServiceError>) -> Void
    /// Answers a request that another node has sent.
    package typealias Handler = @Sendable ([UInt8], NodeID, @escaping Completion) -> Void

    private static let patienceNanoseconds: UInt64 = 1_000_000_000

    private let node: Node

    /// The relay of a node.
    package init(_ node: Node) { self.node = node }

    /// Starts to accept the requests of other nodes.
    package func serve(with handler: @escaping Handler) {
        node.onHome { node.remote.relayHandler = handler }
    }

    /// Sends a request once; it fails with `unavailable` if nothing has changed, and otherwise with `unknownOutcome`.
    package func send(_ request: [UInt8], to target: NodeID, isChange: Bool, completion: @escaping Completion) {
        node.onHome {
            // An empty question finds out a frozen node or an older release, while the request can still go elsewhere.
            node.call(target, .relay, [], timeoutNanoseconds: Self.patienceNanoseconds) { probe in
                if case .failure(let error) = probe {
                    return completion(.failure(ServiceError(.unavailable, error.message)))
                }
                node.call(target, .relay, request) { finish($0, isChange: isChange, completion) }
            }
        }
    }

    private func finish(_ answer: Result<[UInt8], ServiceError>, isChange: Bool, _ completion: @escaping Completion) {
        do {
            let (index, response) = try ByteReader.decode(answer.get()) { reader throws(DecodingError) in
                (try reader.readVarint(), Array(try reader.readLengthPrefixed()))
            }
            // The client's next request to this node should find the change, such as a new password.
            node.wait(until: node.clock.monotonicNanoseconds + Self.patienceNanoseconds) {
                !isChange || node.controller.appliedIndex >= index
            } then: {
                completion(.success(response))
            }
        } catch {
            let text = (error as? ServiceError)?.message ?? "the other node's answer cannot be decoded: \(error)"
            completion(.failure(ServiceError(isChange ? .unknownOutcome : .unavailable, text)))
        }
    }

    /// Answers a call, on the home scheduler.
    func receive(_ request: [UInt8], from sender: NodeID, reply: @escaping Completion) {
        guard let handler = node.remote.relayHandler else {
            return reply(.failure(ServiceError(.unavailable, "node \(node.settings.node) is starting; try again")))
        }
        guard !request.isEmpty else { return reply(.success([])) }
        handler(request, sender) { result in
            node.onHome {
                reply(
                    result.map { response in
                        var answer: [UInt8] = []
                        answer.append(varint: node.controller.appliedIndex)
                        answer.append(lengthPrefixed: response)
                        return answer
                    }
                )
            }
        }
    }
}
