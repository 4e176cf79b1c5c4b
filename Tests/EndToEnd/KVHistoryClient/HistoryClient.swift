import Glibc
package import KVLinearizability
import Synchronization

/// Runs random operations against the nodes in turn, on the caller's thread, and records them in a history.
package final class HistoryClient: Sendable {
    package typealias Recorder = HistoryRecorder<KeyValueModel.Call, KeyValueModel.Result>

    /// The nodes, keys and stop flag that all clients share.
    package final class Shared: Sendable {
        private let ports: Mutex<[Int]>
        private let era = Atomic<Int>(0)
        private let isStopped = Atomic<Bool>(false)
        /// How long a client sleeps after each operation.
        let pauseMicroseconds: UInt32
        package let recorder = Recorder()

        package init(ports: [Int], pauseMicroseconds: UInt32 = 0) {
            self.ports = Mutex(ports)
            self.pauseMicroseconds = pauseMicroseconds
        }

        /// Switches the clients to these ports.
        package func move(to new: [Int]) { ports.withLock { $0 = new } }

        /// Switches the clients to fresh keys, so that no key's history grows too long to check.
        package func beginEra() { era.add(1, ordering: .relaxed) }

        /// Makes each client stop after its current operation.
        package func stop() { isStopped.store(true, ordering: .relaxed) }

        var goesOn: Bool { !isStopped.load(ordering: .relaxed) }

        func port(_ turn: Int) -> Int? { ports.withLock { $0.isEmpty ? nil : $0[turn % $0.count] } }

        func key(_ kind: String, of count: Int) -> String {
            "\(kind)-\(era.load(ordering: .relaxed))-\(Int.random(in: 0..<count))"
        }
    }

    private let number: Int
    private let shared: Shared

    /// `number` must be unique among the clients, and below 1,000.
    package init(_ number: Int, _ shared: Shared) {
        self.number = number
        self.shared = shared
    }

    /// Runs operations until `Shared.stop` is called.
    package func run() {
        var connection: RESPConnection?
        var turn = number
        // The checker allows each process id one open operation, so take a new id after an unknown outcome.
        var process = number
        while shared.goesOn {
            guard let open = connection ?? shared.port(turn).flatMap({ try? RESPConnection(port: $0, within: 8) })
            else {
                turn += 1
                usleep(5_000)
                continue
            }
            let (call, key, words) = operation(turn)
            let record = shared.recorder.begin(process: process, key: key, call: call)
            do {
                switch Self.outcome(of: call, try open.ask(words)) {
                case .told(let result): shared.recorder.complete(record, result)
                case .refused: shared.recorder.fail(record)
                case .open: process += 1_000
                }
                connection = open
            } catch {
                process += 1_000
                connection = nil
            }
            turn += 1
            if turn % 16 == 0 { connection = nil }
            if shared.pauseMicroseconds > 0 { usleep(shared.pauseMicroseconds) }
        }
    }

    private func operation(_ turn: Int) -> (KeyValueModel.Call, String, [[UInt8]]) {
        let value = "\(number).\(turn)"
        func words(_ words: String...) -> [[UInt8]] { words.map { Array($0.utf8) } }
        let counter = shared.key("counter", of: 2)
        let key = shared.key("key", of: 6)
        switch Int.random(in: 0..<10) {
        case 0, 1: return (.increment(1), counter, words("INCR", counter))
        case 2: return (.get, counter, words("GET", counter))
        case 3: return (.delete, key, words("DEL", key))
        case 4: return (.putIfAbsent(Array(value.utf8)), key, words("SET", key, value, "NX"))
        case 5, 6: return (.put(Array(value.utf8)), key, words("SET", key, value))
        default: return (.get, key, words("GET", key))
        }
    }

    private enum Outcome {
        case told(KeyValueModel.Result)
        case refused
        case open
    }

    /// Errors with these codes promise that the request had no effect.
    ///
    /// The checker verifies that promise.
    private static let refusals = ["CLUSTERDOWN", "TRYAGAIN", "OVERLOADED", "DISKFULL", "LOADING"]

    private static func outcome(of call: KeyValueModel.Call, _ answer: RESPConnection.Answer) -> Outcome {
        switch (call, answer) {
        case (.get, .bulk(let value)): .told(.value(value, version: nil))
        case (.get, .none), (.delete, .number(0)): .told(.absent)
        case (.put, .simple), (.putIfAbsent, .simple), (.delete, .number(1)): .told(.done(version: nil))
        case (.putIfAbsent, .none): .told(.conditionFailed(version: nil))
        case (.increment, .number(let number)): .told(.number(number, version: nil))
        // A read without an answer says nothing about the key.
        case (.get, _): .refused
        case (_, .error(let text)) where refusals.contains(where: text.hasPrefix): .refused
        default: .open
        }
    }
}
