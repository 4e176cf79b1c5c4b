import ArgumentParser
import FoundationEssentials
import Glibc
import KVBase
import KVClient
import KVTransfer
import SystemPackage

struct ShellCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shell",
        abstract: "Run commands interactively over one connection, with history and tab completion.",
        discussion: """
            Type commands without the leading 'kvctl'. Quotes and backslashes work as in other shells. Quit with \
            'exit' or Ctrl-D. If standard input is not a terminal, each line is run as a command. The shell then exits \
            with the code of the last command that failed.
            """
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        var last = CtlExit.ok.rawValue
        try await global.perform { session in
            last = try await Session.$inherited.withValue(session) { try await Shell(session: session).begin() }
        }
        if last != CtlExit.ok.rawValue { throw ExitCode(last) }
    }
}

/// Reads lines and runs them as commands until the end.
private struct Shell {
    let session: Session

    /// Runs the shell.
    ///
    /// An interactive shell first prints the cluster's name.
    func begin() async throws -> Int32 {
        let isInteractive = isatty(STDIN_FILENO) == 1 && isTerminal
        if isInteractive {
            write("kvctl shell for \(session.clusterText(.keys)); 'help' lists the commands, Ctrl-D quits\n")
        }
        return try await Session.$isNamed.withValue(isInteractive) { try await run(isInteractive) }
    }

    /// Runs commands until the input ends.
    ///
    /// Returns the exit code of the last failed command; 0 if none failed or the shell is interactive.
    private func run(_ isInteractive: Bool) async throws -> Int32 {
        var editor = LineEditor(history: ShellHistory()) { ShellCompletion.candidates(for: $0) }
        var lines = InputLines()
        var failed = CtlExit.ok.rawValue
        while true {
            let line: String
            if isInteractive {
                switch editor.read(prompt: "kv> ") {
                case .line(let typed): line = typed
                case .interrupted: continue
                case .end: return CtlExit.ok.rawValue
                }
            } else {
                guard let next = try lines.next() else { return failed }
                line = next
            }
            let words: [String]
            do throws(ShellWords.Fault) {
                words = try ShellWords.split(line)
            } catch {
                write("kvctl: \(error.text)\n", to: .standardError)
                failed = CtlExit.usage.rawValue
                continue
            }
            guard let first = words.first, !first.hasPrefix("#") else { continue }
            if first == "exit" || first == "quit" { return isInteractive ? CtlExit.ok.rawValue : failed }
            let code = await run(words)
            if code != CtlExit.ok.rawValue { failed = code }
        }
    }

    private func run(_ words: [String]) async -> Int32 {
        guard words[0] != "shell" else {
            write("kvctl: already in a shell\n", to: .standardError)
            return CtlExit.usage.rawValue
        }
        do {
            try await KVCtl.run(words)
            return CtlExit.ok.rawValue
        } catch {
            if let code = error as? ExitCode { return code.rawValue }
            let code = KVCtl.exitCode(for: error)
            let text = KVCtl.fullMessage(for: error)
            if !text.isEmpty { write(text + "\n", to: code == .success ? .standardOutput : .standardError) }
            return code == .success ? 0 : code == .validationFailure ? CtlExit.usage.rawValue : CtlExit.error.rawValue
        }
    }
}

/// Splits a line into words, with shell-style quotes and backslashes.
enum ShellWords {
    struct Fault: Error, Equatable {
        let text: String
    }

    static func split(_ line: String) throws(Fault) -> [String] {
        var words: [String] = []
        var word: String?
        var quote: Character?
        var isEscaped = false
        for character in line {
            if isEscaped {
                // Within double quotes, a backslash escapes only a quote or another backslash.
                if quote == "\"", character != "\"", character != "\\" { word = (word ?? "") + "\\" }
                word = (word ?? "") + String(character)
                isEscaped = false
            } else if character == "\\", quote != "'" {
                isEscaped = true
            } else if let open = quote {
                if character == open { quote = nil } else { word = (word ?? "") + String(character) }
            } else if character == "'" || character == "\"" {
                quote = character
                word = word ?? ""
            } else if character == " " || character == "\t" {
                if let done = word { words.append(done) }
                word = nil
            } else {
                word = (word ?? "") + String(character)
            }
        }
        guard quote == nil, !isEscaped else { throw Fault(text: "a quote is not closed, or a backslash ends the line") }
        if let word { words.append(word) }
        return words
    }
}

/// Tab completion, derived from ArgumentParser's description of the commands.
enum ShellCompletion {
    /// A command as ArgumentParser describes it.
    private struct Command: Decodable {
        struct Argument: Decodable {
            struct Name: Decodable {
                let kind: String
                let name: String
            }
            let names: [Name]?
            let allValues: [String]?
        }
        let commandName: String
        let subcommands: [Command]?
        let arguments: [Argument]?

        /// The names of all long options, including the leading `--`.
        var options: [String] {
            (arguments ?? []).flatMap { $0.names ?? [] }.filter { $0.kind == "long" }.map { "--\($0.name)" }
        }

        /// The allowed values of an option, if they are a fixed set.
        func values(of option: String) -> [String] {
            (arguments ?? []).first {
                ($0.names ?? []).contains { "--\($0.name)" == option || "-\($0.name)" == option }
            }?
            .allValues ?? []
        }
    }

    private struct Tool: Decodable {
        let command: Command
    }

    /// Built at the first completion, because describing all commands is slow; nil turns completion off.
    private static let root = try? JSONDecoder().decode(Tool.self, from: Data(KVCtl._dumpHelp().utf8)).command

    /// The completions for the last word of a line.
    static func candidates(for line: String) -> [String] {
        guard var command = root else { return [] }
        var words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
        let last = words.popLast() ?? ""
        let before = words.filter { !$0.isEmpty }
        for word in before {
            if let next = command.subcommands?.first(where: { $0.commandName == word }) { command = next }
        }
        if let option = before.last, option.hasPrefix("-") {
            let values = command.values(of: option)
            if !values.isEmpty { return values.filter { $0.hasPrefix(last) } }
        }
        let names = last.hasPrefix("-") ? command.options : (command.subcommands ?? []).map(\.commandName)
        let more = before.isEmpty && !last.hasPrefix("-") ? ["exit"] : []
        return Set(names + more).filter { $0.hasPrefix(last) && $0 != "shell" }.ordered()
    }
}

/// The command history, saved in a file that only its owner may read.
///
/// As in other shells, a line that starts with a space is not saved.
struct ShellHistory {
    private static let linesMax = 1_000
    private let path: String?
    private(set) var lines: [String]

    init() {
        let environment = ProcessInfo.processInfo.environment
        let home = environment["HOME"].map { "\($0)/.kvctl_history" }
        path = environment["KVCTL_HISTORY"] ?? home
        // Start empty if the file is missing or unreadable.
        let text = path.flatMap { try? String(contentsOfFile: $0, encoding: .utf8) } ?? ""
        lines = text.split(separator: "\n").suffix(Self.linesMax).map(String.init)
    }

    mutating func add(_ line: String) {
        guard !line.hasPrefix(" "), !line.isEmpty, line != lines.last else { return }
        lines.append(line)
        if lines.count > Self.linesMax { lines.removeFirst(lines.count - Self.linesMax) }
        guard let path else { return }
        // A failure to save the history must not fail the command.
        guard let file = try? FileDescriptor.create(path, isSecret: true) else { return }
        _ = try? file.closeAfter { try file.writeAll((lines.joined(separator: "\n") + "\n").utf8) }
    }
}
