import ArgumentParser

/// Moves leading global options after the command, where the parser expects them.
///
/// `-o json member list` becomes `member list -o json`. Arguments that start with anything else are unchanged.
func commandFirst(_ words: [String]) -> [String] {
    var rest = words[...]
    var options: [String] = []
    while let word = rest.first, word.hasPrefix("-") {
        let name = word.prefix { $0 != "=" }
        if commonFlags.contains(word) || (word != name && commonOptions.contains(String(name))) {
            options.append(rest.removeFirst())
        } else if commonOptions.contains(word), rest.count > 1 {
            options += [rest.removeFirst(), rest.removeFirst()]
        } else {
            return words
        }
    }
    var command: [String] = []
    var choices = KVCtl.configuration.subcommands
    while let word = rest.first, let chosen = choices.first(where: { $0.configuration.commandName == word }) {
        command.append(rest.removeFirst())
        choices = chosen.configuration.subcommands
    }
    return command.isEmpty ? words : command + options + rest
}

/// The error message if the first word is neither a command nor an option.
func unknownCommand(_ words: [String]) -> String? {
    let known = KVCtl.configuration.subcommands.map { $0.configuration.commandName ?? "" } + ["help"]
    guard let word = words.first, !word.hasPrefix("-"), !known.contains(word) else { return nil }
    let hint = otherNames[word].map { "did you mean '\($0)'? " } ?? ""
    return "unknown command '\(word)'; \(hint)'kvctl --help' lists the commands"
}

/// Maps the command names of other stores to ours, for suggestions.
private let otherNames = [
    "set": "put", "del": "delete", "rm": "delete", "remove": "delete", "increment": "incr", "ls": "scan",
    "list": "scan", "keys": "scan",
    "info": "status", "endpoint": "status", "members": "member", "backup": "snapshot save", "dump": "export",
    "acl": "user",
]

/// The options of `GlobalOptions` that take a value; a test compares this list with the parser.
private let commonOptions: Set<String> = [
    "--context", "--endpoints", "--http-endpoints", "-o", "--output", "--timeout", "--key-format", "--user",
    "--password-file",
    "--ca",
]

/// The options of `GlobalOptions` that take no value.
private let commonFlags: Set<String> = ["--tls"]
