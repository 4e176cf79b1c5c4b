package import KVBase
import KVEnvironment
import KVNodeCore
package import KVRequests

/// Carries administrators' requests between the HTTP servers of two nodes, without interpreting them.
///
/// See docs/formats/peer-call.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class AdminRelay: @unchecked Sendable {
    /// A callback that receives the response, or an error if there is no response.
    package typealias Completion = @Sendable (Result<[UInt8], ServiceError>) -> Void
    /// Answers a request that another node has sent.
    package typealias Handler = @Sendable ([UInt8], NodeID, @escaping Completion) -> Void
    private static let patienceNanoseconds: UInt64 = 1_000_000_000

    private let core: NodeCore

    private var relayHandler: Handler?

    init(_ core: NodeCore) {
        self.core = core
    }

    /// Starts to accept the requests of other nodes.
    package func serve(with handler: @escaping Handler) {
        core.home.perform { [self] in relayHandler = handler }
    }

    /// Sends a request once.
    ///
    /// The error is `unknownOutcome` if a change may have been made, and `unavailable` otherwise.
    package func send(_ request: [UInt8], to target: NodeID, isChange: Bool, completion: @escaping Completion) {
        core.home.perform { [self] in
            // Send an empty probe first. It detects an unresponsive or outdated node while the real request can still
            // safely be sent elsewhere.
            core.calls.call(target, .relay, [], timeoutNanoseconds: Self.patienceNanoseconds) { [self] probe in
                if case .failure(let error) = probe {
                    return completion(.failure(ServiceError(.unavailable, error.message)))
                }
                core.calls.call(target, .relay, request) { [self] answer in
                    finish(answer, isChange: isChange, completion)
                }
            }
        }
    }

    private func finish(_ answer: Result<[UInt8], ServiceError>, isChange: Bool, _ completion: @escaping Completion) {
        do {
            let (index, response) = try ByteReader.decode(answer.get()) { reader throws(DecodingError) in
                (try reader.readVarint(), Array(try reader.readLengthPrefixed()))
            }
            // Wait until the change is applied here, so that the client's next request sees it (a new password, for
            // example).
            core.lifecycle.wait(until: core.clock.monotonicNanoseconds + Self.patienceNanoseconds) { [self] in
                !isChange || core.controller.appliedIndex >= index
            } then: {
                completion(.success(response))
            }
        } catch {
            let text = (error as? ServiceError)?.message ?? "the other node's answer cannot be decoded: \(error)"
            completion(.failure(ServiceError(isChange ? .unknownOutcome : .unavailable, text)))
        }
    }

    /// Handles an administrator's request that another node has forwarded.
    ///
    /// Call this method on the home scheduler.
    package func receive(_ request: [UInt8], from sender: NodeID, reply: @escaping Completion) {
        guard let handler = relayHandler else {
            return reply(.failure(ServiceError(.unavailable, "node \(core.settings.node) is starting; try again")))
        }
        guard !request.isEmpty else { return reply(.success([])) }
        handler(request, sender) { [self] result in
            core.home.perform { [self] in
                reply(
                    result.map { response in
                        var answer: [UInt8] = []
                        answer.append(varint: core.controller.appliedIndex)
                        answer.append(lengthPrefixed: response)
                        return answer
                    }
                )
            }
        }
    }
}
