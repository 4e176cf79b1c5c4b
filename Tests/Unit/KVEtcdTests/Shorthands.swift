import KVEtcd
import KVFakeService
import Testing

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

func filler(_ count: Int) -> String { String(repeating: "x", count: count) }

extension MemoryEtcdRows {
    /// Runs steps that must succeed, each as a command of its own.
    func write(_ steps: EtcdStep...) throws { for step in steps { try #require(run(.step(step)).refusal == nil) } }

    /// Runs a command, and checks that a refusal changes no row.
    func refusal(of command: EtcdCommand) throws -> EtcdRefusal? {
        let before = rows
        let refusal = try run(command).refusal
        let isUnchanged = rows == before
        #expect(refusal == nil || isUnchanged)
        return refusal
    }

    func events(from first: Int64, _ keys: EtcdKeyRange = .everything) throws -> EtcdEventPage {
        try run(.events(from: first, keys)).events()
    }
}

extension EtcdCommand {
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        encode(into: &bytes)
        return bytes
    }

    /// The command as a replica gets it.
    func transmitted() throws -> EtcdCommand { try encoded.withUnsafeBytes(EtcdCommand.init(decoding:)) }
}
