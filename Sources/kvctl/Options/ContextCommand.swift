import ArgumentParser
import FoundationEssentials
import KVBase

struct ContextCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "context",
        abstract: "Manage contexts: named connection settings for clusters.",
        discussion: """
            Contexts are stored in $KVCTL_CONFIG, by default ~/.config/kvctl/config.json. Only the file's owner may \
            have access to it. A context stores no password, only the name of the file or environment variable that \
            holds the password.
            """,
        subcommands: [
            ContextList.self, ContextShow.self, ContextSet.self, ContextUse.self, ContextRemove.self,
        ],
        defaultSubcommand: ContextList.self
    )
}

private struct ContextList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List all contexts; * marks the current one."
    )
    @OptionGroup var local: OutputOptions

    func run() throws {
        try local.perform {
            let all = try Contexts.read()
            try present(all) {
                for (name, context) in all.contexts.ordered(by: { $0.key < $1.key }) {
                    write("\(name == all.current ? "*" : " ") \(name)  \(context.endpoints ?? "local")")
                    write(context.user.map { "  as \($0)\n" } ?? "\n")
                }
                if all.contexts.isEmpty { write("no contexts; 'kvctl context set NAME --endpoints …' makes one\n") }
            }
        }
    }
}

private struct ContextShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a context, by default the current one."
    )
    @OptionGroup var local: OutputOptions
    @Argument(help: "Give the name of the context.") var name: String?

    func run() throws {
        try local.perform {
            let all = try Contexts.read()
            guard let name = name ?? all.current, let context = all.contexts[name] else {
                throw CtlFailure.notFound("there is no such context")
            }
            try present(context) {
                write("\(name)\n")
                for (label, value) in [
                    ("endpoints", context.endpoints), ("http endpoints", context.httpEndpoints),
                    ("ca", context.ca), ("tls", context.tls.map { "\($0)" }), ("user", context.user),
                    ("password file", context.passwordFile), ("password variable", context.passwordVariable),
                ] {
                    if let value { write("  \(label): \(value)\n") }
                }
            }
        }
    }
}

private struct ContextSet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Create or update a context. The first context becomes the current one."
    )
    @OptionGroup var local: OutputOptions
    @Argument(help: "Give the name of the context.") var name: String
    @Option(help: ArgumentHelp("Set the nodes' Redis protocol (RESP) addresses.", valueName: "host:port,…"))
    var endpoints: String?
    @Option(help: ArgumentHelp("Set the nodes' HTTP addresses.", valueName: "host:port,…")) var httpEndpoints: String?
    @Option(
        help: ArgumentHelp("Use TLS and trust the CA certificates in this file.", valueName: "file"),
        completion: .file()
    ) var ca: String?
    @Flag(inversion: .prefixedNo, help: "Use TLS and trust the system's CA certificates.") var tls: Bool?
    @Option(help: ArgumentHelp("Log in as this user.", valueName: "name")) var user: String?
    @Option(
        help: ArgumentHelp("Read the password or token from the first line of this file.", valueName: "file"),
        completion: .file()
    ) var passwordFile: String?
    @Option(help: ArgumentHelp("Read the password or token from this environment variable.", valueName: "NAME"))
    var passwordVariable: String?

    func run() throws {
        try local.perform {
            var all = try Contexts.read()
            var context = all.contexts[name] ?? Contexts.Context()
            for text in [endpoints, httpEndpoints].compactMap({ $0 }) { _ = try Session.parse(text) }
            try Contexts.check(name: name)
            context.endpoints = endpoints ?? context.endpoints
            context.httpEndpoints = httpEndpoints ?? context.httpEndpoints
            context.ca = ca.map(absolutePath) ?? context.ca
            context.tls = tls ?? context.tls
            context.user = user ?? context.user
            if let passwordFile {
                (context.passwordFile, context.passwordVariable) = (absolutePath(passwordFile), nil)
            }
            if let passwordVariable {
                (context.passwordFile, context.passwordVariable) = (nil, passwordVariable)
            }
            all.contexts[name] = context
            let isFirst = all.current == nil
            all.current = all.current ?? name
            try all.write()
            try present(context, text: "context \(name) is set\(isFirst ? ", and is the current one" : "")\n")
        }
    }
}

/// Makes a path absolute, so that it works from any directory.
func absolutePath(_ path: String) -> String {
    let full = URL(fileURLWithPath: path).standardizedFileURL.path
    return full.count > 1 && full.hasSuffix("/") ? String(full.dropLast()) : full
}

private struct ContextUse: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "use", abstract: "Make a context the current one.")
    @OptionGroup var local: OutputOptions
    @Argument(help: "Give the name of the context.") var name: String

    func run() throws {
        try local.perform {
            var all = try Contexts.read()
            guard all.contexts[name] != nil else {
                throw CtlFailure.notFound("there is no context '\(name)'")
            }
            all.current = name
            try all.write()
            try present(Nothing(), text: "context \(name) is the current one\n")
        }
    }
}

private struct ContextRemove: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a context.")
    @OptionGroup var local: OutputOptions
    @Argument(help: "Give the name of the context.") var name: String

    func run() throws {
        try local.perform {
            var all = try Contexts.read()
            guard all.contexts.removeValue(forKey: name) != nil else {
                throw CtlFailure.notFound("there is no context '\(name)'")
            }
            if all.current == name { all.current = nil }
            try all.write()
            try present(Nothing(), text: "context \(name) is removed\n")
        }
    }
}
