package import KVBase
import KVRequests

// The encoding of user commands and state in group 0. docs/formats/access.md
//
//   command      u8 64 · u8 kind · fields
//     1 add user          text name · u8 is administrator · text hash · grants
//     2 set password      text name · text hash
//     3 set administrator text name · u8
//     4 grant             text name · grants
//     5 revoke            text name · varint count · per prefix: varint length · bytes
//     6 remove user       text name
//     7 add token         text name · u64 id · 32 bytes digest
//     8 remove token      text name · u64 id
//     9 enable            u8
//    10 bootstrap         text name · text hash · u8 is recovery
//    11 set users         u8 is login demanded · varint count · per user: text name · varint count · per rule: word
//    12 remove users      varint count · per user: text name
//    13 allow backups     text name · u8
//   state        u8 version · u8 is enabled · varint revision · varint count ·
//                per user: text name · u8 is administrator ·
//                text hash · varint credential version · grants · varint count · per token: u64 id · 32 bytes digest ·
//                from version 2: u8 has rules · rules if it has · in version 3: u8 may back up
//   rules        u8 is on · u8 accepts any password · u8 skips sanitizing · varint count · per password: 32 bytes ·
//                varint count · per selector: u8 starts with all commands · varint count ·
//                per command rule: u8 is allowed · text name · key patterns as grants · varint count · per channel: word
//   word         varint length · bytes
//   grants       varint count · per grant: varint length · prefix · u8 permissions (1 read, 2 write)
//   text         varint length · UTF-8
//
// Users are ascending by name, grants by prefix, tokens by id, each once, so that equal states have equal bytes.
// The state has version 3 only while some user may back up, and otherwise version 2 only while some user has rules.

package enum AccessFormat {
    /// The first byte of an access command; the controller's commands use lower numbers.
    package static let commandNumber: UInt8 = 64
    /// The name of the state's row in group 0.
    package static let rowName = "access"

    static let stateVersion: UInt8 = 1
    static let stateVersionWithRules: UInt8 = 2
    static let stateVersionWithBackups: UInt8 = 3
    static let addUser: UInt8 = 1
    static let setPassword: UInt8 = 2
    static let setAdministrator: UInt8 = 3
    static let grant: UInt8 = 4
    static let revoke: UInt8 = 5
    static let removeUser: UInt8 = 6
    static let addToken: UInt8 = 7
    static let removeToken: UInt8 = 8
    static let enable: UInt8 = 9
    static let bootstrap: UInt8 = 10
    static let setUsers: UInt8 = 11
    static let removeUsers: UInt8 = 12
    static let allowBackups: UInt8 = 13
}

extension AccessCommand {
    package var encoded: [UInt8] {
        var bytes = [AccessFormat.commandNumber]
        switch self {
        case .addUser(let name, let isAdministrator, let hash, let grants):
            bytes.append(fields: AccessFormat.addUser, name, isAdministrator, hash, grants)
        case .setPassword(let name, let hash): bytes.append(fields: AccessFormat.setPassword, name, hash)
        case .setAdministrator(let name, let isAdministrator):
            bytes.append(fields: AccessFormat.setAdministrator, name, isAdministrator)
        case .allowBackups(let name, let isAllowed): bytes.append(fields: AccessFormat.allowBackups, name, isAllowed)
        case .grant(let name, let grants): bytes.append(fields: AccessFormat.grant, name, grants)
        case .revoke(let name, let prefixes): bytes.append(fields: AccessFormat.revoke, name, prefixes)
        case .removeUser(let name): bytes.append(fields: AccessFormat.removeUser, name)
        case .addToken(let name, let id, let digest):
            bytes.append(fields: AccessFormat.addToken, name)
            bytes.append(littleEndian: id)
            bytes += digest
        case .removeToken(let name, let id):
            bytes.append(fields: AccessFormat.removeToken, name)
            bytes.append(littleEndian: id)
        case .enable(let isOn): bytes.append(fields: AccessFormat.enable, isOn)
        case .bootstrap(let name, let hash, let isRecovery):
            bytes.append(fields: AccessFormat.bootstrap, name, hash, isRecovery)
        case .setUsers(let edits, let isLoginDemanded):
            bytes.append(fields: AccessFormat.setUsers, isLoginDemanded)
            bytes.append(list: edits) { $0.append(fields: $1.name, $1.rules.map(\.word)) }
        case .removeUsers(let names): bytes.append(fields: AccessFormat.removeUsers, names)
        }
        return bytes
    }

