import KVBase
import KVService
import Synchronization

/// The users whose recent calls were denied only because grants must be explicit; thread-safe.
///
/// It has at most one entry for each user of the cluster.
final class MissingGrants: Sendable {
    private struct Denial {
        let grant: AccessGrant
        /// The user at the time of the denial; any change may have been the remedy.
        let user: AccessUser
        var secondsLeft: Int
    }

    static let rememberedSeconds = 600
    private static let namedCountMax = 5

    private let control: AccessControl
    private let denials = Mutex<[String: Denial]>([:])

    init(_ control: AccessControl) { self.control = control }

    /// Remembers a denial, and returns its error.
    func deny(_ name: String, lacking grant: AccessGrant) -> EtcdError {
        if let user = control.user(name) {
            denials.withLock { $0[name] = Denial(grant: grant, user: user, secondsLeft: Self.rememberedSeconds) }
        }
        let reason = "user '\(name)' lacks the grant \(grant.text), and a right to all keys does not cover etcd's"
        return EtcdError(.permissionDenied, "\(EtcdError.denied.message): \(reason); see 'kvctl user grant'")
    }

    /// Forgets the denials that are old or remedied, and returns the alarm's text; call it once a second.
    func tick() -> String? {
        let users = control.current.users
        let lacking = denials.withLock { denials in
            for name in denials.keys { denials[name]?.secondsLeft -= 1 }
            denials = denials.filter { $0.value.secondsLeft > 0 && users[$0.key] == $0.value.user }
            return denials.ordered { $0.key < $1.key }
        }
        guard let (name, first) = lacking.first else { return nil }
        let named = lacking.prefix(Self.namedCountMax).map { "user '\($0.key)' lacks the grant \($0.value.grant.text)" }
        let more = lacking.count > named.count ? ", and so do \(lacking.count - named.count) more" : ""
        let command = "kvctl user grant \(name) \(first.grant.permissions.text) \(first.grant.prefixText)"
        return "etcd calls were denied, because a right to all keys does not cover etcd's:"
            + " \(named.joined(separator: ", "))\(more). If a user is meant to use etcd, add its grant, as in '\(command)'"
    }
}

extension AccessGrant {
    fileprivate var prefixText: String { String(decoding: prefix, as: UTF8.self) }
    fileprivate var text: String { "\(permissions.text):\(prefixText)" }
}
