import ArgumentParser
import FoundationEssentials
import KVClient

struct DigestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "digest",
        abstract:
            "Compare each shard's key count and content hash across nodes. Exit with 7 if they differ.",
        discussion: """
            Every node reads all its data. A shard can be compared only if all its nodes read it at the same applied \
            index. If the indexes differ because clients are writing, or if a node does not answer, the command \
            prints INCOMPLETE instead of DIFFERENT, and also exits with 7.
            """
    )

    @OptionGroup var global: GlobalOptions

    private struct Payload: Encodable {
        struct Node: Encodable {
            let endpoint: String
            let error: String?
            let shards: [ShardDigest]
        }
        let areEqual: Bool
        let keys: UInt64
        let differences: [String]
        let nodes: [Node]
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            // Allow at least two minutes, because computing a digest reads all of a node's data.
            let answers = await session.client.digests(within: max(global.timeout.duration, .seconds(120)))
            for case .failure(.httpStatus(let status, let text)) in answers.map(\.result)
            where [401, 403].contains(status) {
                throw ClientError.httpStatus(status, message: text)
            }
            let comparison = DigestComparison(answers)
            let nodes = answers.map {
                Payload.Node(endpoint: $0.endpoint.description, error: $0.failure?.description, shards: $0.value ?? [])
            }
            let (areEqual, differences) = (comparison.areEqual, comparison.differences)
            let payload = Payload(areEqual: areEqual, keys: comparison.keys, differences: differences, nodes: nodes)
            try present(payload, failure: areEqual ? nil : .partial(differences.joined(separator: "; "))) {
                for (answer, keys) in zip(answers, comparison.keysByNode) {
                    write("\(answer.endpoint): \(keys.map { "\($0) keys" } ?? "no answer")\n")
                }
                let verdict = comparison.hasMismatch ? "DIFFERENT: " : areEqual ? "equal" : "INCOMPLETE: "
                write(verdict + differences.joined(separator: "\n  ") + "\n")
            }
        }
    }
}
