import KVLog
import KVStorage
package import Logging

extension Node {
    /// Opens or creates a data directory, and assembles the node.
    ///
    /// Blocks, so call it before the home scheduler serves requests.
    /// - Throws: `NodeError` with the cause and the remedy; it is safe to try again.
    package static func open(_ settings: NodeSettings, environment: NodeEnvironment, log: Logger) throws -> Node {
        let opener = NodeOpener(settings: settings, environment: environment, log: log)
        do {
            let parts = try opener.open()
            let node = Node(settings: settings, environment: environment, log: log, parts: parts)
            node.adopt(parts.groups)
            node.groups.leftovers = parts.leftovers
            return node
        } catch let error as NodeError {
            throw error
        } catch {
            let failure = "node \(settings.node) cannot open \(settings.dataDirectory)"
            throw NodeError("\(failure): \(error)\(advice(settings, error))")
        }
    }

    /// The remedy for a directory that cannot be opened; empty if the error already names one.
    private static func advice(_ settings: NodeSettings, _ error: any Error) -> String {
        if let remedy = NodeError.remedy(forFileErrorIn: error) { return ". \(remedy)" }
        let tool: String
        switch error {
        case LogError.damaged:
            let log = settings.logDirectory.map { " --log-dir \($0)" } ?? ""
            tool = "'walreplay verify \(settings.dataDirectory)\(log)' shows what is lost"
        case StorageError.corruption: tool = "'sstdump verify \(settings.dataDirectory)' shows what is lost"
        default: return ""
        }
        return
            ". \(tool). If the other nodes are running, give this host a new data directory and run 'kvctl member replace'. Restore a single node from a"
            + " backup, or from the output of the same tool's 'salvage' command"
    }
}
