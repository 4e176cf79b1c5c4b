import KVClient

/// Service discovery: each instance keeps a key alive, and watches the keys of all instances.
///
/// If an instance dies or is cut off, its key expires. If the cluster is unreachable, the last known instances stay in
/// use.
func discover(_ client: KVClient, ownAddress: String) async {
    let (prefix, lease) = ("services/web/", Duration.seconds(3))
    let registration = Task {
        await forever {
            try await client.put(prefix + ownAddress, "up", timeToLive: lease)
            try await Task.sleep(for: lease / 3)
        }
    }
    defer { registration.cancel() }
    var shown: Set<[UInt8]>?
    // If the stream is compacted, the inner loop ends and the keys are listed again.
    await forever {
        let (rows, position) = try await client.listing(prefix)
        var instances = Set(rows.map(\.key))
        for try await update in client.changes(prefix: prefix, from: position) {
            switch update {
            case .change(let event) where event.kind == "flush": return
            case .change(let event) where event.isRemoval: instances.remove(event.key)
            case .change(let event): instances.insert(event.key)
            case .progress where instances != shown:
                shown = instances
                let addresses = instances.map { text($0).dropFirst(prefix.count) }.sorted()
                say("instances: \(addresses.joined(separator: " "))")
            default: break
            }
        }
    }
}
