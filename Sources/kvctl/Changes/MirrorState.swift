import FoundationEssentials
import KVClient
import KVTransfer

/// The checkpoint of an import from another cluster.
struct MirrorState: Codable, Equatable {
    var version = 1
    /// The ids of the two clusters; nil if the user may not read them.
    var source: String?
    var target: String?
    /// The position in the source's change stream that the target has reached; nil until the initial copy is complete.
    var position: String?

    /// Reads a state file; nil if there is none.
    static func read(_ path: String) throws -> MirrorState? {
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        let state = try? JSONDecoder().decode(MirrorState.self, from: Data(try readInput(path)))
        guard let state, state.version == 1 else {
            let message = "\(path) is not the state of an import from a cluster; pass the right --state-file"
            throw CtlFailure(.error, "bad_state", message)
        }
        return state
    }

    func write(_ path: String) throws {
        do {
            try replaceFile(path, with: Array(try JSONEncoder().encode(self)), synced: true)
        } catch {
            throw CtlFailure(.error, "cannot_write", "cannot write \(path): \(error); pass another --state-file")
        }
    }

    /// Whether the two states are known to belong to different clusters.
    func contradicts(_ other: MirrorState) -> Bool {
        [(source, other.source), (target, other.target)].contains { $0 != nil && $1 != nil && $0 != $1 }
    }
}
