import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration

struct ConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Show or change the settings of running nodes, or validate a configuration file.",
        subcommands: [ConfigShow.self, ConfigSet.self, ConfigValidate.self]
    )
}

private struct ConfigShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show each node's settings and their sources. Settings contain no secrets.",
        discussion:
            "The table omits defaults unless you pass --all. A * marks the settings that 'config set' can change."
    )
    @OptionGroup var global: GlobalOptions
    @Flag(help: "Include settings that have their default value.") var all = false
    @Argument(help: "Show only settings with this prefix, such as raft.") var prefix: String?

    func run() async throws {
        try await global.perform { session in
            try session.requireHTTP()
            let answers = await session.client.settings().map { answer in
                NodeAnswer(
                    endpoint: answer.endpoint,
                    result: answer.result.map { $0.filter { $0.name.hasPrefix(prefix ?? "") } },
                    elapsed: answer.elapsed
                )
            }
            return try showAnswers(answers, global.output) { endpoint, settings in
                let shown = settings.filter { all || prefix != nil || $0.origin != "default" }
                let width = shown.map(\.name.count).max() ?? 0
                return "\(endpoint)\n"
                    + shown.map { setting in
                        let name = setting.name + String(repeating: " ", count: width - setting.name.count)
                        return " \(setting.live ? "*" : " ")\(name)  \(setting.value ?? "-")  (\(setting.origin))\n"
                    }.joined()
            }
        }
    }
}

private struct ConfigSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Change a setting on all running nodes. The change lasts until a node restarts.",
        discussion:
            "To make the change permanent, also edit the configuration files. To change only some nodes, select them with --http-endpoints."
            + " Placement settings other than placement.capacity always go to all members."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Change this setting, such as logging.level.") var name: String
    @Argument(help: "Use this as the new value.") var value: String

    func run() async throws {
        try await global.perform(changing: .administration) { session in
            try session.requireHTTP()
            let answers = await session.client.changeSetting(name, to: value)
            return try showAnswers(answers, global.output) { endpoint, settings in
                settings.map { "\(endpoint): \($0.name) is \($0.value ?? "-")\n" }.joined()
            }
        }
    }
}

private struct ConfigValidate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "validate",
        abstract: "Check a configuration file, as 'kvnode --check-config' does. Exit with 2 if it is invalid."
    )
    @OptionGroup var local: OutputOptions
    @Argument(help: "Check this file.", completion: .file(extensions: ["yaml", "yml"])) var file: String

    private struct Payload: Encodable {
        let problems: [String]
    }

    func run() throws {
        try local.perform {
            let bytes = try readInput(file)
            var problems: [String] = []
            do throws(ConfigurationError) {
                _ = try ConfigurationLoader.load(ConfigurationLoader.Sources(file: (file, bytes)))
            } catch {
                problems = error.problems.map(\.description)
            }
            switch local.output {
            case .json:
                try writeJSON(
                    Payload(problems: problems),
                    ok: problems.isEmpty,
                    error: problems.isEmpty
                        ? nil : .init(code: "bad_request", message: problems.joined(separator: "\n"))
                )
            case .table: write(problems.isEmpty ? "ok\n" : problems.joined(separator: "\n") + "\n")
            }
            return problems.isEmpty ? .ok : .usage
        }
    }
}
