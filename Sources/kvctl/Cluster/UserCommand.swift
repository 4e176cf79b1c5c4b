import ArgumentParser
import FoundationEssentials
import KVClient
import SystemPackage

struct UserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Manage users and their permissions.",
        discussion:
            "Changes take effect within milliseconds, even on open connections. See docs/operations/security.md.",
        subcommands: [
            UserList.self, UserAdd.self, UserPassword.self, UserGrant.self, UserRevoke.self, UserAdmin.self,
            UserBackup.self, UserRemove.self, UserToken.self, UserSet.self, UserImport.self,
        ]
    )
}

/// Runs one change and prints only its outcome.
private func change(_ global: GlobalOptions, _ body: (KVClient) async throws -> Void) async throws {
    try await global.performOverHTTP(changing: .administration) { session in
        try await body(session.client)
        try present(Nothing(), text: "ok\n")
    }
}

private func checkOnOrOff(_ state: String) throws {
    guard ["on", "off"].contains(state) else { throw ValidationError("'\(state)': expected on or off") }
}

extension UserDescription {
    /// Facts that the user's rules do not show at a glance.
    fileprivate var remarks: [String] {
        let keyspaces = (etcdKeyspaces ?? []).map { "reaches etcd keyspace \($0)" }
        let unknown = unknownRules.map { shownText(Array($0.joined(separator: " ").utf8)) }
        return keyspaces + (unknown.map { ["rules on commands that kv lacks: \($0)"] } ?? [])
    }
}

private struct UserList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List all users and their permissions."
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            let users = try await session.client.users()
            try present(users) {
                for user in users { write(line(user)) }
                if users.isEmpty { write("no users\n") }
            }
        }
    }

    private func line(_ user: UserDescription) -> String {
        let grants = user.grants.map { grant in
            "\(grant.permissions):\(grant.utf8.map { shownText(Array($0.utf8)) } ?? "base64:" + grant.prefix)"
        }.joined(separator: " ")
        let rights = [
            user.admin ? "administrator" : "", user.backup == true ? "backup" : "",
            user.rules.map { shownText(Array($0.utf8)) } ?? (user.admin ? "" : grants),
        ].filter { !$0.isEmpty }
        let what = rights.isEmpty ? "no rights" : rights.joined(separator: "  ")
        let tokens = user.tokens.isEmpty ? [] : ["tokens \(user.tokens.joined(separator: " "))"]
        let columns = [user.name, what, user.hasPassword ? "password" : "no password"] + tokens + user.remarks
        return columns.joined(separator: "  ") + "\n"
    }
}

private struct UserAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Create a user. The password is read from a prompt, a file or standard input."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Name the new user with letters, digits, '-', '.', '_', '@' and ':'.") var name: String
    @Flag(help: "Make the user an administrator, with all permissions.") var admin = false
    @Flag(help: "Let the user take backups, which hold all data and password hashes.") var backup = false
    @Flag(help: "Succeed without a change if the user already exists.") var ifMissing = false
    @Flag(help: "Create the user without a password, to log in with tokens only.") var noPassword = false
    @Option(
        help: ArgumentHelp(
            "Grant access to a key prefix, such as rw:app/. Repeat the option for more prefixes.",
            valueName: "r|w|rw:prefix"
        )
    )
    var grant: [String] = []
    @Option(help: ArgumentHelp("Read the new password from the first line of this file.", valueName: "file"))
    var newPasswordFile: String?

    func run() async throws {
        let grants = try grant.map { text in
            guard let colon = text.firstIndex(of: ":"), ["r", "w", "rw"].contains(text[..<colon]) else {
                throw ValidationError("'\(text)': expected r:prefix, w:prefix or rw:prefix")
            }
            let prefix = try global.keyFormat.parse(String(text[text.index(after: colon)...]))
            return (permissions: String(text[..<colon]), prefix: prefix)
        }
        guard Set(grants.map(\.prefix)).count == grants.count else {
            throw ValidationError("a prefix is granted twice: combine its permissions, as in rw:app/")
        }
        let password = noPassword ? nil : try newPassword(newPasswordFile, for: name)
        try await change(global) { client in
            if ifMissing, try await client.users().contains(where: { $0.name == name }) { return }
            try await client.addUser(name, password: password, isAdministrator: admin)
            for (permissions, prefix) in grants { try await client.grant(permissions, prefix: prefix, to: name) }
            guard backup else { return }
            do { try await client.allowBackups(name, true) } catch {
                let remedy = "run 'kvctl user backup \(name) on'"
                write("kvctl: the user was created, but may not back up yet; \(remedy)\n", to: .standardError)
                throw error
            }
        }
    }
}

private struct UserPassword: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "passwd",
        abstract: "Change your password. Administrators can change any user's password."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Option(help: ArgumentHelp("Read the new password from the first line of this file.", valueName: "file"))
    var newPasswordFile: String?

    func run() async throws {
        let password = try newPassword(newPasswordFile, for: name)
        try await change(global) { try await $0.setPassword(of: name, to: password) }
    }
}

