import KVAccess
import KVBase
import KVService
import NIOCore

/// Runs scripts at the leader, where collections are at hand and nothing changes meanwhile.
///
/// A script runs once there, and its answer is RESP that the client's node passes on as it is.
final class ScriptRunner: ProgramRunner {
    private let shared: RESPShared
    private let loop: LoopContext
    /// Apart from the listener's cache, whose content clients can see.
    private let scripts = ScriptCache()

    init(_ shared: RESPShared, _ eventLoop: any EventLoop) {
        self.shared = shared
        loop = LoopContext(eventLoop, shared)
    }

    func run(_ bytes: [UInt8], on keys: any ProgramKeys) -> (answer: [UInt8], isCommitted: Bool) {
        var output = ByteBuffer()
        do {
            switch run(try bytes.withUnsafeBytes { try ScriptProgram($0, scripts) }, on: keys) {
            case .answer(let answer): return (Array(answer.readableBytesView), true)
            case .failure(let line): output.writeError(line)
            case .interrupted: output.writeError(RESPError.crossSlot.text)
            }
        } catch {
            output.writeError((error as? RESPError)?.text ?? "ERR internal: the script cannot be decoded: \(error)")
        }
        return (Array(output.readableBytesView), false)
    }

    private func run(_ program: ScriptProgram, on keys: any ProgramKeys) -> ScriptHost.Outcome {
        // This connection has no channel. It only translates the script's commands, as the client's own would.
        let info = ClientInfo(id: 0, remoteAddress: "", localAddress: "", connectedAt: 0, commandCount: 0)
        let connection = RESPConnection(shared, loop, info)
        connection.isRESP3 = program.isRESP3
        connection.service.begin(as: program.user)
        let slot = Slot(key: program.order.keys.first ?? [])
        let keys = LeaderKeys(keys: keys, session: connection.service, slot: slot)
        return ScriptHost(program.order, connection, keys, seed: .random(in: .min ... .max)).run()
    }
}

/// The leader's keys, as far as the script's user may use them.
private struct LeaderKeys: ScriptKeys {
    let keys: any ProgramKeys
    let session: ClientSession
    let slot: Slot
    private(set) var handledBytes = 0

    var time: UInt64 { keys.time }

    mutating func serve(_ bytes: UnsafeRawBufferPointer, tag: UInt64, _ replies: inout [UInt8]) throws {
        let request = try Request(bytes, from: .logged)
        guard request.slot == slot else { throw ScriptInterruption.unknownKey(Array(request.key)) }
        guard session.mayDo(request) else {
            return ReplyFormat.append(.failed(ClientSession.deniedError), tag: tag, to: &replies)
        }
        let start = replies.count
        keys.serve(bytes) { ReplyFormat.append($0, tag: tag, to: &replies) }
        handledBytes += bytes.count + replies.count - start
    }
}
