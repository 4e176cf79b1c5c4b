import KVConfiguration
import KVEnvironment
import KVPosix
import KVTLS

/// A file that lists, one per line, the advertised hosts that the last certificate in use covered.
///
/// It lets `--check-config` distinguish a renewal that dropped a host from a certificate that never had it. The latter
/// is normal if clients use another name.
struct CertifiedHosts {
    let path: String
    private let directory: String
    private let files = PosixFileSystem()

    init(_ configuration: NodeConfiguration) {
        directory = configuration.nodeSettings.dataDirectory
        path = directory + "/certified-hosts"
    }

    private var hosts: [String] {
        String(decoding: (try? files.readAll(path)) ?? [], as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// Whether the defect is a missing host that the previously used certificate still covered.
    func isLoss(_ defect: CertificateDefect) -> Bool { defect.host.map { hosts.contains($0) } ?? false }

    /// Saves the hosts; a failure is ignored, because the next certificate check tries again.
    func record(_ covered: [String]) {
        guard covered != hosts, files.exists(directory + "/node.yaml") else { return }
        try? files.replace(path, with: Array(covered.map { $0 + "\n" }.joined().utf8))
    }
}
