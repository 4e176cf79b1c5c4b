import KVBase
import KVService

/// Fuzzes the decoders of lasting settings, and of the cluster's state in a backup.
enum ClusterStateTargets {
    static let all = [FuzzTarget(name: "cluster-state", seeds: seeds, run: read)]

    private static func read(_ bytes: UnsafeRawBufferPointer) {
        var input = Array(bytes)
        if let settings = try? StoredSettings(decoding: input) {
            require((try? StoredSettings(decoding: settings.encoded)) == settings, "settings change when stored")
        }
        consume(try? SavedClusterState(decoding: input))
        // The fuzzer cannot guess a checksum.
        input.append(littleEndian: CRC32C.checksum(input))
        if let state = try? SavedClusterState(decoding: input) {
            require((try? SavedClusterState(decoding: state.encoded)) == state, "the state changes when it is saved")
        }
    }

    private static func seeds() -> [[UInt8]] {
        var settings = StoredSettings()
        settings.set("logging.level", to: "debug")
        var state = SavedClusterState()
        _ = state.access.apply(.bootstrap("root", hash: "$y$hash", isRecovery: false))
        _ = state.access.apply(.allowBackups("root", true))
        state.eviction[.general] = EvictionRule(.volatileTTL, bytesMax: 1 << 30)
        state.settings = settings.encoded
        return [settings.encoded, state.encoded.dropLast(4)]
    }
}
