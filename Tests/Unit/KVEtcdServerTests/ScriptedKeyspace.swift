import KVBase
import KVEtcd
import SwiftProtobuf

/// Records commands and watch requests, and lets a test answer them.
///
/// SENDABLE: each test uses it on one thread.
final class ScriptedKeyspace: EtcdKeyspace, EtcdWatchStream, @unchecked Sendable {
    var leader: NodeID? = NodeID(2)
    private(set) var commands: [EtcdCommand] = []
    private(set) var pending: [Completion] = []
    private(set) var sink: (any EtcdWatchSink)?
    private(set) var watchRequests: [EtcdWatchRequest] = []
    private(set) var fetches: [EtcdLongMessage.Completion] = []
    private(set) var readBytes = 0
    private(set) weak var file: EtcdLongMessage?

    func run(_ command: EtcdCommand, completion: @escaping Completion) {
        commands.append(command)
        pending.append(completion)
    }

    func status(completion: @escaping @Sendable (Result<EtcdStatus, EtcdFailure>) -> Void) {
        var status = EtcdStatus()
        (status.leader, status.term) = (leader, 3)
        completion(.success(status))
    }

    func snapshot() -> EtcdLongMessage {
        let made = EtcdLongMessage { [self] in fetches.append($0) }
        file = made
        return made
    }

    func openWatchStream(_ sink: any EtcdWatchSink) -> any EtcdWatchStream {
        self.sink = sink
        return self
    }

    func send(_ request: EtcdWatchRequest) { watchRequests.append(request) }
    func clientRead(bytes: Int) { readBytes += bytes }
    func close() { sink = nil }

    /// Answers the newest command.
    func answer(_ response: some Message) throws { pending.popLast()?(.success(try reply(response))) }
    func fail(_ failure: EtcdFailure) { pending.popLast()?(.failure(failure)) }
    func deliver(_ response: some Message) throws { sink?.deliver([try reply(response)]) }

    /// Answers the newest command with a long message, and reports one step of measuring it.
    func answerInPieces() {
        var reply = EtcdReply(revision: 7, term: 3, message: [])
        reply.longMessage = EtcdLongMessage { [self] in fetches.append($0) }
        pending.popLast()?(.success(reply))
        fetches.popLast()?(.success(.measuring))
    }

    func supply(_ piece: some Message, bytesLeft: Int) throws {
        fetches.popLast()?(.success(.piece(try reply(piece), bytesLeft: bytesLeft)))
    }

    func supply(_ step: Result<EtcdLongMessage.Step, EtcdFailure>) { fetches.popLast()?(step) }

    private func reply(_ response: some Message) throws -> EtcdReply {
        EtcdReply(revision: 7, term: 3, message: try response.serializedBytes())
    }
}
