import KVEtcd
import NIOHTTP1

/// The paths that answer GET, and need no login.
enum GatewayProbe: String {
    case version, health, livez, readyz

    /// Calls `completion` once, on any thread.
    func answer(
        _ target: String,
        _ keyspace: any EtcdKeyspace,
        completion: @escaping @Sendable (HTTPResponseStatus, String) -> Void
    ) {
        switch self {
        case .version:
            let version = EtcdSettings.version
            completion(.ok, #"{"etcdserver":"\#(version)","etcdcluster":"\#(version)","storage":"\#(version)"}"#)
        case .livez: completion(.ok, "ok\n")
        case .health, .readyz:
            let options = target.split { $0 == "?" || $0 == "&" }
            keyspace.status { result in
                let fault = fault(try? result.get(), options)
                let health = #"{"health":"\#(fault == nil)","reason":"\#(fault ?? "")"}"#
                completion(fault == nil ? .ok : .serviceUnavailable, self == .health ? health : "\(fault ?? "ok")\n")
            }
        }
    }

    private func fault(_ status: EtcdStatus?, _ options: [Substring]) -> String? {
        guard let status else { return "RANGE ERROR" }
        if status.leader == nil, !options.contains("serializable=true") { return "RAFT NO LEADER" }
        if status.state.isImporting { return "IMPORT UNFINISHED" }
        return self == .health && status.isDiskFull && !options.contains("exclude=NOSPACE") ? "ALARM NOSPACE" : nil
    }
}
