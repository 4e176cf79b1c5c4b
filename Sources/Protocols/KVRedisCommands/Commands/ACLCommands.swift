import KVAccess
import KVBase
import KVService
import NIOCore

// The ACL command shows and changes the same users as `kvctl user`. See docs/operations/acl.md.

extension CommandGroup {
    /// ACL, which COMMAND DOCS lists as a server command.
    static let acl = CommandGroup("server", commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command("acl", -2, [.loading], subcommands: subcommands, "Shows and changes users and their permissions.") {
        (session, arguments) throws(RESPError) in
        try ACLCommands(session: session).acl(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        guard !arguments.matches(1, "SETUSER"), !arguments.matches(1, "DELUSER") else {
            throw .own("ERR users cannot be changed inside MULTI; send the command on its own, which is atomic")
        }
        try ACLCommands(session: session).acl(arguments)
    }
]

private let restricted: Set<ACLCategory> = [.admin, .dangerous]

private let subcommands: [Subcommand] = [
    Subcommand("cat", -2, "CAT [category]", "Lists the categories, or the commands of one."),
    Subcommand("deluser", -3, categories: restricted, "DELUSER user …", "Removes users from the cluster."),
    Subcommand(
        "dryrun",
        -4,
        categories: restricted,
        "DRYRUN user command [argument …]",
        "Tells whether a user may run a command."
    ),
    Subcommand("genpass", -2, "GENPASS [bits]", "Returns a random password; the default is 256 bits."),
    Subcommand("getuser", 3, categories: restricted, "GETUSER user", "Returns a user's permissions."),
    Subcommand("list", 2, categories: restricted, "LIST", "Lists the users with their permissions."),
    Subcommand(
        "log",
        -2,
        categories: restricted,
        "LOG [count | RESET]",
        "Returns or clears this node's latest failed logins and refused commands."
    ),
    Subcommand("save", 2, categories: restricted, "SAVE", "Does nothing: every change of users is already durable."),
    Subcommand(
        "setuser",
        -3,
        categories: restricted,
        "SETUSER user [rule …]",
        "Creates or changes a user of the cluster."
    ),
    Subcommand("users", 2, categories: restricted, "USERS", "Lists the names of the users."),
    Subcommand("whoami", 2, "WHOAMI", "Returns the user of this connection."),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands(of: "acl", "load", "users are stored in the cluster; load a file with kvctl user import")
]

// MARK: Handlers

struct ACLCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func acl(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.matches(1, "WHOAMI") { return reply { [name = service.name] output, _ in output.writeBulk(name) } }
        if arguments.matches(1, "CAT") { return try listCategories(arguments) }
        if arguments.matches(1, "GENPASS") { return try generatePassword(arguments) }
        guard service.mayAdminister else { throw .own("NOPERM only administrators may inspect or change users") }
        if arguments.matches(1, "SETUSER") { return try UserCommands(session: session).setUser(arguments) }
        if arguments.matches(1, "DELUSER") { return try UserCommands(session: session).deleteUsers(arguments) }
        if arguments.matches(1, "SAVE") { return replyOK() }
        if arguments.matches(1, "LOG") { return try showDenials(arguments) }
        let users = ACLUser.all(shared.authenticator?.control)
        if arguments.matches(1, "USERS") { return reply(users.map(\.name)) }
        if arguments.matches(1, "LIST") { return reply { output, _ in output.writeBulks(users.map(\.line)) } }
        let user = users.first { $0.name == arguments.text(2) }
        if arguments.matches(1, "GETUSER") {
            return reply { output, isRESP3 in
                if let user { user.write(to: &output, isRESP3: isRESP3) } else { output.writeNull(isRESP3: isRESP3) }
            }
        }
        guard let user else { throw .own("ERR User '\(arguments.shown(2, bytesMax: 128))' not found") }
        try dryRun(arguments.dropping(3), as: user)
    }

    private func reply(_ texts: [String]) {
        reply { output, _ in
            output.writeArrayHead(texts.count)
            for text in texts { output.writeBulk(text) }
        }
    }

    private func listCategories(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw .syntax }
        let commands = shared.table.described
        guard arguments.count == 3 else { return reply(Set(commands.flatMap(\.categories)).ordered()) }
        let asked = arguments.shown(2, bytesMax: 128)
        let names = commands.filter { $0.categories.contains(asked.lowercased()) }.map(\.name)
        guard !names.isEmpty else { throw .own("ERR Unknown category '\(asked)'") }
        reply(names)
    }