    /// Decodes all of `bytes`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid` if they are malformed.
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let number = try reader.readByte()
        guard number == AccessFormat.commandNumber else {
            throw .invalid(offset: 0, what: "access command \(number)")
        }
        let kind = try reader.readByte()
        switch kind {
        case AccessFormat.enable: self = .enable(try reader.readFlag())
        case AccessFormat.setUsers:
            let isLoginDemanded = try reader.readFlag()
            var edits: [UserEdit] = []
            for _ in 0..<(try reader.readCount(atMost: AccessLimits.usersMax)) { edits.append(try reader.readEdit()) }
            self = .setUsers(edits, isLoginDemanded: isLoginDemanded)
        case AccessFormat.removeUsers:
            var names: [String] = []
            for _ in 0..<(try reader.readCount(atMost: AccessLimits.usersMax)) {
                names.append(try reader.readText(atMost: AccessLimits.nameBytesMax))
            }
            self = .removeUsers(names)
        default: self = try AccessCommand(ofOneUser: kind, &reader)
        }
        try reader.expectEnd()
    }

    private init(ofOneUser kind: UInt8, _ reader: inout ByteReader) throws(DecodingError) {
        let name = try reader.readText(atMost: AccessLimits.nameBytesMax)
        switch kind {
        case AccessFormat.addUser:
            let isAdministrator = try reader.readFlag()
            let hash = try reader.readText(atMost: AccessLimits.hashBytesMax)
            self = .addUser(
                name,
                isAdministrator: isAdministrator,
                passwordHash: hash,
                grants: try reader.readGrants()
            )
        case AccessFormat.setPassword:
            self = .setPassword(name, hash: try reader.readText(atMost: AccessLimits.hashBytesMax))
        case AccessFormat.setAdministrator: self = .setAdministrator(name, try reader.readFlag())
        case AccessFormat.allowBackups: self = .allowBackups(name, try reader.readFlag())
        case AccessFormat.grant: self = .grant(name, try reader.readGrants())
        case AccessFormat.revoke:
            var prefixes: [[UInt8]] = []
            for _ in 0..<(try reader.readCount(atMost: AccessLimits.grantsMax)) {
                prefixes.append(try reader.readBlob(atMost: AccessLimits.prefixBytesMax))
            }
            self = .revoke(name, prefixes: prefixes)
        case AccessFormat.removeUser: self = .removeUser(name)
        case AccessFormat.addToken:
            let id: UInt64 = try reader.readLittleEndian()
            self = .addToken(name, id: id, digest: [UInt8](try reader.readBytes(AccessLimits.digestBytes)))
        case AccessFormat.removeToken: self = .removeToken(name, id: try reader.readLittleEndian())
        case AccessFormat.bootstrap:
            let hash = try reader.readText(atMost: AccessLimits.hashBytesMax)
            self = .bootstrap(name, hash: hash, isRecovery: try reader.readFlag())
        default: throw .invalid(offset: 1, what: "access command of kind \(kind)")
        }
    }
}

extension AccessState {
    /// The encoded state; equal states always produce the same bytes.
    package var encoded: [UInt8] {
        // Replicas compare their rows, so the version depends on the state alone.
        let version =
            users.values.contains(where: \.mayBackUp)
            ? AccessFormat.stateVersionWithBackups
            : hasRules ? AccessFormat.stateVersionWithRules : AccessFormat.stateVersion
        var bytes = [UInt8](fields: version, isEnabled, revision, users.count)
        for (name, user) in users.ordered(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            bytes.append(fields: name, user.isAdministrator, user.passwordHash, user.credentialVersion, user.grants)
            bytes.append(varint: UInt64(user.tokens.count))
            for (id, digest) in user.tokens.ordered(by: { $0.key < $1.key }) {
                bytes.append(littleEndian: id)
                bytes += digest
            }
            if version >= AccessFormat.stateVersionWithRules { bytes.append(fields: user.rules != nil) }
            if let rules = user.rules { bytes.append(fields: rules) }
            if version >= AccessFormat.stateVersionWithBackups { bytes.append(fields: user.mayBackUp) }
        }
        return bytes
    }

