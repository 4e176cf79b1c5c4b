import ArgumentParser
import FoundationEssentials
import KVClient

struct BatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "batch",
        abstract:
            "Run several operations atomically. All keys must be in one hash slot.",
        discussion: """
            The batch is a JSON document, described in docs/use/http.md. If a condition does not hold, nothing changes and \
            the exit code is 5. For example:

            {"conditions":[{"keyUtf8":"a","ifVersion":"3"}],"operations":[{"op":"put","keyUtf8":"a","valueUtf8":"v"}]}
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(
        help: ArgumentHelp(
            "Make retries safe: for one day, repeating the batch with this key only returns the first result.",
            valueName: "text"
        )
    )
    var idempotencyKey: String?
    @Argument(help: "Read the batch from this file; - means standard input.", completion: .file()) var file: String

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let text = try readText(file)
            if let mistake = jsonMistake(in: text) { throw CtlFailure.usage("\(file): \(mistake)") }
            let body = Array(text.utf8)
            // Generate an idempotency key by default, so that the batch can be retried on another node.
            let answer = try await session.client.batch(body, idempotencyKey: idempotencyKey ?? UUID().uuidString)
            guard printsTable else { return try writeJSON(JSONDecoder().decode(DataNode.self, from: Data(answer))) }
            write(answer.last == 0x0a ? answer : answer + [0x0a])
        }
    }
}
