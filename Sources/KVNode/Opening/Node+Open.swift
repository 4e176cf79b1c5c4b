import KVLog
import KVStorage
package import Logging

extension Node {
    /// Opens a data directory, or makes one, and puts the node together.
    ///
    /// Blocks; call before the home scheduler serves anybody.
    /// - Throws: `NodeError` with what is wrong and what to do; nothing was changed then that would not be changed again.
    package static func open(_ settings: NodeSettings, environment: NodeEnvironment, log: Logger) throws -> Node {
        let opener = NodeOpener(settings: settings, environment: environment, log: log)
        do {
            let parts = try opener.open()
            let node = Node(settings: settings, environment: environment, log: log, parts: parts)
            node.adopt(parts.groups)
            return node
        } catch let error as NodeError {
            throw error
        } catch {
            let place = "node \(settings.node) cannot open \(settings.dataDirectory)"
            throw NodeError("\(place): \(error)\(advice(settings, error))")
        }
    }

    /// What to do about a directory that cannot be opened; empty where the error says it itself.
    private static func advice(_ settings: NodeSettings, _ error: any Error) -> String {
        if let remedy = NodeError.remedy(forFileErrorIn: error) { return ". \(remedy)" }
        let tool: String
        switch error {
        case LogError.damaged:
            let log = settings.logDirectory.map { " --log-dir \($0)" } ?? ""
            tool = "'walreplay verify \(settings.dataDirectory)\(log)' says what is lost"
        case StorageError.corruption: tool = "'sstdump verify \(settings.dataDirectory)' says what is lost"
        default: return ""
        }
        return
            ". \(tool). With the other nodes up, give this host a new data directory: 'kvctl member replace'. A node alone is restored from a"
            + " backup, or from what 'salvage' of the same tool saves"
    }
}
