import KVAccess
import KVService

/// ACL rules, as a `users.acl` file.
enum ACLTargets {
    static let all = [FuzzTarget(name: "acl-file", seeds: seeds) { read(Array($0)) }]

    private static func seeds() -> [[UInt8]] { files.map { Array($0.utf8) } }

    private static let files = [
        "# users\r\nuser root on >secret ~* &* +@all\r\n\r\nuser default off\r\n",
        "user app on nopass %R~a[0-9]* %W~b? &news.* +@read -get +config|get (~c* +get) clearselectors alldbs",
        "user a #5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8 <password resetkeys allchannels",
    ]

    private static let catalog = CommandCatalog([
        .init("get", categories: ["read"]), .init("config", categories: []), .init("config|get", categories: ["admin"]),
    ])

    /// Checks that accepted rules survive encoding for the log and the tablet, and that they compile.
    private static func read(_ file: [UInt8]) {
        guard let edits = try? UserEdit.parse(file: file, catalog) else { return }
        let command = AccessCommand.setUsers(edits, isLoginDemanded: false)
        require((try? command.encoded.withUnsafeBytes { try AccessCommand($0) }) == command, "rules do not come back")
        var state = AccessState()
        consume(state.apply(command))
        require((try? state.encoded.withUnsafeBytes { try AccessState($0) }) == state, "the users do not come back")
        let control = AccessControl()
        control.adopt(catalog)
        control.update(state)
        for edit in edits { consume(control.principal(edit.name)?.permit?.allows(.read, name: file.prefix(64))) }
    }
}
