import HTTPTypes
import KVAdminModel
import KVHTTP
import KVRequests
import KVService

/// The requests under `/admin` that a user who is not an administrator may send.
struct AdminRights {
    let user: String
    let mayBackUp: Bool
    let control: AccessControl?

    /// The reason to deny a request; nil if it is allowed.
    func denial(of method: HTTPRequest.Method, _ path: Substring) -> ServiceError? {
        if concernsOwnUser(method, path) { return nil }
        // Allow relayed requests too, because a backup client may reach some members only through another node.
        guard Self.isForBackups(method, AdminPath.relayed(path)?.path ?? path) else {
            return ServiceError(.permissionDenied, "only administrators may use this route")
        }
        let text = "only administrators may use this route, and users after 'kvctl user backup NAME on'"
        return mayBackUp ? nil : ServiceError(.permissionDenied, text)
    }

    private func concernsOwnUser(_ method: HTTPRequest.Method, _ path: Substring) -> Bool {
        // With a wrong method, the user gets the 405 that an administrator would get.
        guard let path = AdminPath(path), let row = path.row(for: method.rawValue) ?? path.rows.first,
            row.right == .ownUser, let named = path.values(of: row)["name"]
        else { return false }
        // Clients may escape the name's `:` and `@`. Decoding only that part of the path keeps an escaped `/` harmless.
        return percentDecoded(named.utf8) == Array(user.utf8) && control?.user(user)?.rules == nil
    }

    private static func isForBackups(_ method: HTTPRequest.Method, _ path: Substring) -> Bool {
        if path == "/status" || path == "/livez" { return method == .get }
        guard let path = AdminPath(path), let row = path.row(for: method.rawValue), row.right == .backup else {
            return false
        }
        // The right covers only the ids that a snapshot can have.
        return path.values(of: row)["id"].map { UInt64($0, radix: 16) != nil } ?? true
    }
}
