/// The variables by which Kubernetes tells every pod of the Services of its namespace, and Docker a container of those it is linked to.
///
/// A Service that is called `kvnode`, or `kvnode-` and anything, makes variables that begin as those of settings do:
///
///     KVNODE_SERVICE_HOST=10.96.1.7  KVNODE_SERVICE_PORT=6400  KVNODE_SERVICE_PORT_RESP=6400
///     KVNODE_PORT=tcp://10.96.1.7:6400  KVNODE_PORT_6400_TCP=tcp://10.96.1.7:6400  KVNODE_PORT_6400_TCP_ADDR=10.96.1.7 …
///
/// The mark of a Service is its `…_PORT` with a URL, which no setting has. A variable that merely looks alike, such as `KVNODE_RESP_PORT=6400`, is
/// a mistyped setting and none of these.
struct ServiceLinks {
    private static let protocols = ["tcp", "udp", "sctp"]

    /// How the variables of each Service begin, without the `_` behind it.
    private let names: [String]

    /// The Services that an environment tells of.
    init(_ environment: [String: String]) {
        names = environment.compactMap { name, text in
            name.hasSuffix("_PORT") && Self.isURL(text) ? String(name.dropLast("_PORT".count)) : nil
        }
    }

    /// Whether a variable was made for one of these Services.
    func made(_ variable: String, _ text: String) -> Bool {
        names.contains { name in
            guard variable.hasPrefix(name + "_") else { return false }
            let rest = variable.dropFirst(name.count + 1)
            switch rest {
            case "PORT", "SERVICE_HOST", "SERVICE_PORT": return true
            // What Docker adds: the other container's name, as /this/other, and its variables.
            case "NAME": return text.hasPrefix("/")
            default: return rest.hasPrefix("SERVICE_PORT_") || rest.hasPrefix("ENV_") || Self.isPort(rest)
            }
        }
    }

    /// `PORT_6400_TCP`, and that with `_PROTO`, `_PORT` or `_ADDR`.
    private static func isPort(_ text: Substring) -> Bool {
        let words = text.split(separator: "_", omittingEmptySubsequences: false)
        guard (3...4).contains(words.count), words[0] == "PORT", !words[1].isEmpty, words[1].utf8.allSatisfy(isDigit)
        else {
            return false
        }
        return protocols.contains(words[2].lowercased())
            && (words.count == 3 || ["PROTO", "PORT", "ADDR"].contains(words[3]))
    }

    private static func isURL(_ text: String) -> Bool { protocols.contains { text.hasPrefix("\($0)://") } }
}
