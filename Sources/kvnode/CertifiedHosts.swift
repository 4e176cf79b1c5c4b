import KVConfiguration
import KVEnvironment
import KVPosix
import KVTLS

/// A file with the advertised hosts that the node's certificate named when it was last in use, one in each line.
///
/// A certificate may always have lacked such a host, if clients use another name. With this file, `--check-config` can
/// tell that from a renewal that has lost the host.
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

    /// Whether the certificate that was last in use did not have this defect.
    func isLoss(_ defect: CertificateDefect) -> Bool { defect.host.map { hosts.contains($0) } ?? false }

    /// Saves the hosts; a failure is ignored, because the next certificate check tries again.
    func record(_ covered: [String]) {
        guard covered != hosts, files.exists(directory + "/node.yaml") else { return }
        try? files.replace(path, with: Array(covered.map { $0 + "\n" }.joined().utf8))
    }
}
