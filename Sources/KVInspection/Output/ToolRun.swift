package import KVEnvironment

/// Runs a command: its verdict becomes the exit code.
///
/// A failure before the verdict is the verdict; a mistake on the command line, or a failure behind the verdict, is `message`.
package func runTool(
    _ output: Output,
    _ body: () throws(ToolFailure) -> ToolExit
) -> (exit: ToolExit, message: String?) {
    defer { output.flush() }
    do throws(ToolFailure) {
        return (try body(), nil)
    } catch {
        guard !output.hasVerdict, error.exit != .usage else { return (error.exit, error.description) }
        output.verdict(Verdict(error.exit == .damage ? .damaged : .unreadable, error.description))
        return (error.exit, nil)
    }
}

/// Puts the command before the paths: `sstdump TABLET verify` is `sstdump verify TABLET`.
///
/// Only where the first word is no command and no option.
package func commandFirst(_ arguments: [String], commands: [String]) -> [String] {
    guard let first = arguments.first, !first.hasPrefix("-"), !commands.contains(first), first != "help",
        let index = arguments.firstIndex(where: { commands.contains($0) })
    else { return arguments }
    // Only paths may stand before it: a word after an option may be the option's value.
    guard arguments[..<index].allSatisfy({ !$0.hasPrefix("-") }) else { return arguments }
    return [arguments[index]] + arguments[..<index] + arguments[(index + 1)...]
}

/// What is wrong with a first word that is neither a command nor a path; nil where it is one.
///
/// The command may be left out, so that a misspelt one would be taken for a path.
package func unknownCommand(_ arguments: [String], commands: [String], _ fileSystem: any FileSystem) -> String? {
    guard arguments.count > 1, let first = arguments.first, !first.hasPrefix("-"), first != "help",
        !commands.contains(first), !first.contains("/"), !first.contains("."), !fileSystem.exists(first)
    else { return nil }
    return "'\(first)' is neither a command nor a path that is there; commands: \(commands.joined(separator: ", "))"
}
