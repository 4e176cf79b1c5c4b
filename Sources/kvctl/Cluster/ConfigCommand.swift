import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration

struct ConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Show or change the settings of running nodes, or validate a configuration file.",
        subcommands: [ConfigShow.self, ConfigSet.self, ConfigUnset.self, ConfigValidate.self]
    )
}

private struct ConfigShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show each node's settings and their sources. Settings contain no secrets.",
        discussion:
            "The table omits defaults unless you pass --all. A * marks the settings that 'config set' can change."
            + " The settings in which the nodes differ come last."
    )
    @OptionGroup var global: GlobalOptions
    @Flag(help: "Include settings that have their default value.") var all = false
    @Argument(help: "Show only settings with this prefix, such as raft.") var prefix: String?

    func run() async throws {
        try await global.performOverHTTP { session in
            let answers = await session.client.settings()
            let known = SettingsReport(answers) { _ in true }.settings.map(\.name)
            if let prefix { try SettingsReport.check(prefix: prefix, among: known) }
            let report = SettingsReport(answers) { $0.hasPrefix(prefix ?? "") }
            try showAnswers(report.answers) { endpoint, settings in
                let shown = settings.filter(isShown)
                let width = shown.map(\.name.count).max() ?? 0
                return "\(endpoint)\n"
                    + shown.map { setting in
                        let name = setting.name + String(repeating: " ", count: width - setting.name.count)
                        let line = " \(setting.live ? "*" : " ")\(name)  \(setting.value ?? "-")  (\(setting.origin))"
                        return line + (setting.objection.map { "; \($0)\n" } ?? "\n")
                    }.joined()
            } footer: {
                if report.settings.contains(where: { $0.live && isShown($0) }) {
                    write("* 'kvctl config set' can change this setting without a restart\n")
                }
                let differences = report.differences
                if !differences.isEmpty { write("the nodes differ in\n" + differences.map { "  \($0)\n" }.joined()) }
            }
        }
    }

    private func isShown(_ setting: NodeSetting) -> Bool {
        all || prefix != nil || setting.origin != "default" || setting.stored != nil
    }
}

private struct ConfigSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Change a setting on all running nodes, until they restart or permanently.",
        discussion:
            "Without --persist, a change lasts until a node restarts, and --http-endpoints selects the nodes."
            + " Placement settings other than placement.capacity always go to all members."
            + " With --persist, exit with 7 if the value was stored, but a member does not use it or does not answer."
    )
    @OptionGroup var global: GlobalOptions
    @Flag(help: "Store the value for the whole cluster, so that it survives restarts and reaches new hosts.")
    var persist = false
    @Argument(help: "Change this setting, such as logging.level.") var name: String
    @Argument(help: "Use this as the new value.") var value: String

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            guard persist else {
                let answers = await session.client.changeSetting(name, to: value)
                return try showAnswers(answers) { endpoint, settings in
                    settings.map { "\(endpoint): \($0.name) is \($0.value ?? "-")\n" }.joined()
                }
            }
            let stored = try await session.client.storeSetting(name, as: value)
            let report = try await SettingsReport(of: name, session.client, whenStoredIs: stored)
            if printsTable { write("stored \(name) = \(stored ?? value) for the cluster\n") }
            let isUsed = report.settings.allSatisfy { $0.stored == stored && $0.objection == nil }
            try report.show(trouble: isUsed ? nil : "not all nodes use the stored value")
        }
    }
}

private struct ConfigUnset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset",
        abstract: "Undo 'config set', with or without --persist, so that all members use their own configuration again."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Reset this setting, such as logging.level.") var name: String

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let client = session.client
            // Involve group 0 only if it stores a value. A run-time change can then be undone even without a majority.
            let stored = SettingsReport(await client.settingsOfMembers()) { $0 == name }.settings.filter {
                $0.stored != nil
            }
            guard !stored.isEmpty else {
                return try SettingsReport(await client.resetSetting(name)) { $0 == name }.show()
            }
            _ = try await client.storeSetting(name, as: nil)
            let report = try await SettingsReport(of: name, client, whenStoredIs: nil)
            let isGone = report.settings.allSatisfy { $0.stored == nil }
            try report.show(trouble: isGone ? nil : "some nodes still have the stored value")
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

    func run() throws {
        try local.perform {
            let bytes = try readInput(file)
            var problems: [String] = []
            do throws(ConfigurationError) {
                _ = try ConfigurationLoader.load(ConfigurationLoader.Sources(file: (file, bytes)))
            } catch {
                problems = error.problems.map(\.description)
            }
            let text = problems.joined(separator: "\n")
            try present(
                ["problems": problems],
                failure: problems.isEmpty ? nil : .usage(text),
                text: problems.isEmpty ? "ok\n" : text + "\n"
            )
        }
    }
}
