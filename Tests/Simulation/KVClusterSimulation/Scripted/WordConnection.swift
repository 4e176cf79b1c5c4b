import KVBase
import KVRESP
import KVSimulation
import NIOCore

/// A RESP3 connection that keeps each flush of the node apart, as a line of words.
final class WordConnection {
    private let redis: ScriptedRedis
    private let socket: SimulatedSocket
    private var flushes: [String] = []
    private(set) var isOpen = true
    private(set) var id = ""

    init(_ redis: ScriptedRedis, at node: NodeID, _ commands: String...) throws {
        guard let listener = redis.placed.cluster.hosts.first(where: { $0.id == node })?.listener else {
            throw SimulationViolation("liveness", "node \(node) is down")
        }
        let socket = SimulatedSocket(on: listener.loop, bufferBytes: 4 << 20)
        (self.redis, self.socket) = (redis, socket)
        socket.onEvent = { [weak self] event in
            if case .closed = event { self?.isOpen = false }
            guard let self, case .sent(let bytes) = event else { return }
            let lines = String(buffer: bytes).split(separator: "\r\n")
            flushes.append(lines.filter { !$0.hasPrefix("$") }.joined(separator: " "))
            self.socket.receive(bytesMax: .max)
        }
        listener.loop.execute { listener.server.adopt(socket) }
        _ = try ask("HELLO 3")
        id = String(try ask("CLIENT ID").dropFirst())
        for command in commands {
            let reply = try ask(command)
            if reply.hasPrefix("-") { throw SessionInvariant.wire.violation("\(command) got \(reply)") }
        }
    }

    deinit { socket.dispose() }

    /// Sends commands that are separated by semicolons, as one pipeline.
    func post(_ commands: String) {
        for line in commands.split(separator: ";") { _ = socket.write(line.split(separator: " ").map { String($0) }) }
        socket.letArrive(upTo: socket.writtenBytes)
    }

    /// Waits for the flush that `isLast` accepts, and returns all output up to its end.
    func ask(_ commands: String, until isLast: (String) -> Bool = { _ in true }) throws -> String {
        post(commands)
        for _ in 0..<5_000 {
            if let last = flushes.firstIndex(where: isLast) {
                defer { flushes.removeFirst(last + 1) }
                return flushes[...last].joined(separator: " ")
            }
            try redis.placed.run(for: .milliseconds(1))
        }
        return "no answer, only \(flushes)"
    }

    /// Returns the output of a while.
    func heard() throws -> String {
        try redis.placed.run(for: .milliseconds(150))
        return exchange(&flushes, with: []).joined(separator: " ")
    }
}
