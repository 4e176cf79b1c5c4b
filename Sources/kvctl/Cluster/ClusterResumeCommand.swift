import ArgumentParser
import KVClient

struct ClusterResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Let the nodes serve again after their cluster was founded twice.",
        discussion: """
            Founders that start without their data stop serving when they meet a node that remembers it, and raise the \
            alarm founded_again. Run this command only if these nodes have the data that you want. It asks every endpoint, \
            and deletes nothing.
            """
    )

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let answers = await session.client.ask(AdminRequest(\.recovery.resume))
            if let failure = commonFailure(answers) { throw failure }
            let resumed = answers.filter { $0.value?.changed == true }.map(\.endpoint.description)
            let failures = answers.compactMap { answer in answer.failure.map { "\(answer.endpoint): \($0)" } }
            try present(
                ["resumed": resumed],
                failure: failures.isEmpty
                    ? nil : .partial("not every node was asked: " + failures.joined(separator: "; ")),
                text: resumed.isEmpty
                    ? "No node had stopped serving.\n" : "Serving again: \(resumed.joined(separator: ", "))\n"
            )
        }
    }
}