private struct UserGrant: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant",
        abstract: "Let a user read or write keys with a prefix. This replaces an earlier grant for the same prefix."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Argument(help: "Grant read access (r), write access (w) or both (rw).") var permissions: String
    @Argument(help: "Grant access to keys with this prefix; '' means all keys.") var prefix: String

    func run() async throws {
        let prefix = try global.keyFormat.parse(prefix)
        try await change(global) { try await $0.grant(permissions, prefix: prefix, to: name) }
    }
}

private struct UserRevoke: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke a user's grant for a key prefix."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Argument(help: "Revoke the grant for exactly this prefix.") var prefix: String

    func run() async throws {
        let prefix = try global.keyFormat.parse(prefix)
        try await change(global) { try await $0.revoke(prefix: prefix, from: name) }
    }
}

private struct UserAdmin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "admin",
        abstract: "Give or take away a user's administrator role."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Argument(help: "Turn the administrator role on or off.") var state: String

    func validate() throws { try checkOnOrOff(state) }

    func run() async throws { try await change(global) { try await $0.setAdministrator(name, state == "on") } }
}

private struct UserBackup: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Give or take away a user's right to back up.",
        discussion: """
            With this right, a user can run 'snapshot save', 'snapshot log', 'snapshot status' and 'snapshot schedule \
            --now'. It allows no other administration and no use of keys, but a backup holds all data and password hashes.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Argument(help: "Turn the right to back up on or off.") var state: String

    func validate() throws { try checkOnOrOff(state) }

    func run() async throws { try await change(global) { try await $0.allowBackups(name, state == "on") } }
}

private struct UserRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a user and the user's tokens."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String

    func run() async throws { try await change(global) { try await $0.removeUser(name) } }
}

private struct UserToken: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Create or remove an access token. A new token is shown only once."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Option(help: ArgumentHelp("Remove the token with this id.", valueName: "id")) var remove: String?

    func run() async throws {
        if let remove { return try await change(global) { try await $0.removeToken(remove, of: name) } }
        try await global.performOverHTTP(changing: .administration) { session in
            let token = try await session.client.addToken(for: name)
            try present(token, text: "\(token.token)\n")
        }
    }
}

private struct UserSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Create or change a user with Redis ACL rules, as ACL SETUSER does.",
        discussion: """
            Example: kvctl user set app 'on ~app:* +@read +@write -@dangerous'

            If the rules start with '-', put '--' before them. To keep a password out of the shell's history, set it \
            with 'kvctl user passwd'. See docs/operations/acl.md.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the user by name.") var name: String
    @Argument(help: "Apply these rules in order, all or nothing.") var rules: [String]

    func run() async throws {
        try await change(global) { try await $0.applyRules(rules.joined(separator: " "), to: name) }
    }
}

private struct UserImport: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create or replace the users of a Redis users.acl file, all or nothing.",
        discussion: "Users that the file does not name stay as they are. See docs/operations/acl.md."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Read this file, or the output of ACL LIST; '-' is standard input.") var file: String

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let imported = try await session.client.importAndDescribeUsers(try readInput(file))
            let names = imported.users
            try present(imported) {
                write("imported \(counted(names.count, "user")): \(names.joined(separator: " "))\n")
                for user in imported.details ?? [] {
                    let remarks = (user.admin ? ["administrator"] : []) + user.remarks
                    if !remarks.isEmpty { write(([user.name] + remarks).joined(separator: "  ") + "\n") }
                }
            }
        }
    }
}

struct AuthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth",
        abstract: "Enable or disable authentication, or show its status."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Choose the action: enable, disable or status.") var action = "status"

    func validate() throws {
        guard ["enable", "disable", "status"].contains(action) else {
            throw ValidationError("'\(action)': expected enable, disable or status")
        }
    }

    func run() async throws {
        try await global.performOverHTTP(changing: action == "status" ? nil : .administration) { session in
            let client = session.client
            let status =
                action == "status"
                ? try await client.authenticationStatus() : try await client.setAuthentication(action == "enable")
            try present(status) {
                let on = status.enabled || status.requiredByConfiguration
                write(
                    "authentication is \(on ? "on" : "off")\(status.requiredByConfiguration ? " (auth.required)" : "")\n"
                )
                write("\(status.users) users, \(status.administrators) of them administrators\n")
            }
            guard action == "disable", status.requiredByConfiguration || status.requiredByDefaultUser == true else {
                return
            }
            let remedy =
                status.requiredByConfiguration
                ? "remove auth.required from the nodes' configuration"
                : "the ACL rules of the user 'default' require it, until you run: kvctl user set default on nopass"
            write("kvctl: authentication stays on; \(remedy)\n", to: .standardError)
            throw CtlExit.partial
        }
    }
}
