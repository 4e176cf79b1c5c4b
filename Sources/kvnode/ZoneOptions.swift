import ArgumentParser
import AsyncHTTPClient
import FoundationEssentials
import KVBase
import KVEnvironment
import KVPosix
import KVTrust
import NIOCore
import NIOHTTP1
import NIOSSL

/// The flags that take `node.zone` from a file, and that write this file in a Kubernetes pod.
///
/// Before Kubernetes 1.35, only the API server can tell a pod its zone. An init container asks it, so that the node
/// itself needs no token, and can restart while the API server is down.
struct ZoneOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp("Read the zone from the first line of this file. Overrides node.zone.", valueName: "file")
    )
    var zoneFile: String?
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Write the zone of this Kubernetes node to --zone-file, and exit. The pod must be allowed to get nodes.",
            valueName: "name"
        )
    )
    var kubernetesNode: String?

    private static let zoneLabel = "topology.kubernetes.io/zone"
    private static let account = "/var/run/secrets/kubernetes.io/serviceaccount"
    /// The API server stores objects of up to 1.5 MiB, which grow as JSON.
    private static let answerBytesMax = 8 << 20

    private struct Node: Decodable {
        struct Metadata: Decodable {
            let labels: [String: String]?
        }

        let metadata: Metadata
    }

    func validate() throws {
        guard let kubernetesNode else { return }
        guard zoneFile != nil else { throw ValidationError("--kubernetes-node requires --zone-file") }
        let isName = kubernetesNode.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == ".") }
        guard isName, !kubernetesNode.isEmpty else {
            throw ValidationError("--kubernetes-node: expected a name as 'kubectl get nodes' prints it")
        }
    }

    /// The overrides that these flags add to those of `--set`.
    func overrides() throws -> [String] {
        guard let zoneFile else { return [] }
        do {
            return ["node.zone=" + (try firstLine(of: zoneFile))]
        } catch {
            throw ValidationError("--zone-file: \(error)")
        }
    }

    /// Writes the zone file if `--kubernetes-node` is given, and returns whether it did.
    func saveKubernetesZone() async throws -> Bool {
        guard let kubernetesNode, let zoneFile else { return false }
        let zone = try await Self.zone(of: kubernetesNode)
        try PosixFileSystem().replace(zoneFile, with: Array("\(zone)\n".utf8))
        print("the Kubernetes node \(kubernetesNode) is in zone \(zone)")
        return true
    }

    private static func zone(of name: String) async throws -> String {
        let variables = environmentVariables()
        guard let host = variables["KUBERNETES_SERVICE_HOST"], let port = variables["KUBERNETES_SERVICE_PORT"] else {
            throw StartError("KUBERNETES_SERVICE_HOST or _PORT is not set; use --kubernetes-node only inside a pod")
        }
        let url = "https://\(host.contains(":") ? "[\(host)]" : host):\(port)/api/v1/nodes/\(name)"
        let status: UInt
        let body: Data
        do {
            (status, body) = try await get(url)
        } catch {
            throw StartError("cannot get \(url): \(error); check the pod's service account and network policies")
        }
        guard status == 200, let node = try? JSONDecoder().decode(Node.self, from: body) else {
            throw StartError(
                "\(url) answered \(status) without a node; check that the pod's service account may get nodes"
            )
        }
        guard let zone = node.metadata.labels?[zoneLabel], !zone.isEmpty else {
            throw StartError("the Kubernetes node \(name) has no zone; give it the label \(zoneLabel)")
        }
        return zone
    }

    private static func get(_ url: String) async throws -> (status: UInt, body: Data) {
        var request = HTTPClientRequest(url: url)
        request.headers.add(name: "Authorization", value: "Bearer " + (try firstLine(of: account + "/token")))
        var tls = TLSConfiguration.outgoing
        tls.trust(try NIOSSLCertificate.fromPEMFile(account + "/ca.crt"))
        var options = HTTPClient.Configuration()
        options.tlsConfiguration = tls
        options.redirectConfiguration = .disallow
        let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: options)
        do {
            let response = try await client.execute(request, timeout: .seconds(20))
            let body = try await response.body.collect(upTo: answerBytesMax)
            try await client.shutdown()
            return (response.status.code, Data(body.readableBytesView))
        } catch {
            // `HTTPClient` traps if it is released without a shutdown.
            try? await client.shutdown()
            throw error
        }
    }
}
