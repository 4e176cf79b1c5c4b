import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration

struct ChangesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "changes",
        abstract: "Turn the change stream on or off, or show how much history it keeps.",
        subcommands: [ChangesStatus.self, ChangesKeep.self, ChangesOff.self],
        defaultSubcommand: ChangesStatus.self
    )
}

private struct ChangesStatus: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the limits of the change stream, and the size of its history."
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            try await session.client.changeStatus().show()
        }
    }
}

private struct ChangesKeep: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keep",
        abstract: "Turn the change stream on, or change its limits.",
        discussion: """
            A change is dropped when it is beyond either limit. A consumer that falls further behind must list its keys \
            again. A limit that you omit is reset to its default.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("Keep changes for this long. Default: 1h.", valueName: "duration")) var time: TimeSpan?
    @Option(
        help: ArgumentHelp("Limit the history of the whole cluster to this size. Default: 1GiB.", valueName: "size"),
        transform: { text in
            guard let bytes = parseBytes(text) else {
                throw ValidationError("expected a whole number with one of the units B, KiB, MiB, GiB and TiB")
            }
            return UInt64(bytes)
        }
    )
    var bytes: UInt64?

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            try await session.client.keepChanges(for: time?.duration, bytes: bytes).show()
        }
    }
}

private struct ChangesOff: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "off",
        abstract: "Turn the change stream off and drop its history. All consumers get an error."
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            try await session.client.turnChangesOff().show()
        }
    }
}

extension ChangeStatus {
    fileprivate func show() throws { try present(self, text: text) }

    private var text: String {
        guard let retention else { return "the change stream is off; 'kvctl changes keep' turns it on\n" }
        let time = formatDuration(.milliseconds(Int(clamping: retention.milliseconds)))
        let since = oldestTime.map { ", since \(Date(timeIntervalSince1970: Double($0 / 1_000)).ISO8601Format())" }
        return """
            the change stream is on
            limits     \(time), \(formatBytes(Int(clamping: retention.bytes)))
            history    \(sizeText(keptBytes))\(since ?? "")
            position   \(newest ?? "-")

            """
    }
}
