import KVBase
import KVService
import NIOCore

/// A user in the notation of Redis's ACL; slow hashes and tokens are never shown.
struct ACLUser {
    let name: String
    let user: AccessUser

    /// All users, sorted by name; if no login is required, `default` is always among them.
    static func all(_ control: AccessControl?) -> [ACLUser] {
        var users = control?.current.users ?? [:]
        if control?.isRequired != true, users[AccessUser.defaultName] == nil {
            users[AccessUser.defaultName] = .openDefault
        }
        return users.map { ACLUser(name: $0.key, user: $0.value) }.ordered { $0.name < $1.name }
    }

    /// The user's line in ACL LIST.
    var line: [UInt8] { Array("user \(name) ".utf8) + user.ruleText(withPasswords: true) }

    /// Writes the reply to ACL GETUSER.
    func write(to output: inout ByteBuffer, isRESP3: Bool) {
        let (flags, selectors) = (user.flagWords, user.shownSelectors)
        output.writeMapHead(6, isRESP3: isRESP3)
        output.writeBulk("flags")
        output.writeSetHead(flags.count, isRESP3: isRESP3)
        for flag in flags { flag.withUnsafeBytes { output.writeBulk($0) } }
        output.writeBulk("passwords")
        output.writeBulks((user.rules?.passwords ?? []).map(ACLRule.text(ofDigest:)))
        Self.write(selectors[0], to: &output)
        output.writeBulk("selectors")
        output.writeArrayHead(selectors.count - 1)
        for selector in selectors.dropFirst() {
            output.writeMapHead(3, isRESP3: isRESP3)
            Self.write(selector, to: &output)
        }
    }

    private static func write(_ selector: ACLSelector, to output: inout ByteBuffer) {
        let fields = [
            ("commands", selector.commandWords), ("keys", selector.keyWords), ("channels", selector.channelWords),
        ]
        for (name, words) in fields {
            output.writeBulk(name)
            Array(words.joined(separator: [UInt8(ascii: " ")])).withUnsafeBytes { output.writeBulk($0) }
        }
    }
}