    /// Decodes all of `bytes`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid` if they are malformed.
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let version = try reader.readByte()
        guard (AccessFormat.stateVersion...AccessFormat.stateVersionWithBackups).contains(version) else {
            throw .invalid(offset: 0, what: "access state of version \(version)")
        }
        let isEnabled = try reader.readFlag()
        let revision = try reader.readVarint()
        var users: [String: AccessUser] = [:]
        var last: String?
        for _ in 0..<(try reader.readCount(atMost: AccessLimits.usersMax)) {
            let start = reader.offset
            let name = try reader.readText(atMost: AccessLimits.nameBytesMax)
            if let last, !last.utf8.lexicographicallyPrecedes(name.utf8) {
                throw .invalid(offset: start, what: "user '\(name)' after '\(last)'")
            }
            last = name
            var user = AccessUser(
                isAdministrator: try reader.readFlag(),
                passwordHash: try reader.readText(atMost: AccessLimits.hashBytesMax)
            )
            user.credentialVersion = try reader.readVarint()
            user.grants = try reader.readGrants()
            var lastToken: UInt64?
            for _ in 0..<(try reader.readCount(atMost: AccessLimits.tokensMax)) {
                let start = reader.offset
                let id: UInt64 = try reader.readLittleEndian()
                if let lastToken, id <= lastToken { throw .invalid(offset: start, what: "tokens out of order") }
                lastToken = id
                user.tokens[id] = [UInt8](try reader.readBytes(AccessLimits.digestBytes))
            }
            if version >= AccessFormat.stateVersionWithRules, try reader.readFlag() {
                user.rules = try reader.readRules()
            }
            if version >= AccessFormat.stateVersionWithBackups { user.mayBackUp = try reader.readFlag() }
            users[name] = user
        }
        try reader.expectEnd()
        self.init(isEnabled: isEnabled, users: users, revision: revision)
    }
}

extension AccessGrant: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(fields: prefix, permissions.rawValue) }
}

extension ACLRules: EncodedField {
    package func write(to bytes: inout [UInt8]) {
        bytes.append(fields: isOn, acceptsAnyPassword, skipsSanitizing)
        bytes.append(list: passwords) { $0 += $1 }
        bytes.append(list: selectors) { bytes, selector in
            bytes.append(fields: selector.startsWithAllCommands)
            bytes.append(list: selector.commands) { $0.append(fields: $1.isAllowed, $1.name) }
            bytes.append(
                fields: selector.keys.map { AccessGrant($0.permissions, prefix: $0.pattern) },
                selector.channels
            )
        }
    }
}

extension ByteReader {
    fileprivate mutating func readBlob(atMost bytesMax: Int) throws(DecodingError) -> [UInt8] {
        let start = offset
        let bytes = try readLengthPrefixed()
        guard bytes.count <= bytesMax else {
            throw .invalid(offset: start, what: "\(bytes.count) bytes, over \(bytesMax)")
        }
        return [UInt8](bytes)
    }

    fileprivate mutating func readText(atMost bytesMax: Int) throws(DecodingError) -> String {
        let start = offset
        let bytes = try readBlob(atMost: bytesMax)
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .invalid(offset: start, what: "invalid UTF-8")
        }
        return text
    }

    fileprivate mutating func readGrants(
        atMost countMax: Int = AccessLimits.grantsMax
    ) throws(DecodingError) -> [AccessGrant] {
        var grants: [AccessGrant] = []
        for _ in 0..<(try readCount(atMost: countMax)) {
            let start = offset
            let prefix = try readBlob(atMost: AccessLimits.prefixBytesMax)
            let permissions = Permissions(rawValue: try readByte())
            guard !permissions.isEmpty, permissions.isSubset(of: .all) else {
                throw .invalid(offset: start, what: "permissions \(permissions.rawValue)")
            }
            grants.append(AccessGrant(permissions, prefix: prefix))
        }
        return grants
    }

    fileprivate mutating func readEdit() throws(DecodingError) -> UserEdit {
        let name = try readText(atMost: AccessLimits.nameBytesMax)
        var rules: [ACLRule] = []
        for _ in 0..<(try readCount(atMost: AccessLimits.editBytesMax)) {
            let start = offset
            let word = try readBlob(atMost: AccessLimits.editBytesMax)
            guard let rule = try? ACLRule(word) else { throw .invalid(offset: start, what: "an ACL rule") }
            rules.append(rule)
        }
        return UserEdit(name, rules)
    }

    fileprivate mutating func readRules() throws(DecodingError) -> ACLRules {
        var rules = ACLRules(isOn: try readFlag(), acceptsAnyPassword: try readFlag(), skipsSanitizing: try readFlag())
        for _ in 0..<(try readCount(atMost: AccessLimits.passwordsMax)) {
            rules.passwords.append([UInt8](try readBytes(AccessLimits.digestBytes)))
        }
        for _ in 0..<(try readCount(atMost: AccessLimits.selectorsMax)) {
            var selector = ACLSelector(startsWithAllCommands: try readFlag())
            for _ in 0..<(try readCount(atMost: AccessLimits.ruleBytesMax)) {
                let isAllowed = try readFlag()
                let name = try readText(atMost: AccessLimits.commandBytesMax)
                selector.commands.append(CommandRule(isAllowed: isAllowed, name))
            }
            selector.keys = try readGrants(atMost: AccessLimits.ruleBytesMax).map { KeyRule($0.permissions, $0.prefix) }
            for _ in 0..<(try readCount(atMost: AccessLimits.ruleBytesMax)) {
                selector.channels.append(try readBlob(atMost: GlobPattern.bytesMax))
            }
            rules.selectors.append(selector)
        }
        return rules
    }
}
