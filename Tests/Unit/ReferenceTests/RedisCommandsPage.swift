import Foundation
import KVTestSupport

@testable import KVRedisCommands

/// Lists the command table, with the differences from Redis that Tests/Fixtures/redis-notes.txt describes.
struct RedisCommandsPage {
    /// The lines of each note, by the name of its command, or by `@` and the name of its group.
    private var notes: [String: [String]] = [:]

    init() throws {
        var subjects: [String] = []
        for line in try Project.text(of: "Tests/Fixtures/redis-notes.txt").split(separator: "\n") {
            if line.hasPrefix("  ") {
                for subject in subjects { notes[subject, default: []].append(String(line.dropFirst(2))) }
            } else if !line.hasPrefix("#") {
                subjects = line.split(separator: " ").map(String.init)
            }
        }
    }

    var unusedNotes: [String] {
        let known = commandTable.described.map(\.name) + commandTable.commands.map { "@\($0.group)" }
        return Set(notes.keys).subtracting(known).sorted()
    }

    var text: String {
        var page = Markdown(title: "Redis commands", source: "the command table and Tests/Fixtures/redis-notes.txt")
        page.add(
            """
            [Redis compatibility](../use/redis-compatibility.md) has the limits and differences that concern many
            commands. Apart from those, the column *status* means:

            - **supported**: the replies equal those of redis-server 7.0.15, including error texts. Newer commands and
              options follow Redis 8.8, or Valkey 9.1 if only Valkey has them.
            - **differs**: the command works, with the given difference.
            - **refused**: the command returns an error with the reason, and an alternative if there is one.
            - **extra**: only kv has the command.

            Every command with subcommands also has HELP. The listener `resp_sentinel` has
            [commands of its own](../use/sentinel.md). If a purpose says that keys are in one slot, that applies only to
            the listener `resp_cluster` and to `KV.SESSION`.
            """
        )
        let groups = Dictionary(grouping: CommandGroup.all) { $0.commands.first?.group ?? "" }
        for (name, parts) in groups.sorted(by: { $0.key < $1.key }) {
            page.add("## \(name.replacing("-", with: " ").capitalized) commands")
            page.add(notes["@\(name)", default: []].joined(separator: "\n"))
            let rows = parts.flatMap(\.commands).flatMap(rows) + parts.flatMap(\.refused).flatMap(rows)
            page.addTable(
                ["command", "purpose", "status"],
                rows.sorted { $0[0] < $1[0] }.map { [Markdown.code($0[0])] + $0[1...] }
            )
        }
        page.add("## Missing commands")
        page.add("These commands of Redis 8 return an error that names the missing feature.")
        page.addTable(
            ["commands", "reason"],
            unsupportedGroups.map {
                [$0.commands.sorted().joined(separator: " ").uppercased(), "kv has no \($0.about)."]
            }
        )
        return page.text
    }

    private func rows(_ command: Command) -> [[String]] {
        let name = command.name.uppercased()
        // The note on a command covers its subcommands.
        let inherited = notes[command.name] == nil ? "supported" : "see \(name)"
        let parts = command.subcommands.filter { $0.name != Subcommand.help.name }.map { part in
            let status = status(of: "\(command.name)|\(part.name)") ?? inherited
            return ["\(name) \(part.name.uppercased())", Markdown.prose(part.summary), status]
        }
        return [[name, Markdown.prose(command.summary), status(of: command.name) ?? "supported"]] + parts
    }

    private func rows(_ refused: RefusedCommands) -> [[String]] {
        refused.names.map {
            [$0.replacing("|", with: " ").uppercased(), "", "refused: \(Markdown.prose(refused.reason))"]
        }
    }

    private func status(of name: String) -> String? { notes[name]?.joined(separator: " ") }
}
