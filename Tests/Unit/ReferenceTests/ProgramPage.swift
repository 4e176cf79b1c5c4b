import Foundation

/// Describes a program's commands and options, from ArgumentParser's dump of its help.
struct ProgramPage {
    private struct Dump: Decodable {
        let command: Command
    }

    private struct Command: Decodable {
        let commandName: String
        let superCommands: [String]?
        let abstract: String?
        let discussion: String?
        let defaultSubcommand: String?
        let shouldDisplay: Bool
        let subcommands: [Command]?
        let arguments: [Argument]?

        var words: [String] { (superCommands ?? []) + [commandName] }
        var children: [Command] { (subcommands ?? []).filter { $0.shouldDisplay && $0.commandName != "help" } }
        var descendants: [Command] { children.flatMap { [$0] + $0.descendants } }
        var shownArguments: [Argument] {
            (arguments ?? []).filter { $0.shouldDisplay && !["-h, --help", "--version"].contains($0.spelling) }
        }
    }

    private struct Argument: Decodable, Equatable {
        struct Name: Decodable, Equatable {
            let kind: String
            let name: String
        }

        let kind: String
        let names: [Name]?
        let valueName: String?
        let abstract: String?
        let discussion: String?
        let allValues: [String]?
        let defaultValue: String?
        let isOptional: Bool
        let isRepeating: Bool
        let shouldDisplay: Bool

        var isPositional: Bool { kind == "positional" }

        var spelling: String {
            let value = "<\(valueName ?? "")>"
            if isPositional { return value + (isRepeating ? "…" : "") }
            let flags = (names ?? []).map { ($0.kind == "long" ? "--" : "-") + $0.name }
                .sorted { ($0.count, $0) < ($1.count, $1) }.joined(separator: ", ")
            return kind == "flag" ? flags : "\(flags) \(value)"
        }

        var row: [String] {
            let values = allValues.map { "Values: " + $0.joined(separator: ", ") }
            let namesDefault = kind == "flag" || abstract?.contains("Default:") == true
            let fallback = namesDefault ? nil : defaultValue.map { "Default: \($0)" }
            return [
                Markdown.code(spelling), Markdown.prose(Markdown.sentences(abstract, discussion, values, fallback)),
            ]
        }
    }

    private let program: Command
    /// The hand-written page about the program, relative to docs and without its extension.
    private let guide: String
    /// The options of most commands, which the page lists once.
    private let common: [Argument]

    init(dump: String, guide: String) throws {
        program = try JSONDecoder().decode(Dump.self, from: Data(dump.utf8)).command
        self.guide = guide
        let lists = program.descendants.filter(\.children.isEmpty).map(\.shownArguments)
        common = lists.joined().reduce(into: []) { found, argument in
            let users = lists.count { $0.contains(argument) }
            if 4 * users > 3 * lists.count, !found.contains(argument) { found.append(argument) }
        }
    }

    var text: String {
        let name = program.commandName
        var page = Markdown(title: "\(name) commands", source: "the help of \(name)")
        describe(program, on: &page)
        page.add("[The guide to \(name)](../\(guide).md) has examples. Every command takes `--help` and `--version`.")
        page.addTable(["command", "purpose"], program.children.map { [link($0), Markdown.prose($0.abstract ?? "")] })
        if !common.isEmpty { page.add("## Common options") }
        page.addTable(["option", "meaning"], common.map(\.row))
        for command in program.descendants {
            page.add(String(repeating: "#", count: command.words.count) + " " + command.words.joined(separator: " "))
            describe(command, on: &page)
            if command.children.isEmpty { addUsage(of: command, to: &page) }
        }
        return page.text
    }

    private func describe(_ command: Command, on page: inout Markdown) {
        page.add(Markdown.prose(command.abstract ?? ""))
        for line in (command.discussion ?? "").split(separator: "\n") { page.add(Markdown.prose(String(line))) }
        if let name = command.defaultSubcommand { page.add("The default subcommand is `\(name)`.") }
    }

    private func addUsage(of command: Command, to page: inout Markdown) {
        let arguments = command.shownArguments
        let named = arguments.filter { $0.isPositional || !$0.isOptional }
        let options = named.count < arguments.count ? ["[options]"] : []
        let usage = command.words + options + named.map { $0.isOptional ? "[\($0.spelling)]" : $0.spelling }
        let takesCommon = !common.isEmpty && common.allSatisfy(arguments.contains)
        page.add(
            "Usage: `\(usage.joined(separator: " "))`"
                + (takesCommon ? ", with the [common options](#common-options)." : "")
        )
        page.addTable(["argument", "meaning"], arguments.filter { !takesCommon || !common.contains($0) }.map(\.row))
    }

    private func link(_ command: Command) -> String {
        "[\(command.commandName)](#\(command.words.joined(separator: "-")))"
    }
}
