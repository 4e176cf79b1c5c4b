import HTTPTypes

/// The routes that a user with the right to back up may use without being an administrator.
enum BackupRight {
    static func allows(_ method: HTTPRequest.Method, _ path: Substring) -> Bool {
        let parts = path.split(separator: "/", maxSplits: 6, omittingEmptySubsequences: false)
        guard parts.count == 7, path.hasPrefix("/admin/v1/members/"), parts[5] == "relay" else {
            return allowsDirectly(method, path)
        }
        // Allow relayed requests too, because a backup client may reach some members only through another node.
        let relayed = "/" + parts[6]
        return allowsDirectly(method, relayed[...])
    }

    private static func allowsDirectly(_ method: HTTPRequest.Method, _ path: Substring) -> Bool {
        switch path {
        case "/status", "/livez", "/admin/v1/log", "/admin/v1/cluster-state": return method == .get
        case "/admin/v1/snapshots": return method == .post
        case "/admin/v1/backups": return method == .get || method == .post
        default:
            let prefix = "/admin/v1/snapshots/"
            return path.hasPrefix(prefix) && UInt64(path.dropFirst(prefix.count), radix: 16) != nil
                && (method == .get || method == .delete)
        }
    }
}
