/// Recognizes the environment variables that Kubernetes injects for Services, and Docker for linked containers.
///
/// A Service named `kvnode` or `kvnode-…` produces variables with the same prefix as settings:
///
///     KVNODE_SERVICE_HOST=10.96.1.7  KVNODE_SERVICE_PORT=6400  KVNODE_SERVICE_PORT_RESP=6400
///     KVNODE_PORT=tcp://10.96.1.7:6400  KVNODE_PORT_6400_TCP=tcp://10.96.1.7:6400
///     KVNODE_PORT_6400_TCP_ADDR=10.96.1.7 …
///
/// A Service is recognized by a `…_PORT` variable with a URL, which no setting has. A variable that merely looks alike,
/// such as `KVNODE_RESP_PORT=6400`, is reported as a mistyped setting.
struct ServiceLinks {
    private static let protocols = ["tcp", "udp", "sctp"]

    /// The variable prefix of each Service, without the trailing `_`.
    private let names: [String]

    /// Finds the Services that have variables in `environment`.
    init(_ environment: [String: String]) {
        names = environment.compactMap { name, text in
            name.hasSuffix("_PORT") && Self.isURL(text) ? String(name.dropLast("_PORT".count)) : nil
        }
    }

    /// Whether Kubernetes or Docker generated this environment variable for one of the known Services.
    func made(_ variable: String, _ text: String) -> Bool {
        names.contains { name in
            guard variable.hasPrefix(name + "_") else { return false }
            let rest = variable.dropFirst(name.count + 1)
            switch rest {
            case "PORT", "SERVICE_HOST", "SERVICE_PORT": return true
            // Docker also sets `NAME` to the link's name, in the form `/this/other`, and passes on the linked
            // container's environment variables.
            case "NAME": return text.hasPrefix("/")
            default: return rest.hasPrefix("SERVICE_PORT_") || rest.hasPrefix("ENV_") || Self.isPort(rest)
            }
        }
    }

    /// Matches names such as `PORT_6400_TCP`, optionally followed by `_PROTO`, `_PORT` or `_ADDR`.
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
