import ArgumentParser
import KVClient

struct FinishUpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finish-upgrade",
        abstract: "Raise the feature level, so that the cluster uses all formats of its release.",
        discussion: """
            Every member must be running and upgraded. This cannot be undone: releases below the new level can then \
            neither open the data nor join.
            """
    )

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let isRaised = try await session.client.finishUpgrade()
            let text = isRaised ? "The feature level is raised." : "The cluster is already at the newest feature level."
            try present(["changed": isRaised], text: text + "\n")
        }
    }
}