    private func generatePassword(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw .syntax }
        let bits = arguments.count == 3 ? try arguments.integer(2) : 256
        guard (1...4_096).contains(bits) else {
            throw .own(
                "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
            )
        }
        // The system's generator is cryptographically secure.
        let digits = (0..<(bits + 3) / 4).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
        reply { output, _ in output.writeBulk(digits) }
    }

    private func showDenials(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw .syntax }
        if arguments.count == 3, arguments.matches(2, "RESET") {
            shared.oversight.denials.removeAll()
            session.auditor.audit(action: "ACL LOG RESET")
            return replyOK()
        }
        let entries = shared.oversight.denials.latest(arguments.count == 3 ? max(0, Int(try arguments.integer(2))) : 10)
        let now = shared.settings.now()
        reply { output, isRESP3 in
            output.writeArrayHead(entries.count)
            for entry in entries {
                let age = Double(now - min(now, entry.updatedAt)) / 1_000
                let texts = [
                    ("reason", entry.denial.reason.rawValue), ("context", entry.context.rawValue),
                    ("object", entry.denial.object), ("username", entry.user),
                ]
                func write(_ name: String, _ number: UInt64) {
                    output.writeBulk(name)
                    output.writeNumber(Int64(clamping: number))
                }
                // Keep Redis's order and types, for clients that read the fields by position.
                output.writeMapHead(10, isRESP3: isRESP3)
                write("count", UInt64(entry.count))
                for (name, text) in texts {
                    output.writeBulk(name)
                    output.writeBulk(text)
                }
                output.writeBulk("age-seconds")
                if isRESP3 { output.writeString(",\(age)\r\n") } else { output.writeBulk(String(age)) }
                output.writeBulk("client-info")
                output.writeBulk(entry.client)
                write("entry-id", entry.id)
                write("timestamp-created", entry.createdAt)
                write("timestamp-last-updated", entry.updatedAt)
            }
        }
    }

    /// ACL DRYRUN; `arguments` starts with the name of the command.
    private func dryRun(_ arguments: Arguments, as user: ACLUser) throws(RESPError) {
        guard let index = shared.table.find(arguments[0]) else {
            throw .own("ERR Command '\(arguments.shown(0, bytesMax: 128))' not found")
        }
        let command = shared.table.commands[index]
        guard command.accepts(argumentCount: arguments.count) else { throw .wrongArity(command.name) }
        guard let principal = shared.authenticator?.control.principal(user.name), !principal.isAdministrator else {
            return replyOK()
        }
        if let permit = principal.permit {
            guard let denial = RuleCheck.shared.denial(of: index, arguments, in: database, by: permit) else {
                return replyOK()
            }
            return reply { output, _ in output.writeBulk(denial.explanation(for: user.name)) }
        }
        let part = arguments.count > 1 ? command.subcommand(arguments[1]) : nil
        let denial: String
        if command.flags.contains(.admin) || part?.categories.contains(.admin) == true {
            denial = "run the '\(command.name)\(part.map { "|" + $0.name } ?? "")' command"
        } else if mayUseKeys(index, arguments, as: principal) {
            return replyOK()
        } else {
            denial = "access a key of the '\(command.name)' command"
        }
        reply { output, _ in output.writeBulk("User \(user.name) has no permissions to \(denial)") }
    }

    private func mayUseKeys(_ index: Int, _ arguments: Arguments, as principal: Principal) -> Bool {
        let command = shared.table.commands[index]
        guard let keys = try? command.keyIndices(in: arguments) else { return true }
        // Try the command in a scratch session. Its requests are never submitted, so the command has no effect.
        let trial = RedisSession(detachedFrom: shared, loop, user: principal)
        guard command.flags.isDisjoint(with: [.script, .transaction, .alone]) else {
            return keys.allSatisfy { trial.service.mayUse(arguments[$0]) }
        }
        let capture = Capture()
        capture.isSingle = true
        trial.destination.run(index, arguments, capture)
        let isRefused = capture.parts.contains { $0.answer?.readableBytesView.starts(with: "-NOPERM".utf8) ?? false }
        return !isRefused && trial.service.mayDo(trial.pipeline.batch)
    }
}
