import KVConfiguration
import KVEnvironment
import KVPosix
import KVTLS

/// Records which of the node's advertised hosts its certificate covers, in a file with one host per line.
///
/// `--check-config` uses the file to notice if a renewed certificate drops a host. A host that was never covered is
/// normal, because clients may use another name.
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

    /// Whether the new certificate lacks a host that the previous certificate covered.
    func isLoss(_ defect: CertificateDefect) -> Bool { defect.host.map { hosts.contains($0) } ?? false }

    /// Saves the hosts; a failure is ignored, because the next certificate check tries again.
    func record(_ covered: [String]) {
        guard covered != hosts, files.exists(directory + "/node.yaml") else { return }
        try? files.replace(path, with: Array(covered.map { $0 + "\n" }.joined().utf8))
    }
}
