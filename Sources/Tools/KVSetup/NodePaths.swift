/// Where a node's files are on its machine.
package struct NodePaths: Equatable, Sendable {
    /// The folder of the configuration and the certificates.
    package let files: String
    package let data: String
    /// The systemd unit that expects these paths; nil if the node runs in place.
    package let service: String?

    /// The paths of kvnode.service, or of kvnode@ID.service for an instance.
    package init(instance: Int?) {
        let name = instance.map { "kv-\($0)" } ?? "kv"
        (files, data) = ("/etc/\(name)", "/var/lib/\(name)")
        service = instance.map { "kvnode@\($0)" } ?? "kvnode"
    }

    init(inPlace folder: String) { (files, data, service) = (folder, folder + "/data", nil) }

    package func file(_ name: String) -> String { "\(files)/\(name)" }
}
