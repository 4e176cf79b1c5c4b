import KVBase
import KVService
import NIOCore

/// A user in the notation of Redis's ACL; hashes of passwords are never shown.
struct ACLUser {
    let name: String
    /// The user's permissions; nil for the user named `default` on a node that requires no login.
    let principal: Principal?

    /// All users, sorted by name.
    static func all(_ control: AccessControl?) -> [ACLUser] {
        var users = (control?.current.users ?? [:]).map {
            ACLUser(name: $0.key, principal: Principal($0.key, $0.value))
        }
        if control?.isRequired != true, !users.contains(where: { $0.name == "default" }) {
            users.append(ACLUser(name: "default", principal: nil))
        }
        return users.ordered { $0.name < $1.name }
    }

    private var isUnlimited: Bool { principal?.isAdministrator ?? true }
    private var flags: [String] { principal == nil ? ["on", "nopass"] : ["on"] }
    private var commands: String { isUnlimited ? "+@all" : "+@all -@admin" }
    private var grants: [AccessGrant] { isUnlimited ? [AccessGrant(.all, prefix: [])] : principal?.grants ?? [] }

    private var keys: String {
        grants.map { grant in
            (grant.permissions == .all ? "~" : "%\(grant.permissions.text.uppercased())~") + Self.glob(grant.prefix)
        }.joined(separator: " ")
    }

    /// The user's channel rules in ACL notation; the same prefixes grant access to both keys and channels.
    private var channels: String { grants.map { "&" + Self.glob($0.prefix) }.joined(separator: " ") }

    /// The user's line in ACL LIST.
    var rules: String {
        (["user", name] + flags + [keys, channels, commands]).filter { !$0.isEmpty }.joined(separator: " ")
    }

    /// Writes the reply to ACL GETUSER.
    func write(to output: inout ByteBuffer, isRESP3: Bool) {
        output.writeMapHead(6, isRESP3: isRESP3)
        output.writeBulk("flags")
        output.writeSetHead(flags.count, isRESP3: isRESP3)
        for flag in flags { output.writeBulk(flag) }
        output.writeBulk("passwords")
        output.writeArrayHead(0)
        for (name, text) in [("commands", commands), ("keys", keys), ("channels", channels)] {
            output.writeBulk(name)
            output.writeBulk(text)
        }
        output.writeBulk("selectors")
        output.writeArrayHead(0)
    }

    /// The glob pattern for a prefix; spaces and unprintable bytes become `?`.
    private static func glob(_ prefix: [UInt8]) -> String {
        prefix.map { byte in
            guard (0x21...0x7e).contains(byte) else { return "?" }
            return ("*?[]\\".utf8.contains(byte) ? "\\" : "") + String(UnicodeScalar(byte))
        }.joined() + "*"
    }
}
