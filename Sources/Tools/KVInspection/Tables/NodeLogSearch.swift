import KVBase
import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVStorage

/// The commands for one key in a node's log.
struct NodeLogSearch {
    /// A command on the key, with its location in the log.
    struct Command {
        let location: String
        let group: GroupID
        let index: LogIndex
        let term: Term
        let time: UInt64
        let command: LoggedCommand
    }

    let directory: String
    /// The commands that were found, oldest first.
    var commands: [Command] = []
    /// Damage in the log, which may hide further commands on the key.
    var findings: [InspectionFinding] = []
    /// An explanation of why the search may have missed some commands.
    var note: String?
    fileprivate var parted = PartedCommands()

    init(directory: String) { self.directory = directory }
}

extension SSTDump {
    typealias FoundCommand = NodeLogSearch.Command

    /// Finds the log directory of each node that the paths belong to.
    ///
    /// If the user specified a log directory (`given`), only that directory is returned.
    func nodeLogs(_ names: [String], _ targets: [SSTableTarget], _ given: String?) -> [String] {
        if let given { return [Paths.trimmed(given)] }
        var logs: Set<String> = []
        for directory in names.map(Paths.trimmed) + targets.compactMap(\.directory) {
            let group = parentDirectory(of: directory)
            for data in [directory, parentDirectory(of: parentDirectory(of: group))]
            where fileSystem.exists(data + "/node.yaml") {
                logs.insert(data + "/log")
            }
        }
        return logs.ordered()
    }

    /// Searches a node's whole log for a stored key.
    func read(_ directory: String, for key: [UInt8]) -> NodeLogSearch {
        var search = NodeLogSearch(directory: directory)
        guard case .user(let wanted) = StoredKey(key, isRaw: output.showsRawKeys) else { return search }
        guard fileSystem.exists(directory) else {
            search.note =
                "there is no log at \(directory), so newer commands may be missing; if log.dir is set, pass it with --log-dir"
            return search
        }
        let reader = WALReplay(fileSystem, Output(.json) { _ in })
        var wrong: [InspectionFinding] = []
        do throws(FileError) {
            let files = try LogInspection.segments(fileSystem, directory: directory) { record in
                let path = directory + "/" + LogFormat.segmentName(record.location.number)
                switch reader.decode(record, path) {
                case .success(.node(.entries(let group, let entries))):
                    search.add(entries, of: group, at: record.location, about: wanted)
                case .success: break
                case .failure(let finding): wrong.append(finding)
                }
            }
            search.findings = reader.findings([LogTarget(files: files, directory: directory)], wrong)
        } catch {
            search.findings = [InspectionFinding(unreadable: directory, "\(error)")]
        }
        return search
    }
}

extension NodeLogSearch {
    fileprivate mutating func add(
        _ entries: [Entry],
        of group: GroupID,
        at location: LogRecordLocation,
        about key: [UInt8]
    ) {
        for entry in entries {
            let all = parted.commands(of: entry, group: group)
            if parted.isIncomplete {
                note = "the log starts within a large write, so that write's commands are missing"
            }
            for command in all where command.names(key) {
                commands.append(
                    Command(
                        location: "segment \(location.number), offset \(location.offset)",
                        group: group,
                        index: entry.index,
                        term: entry.term,
                        time: entry.time,
                        command: command
                    )
                )
            }
        }
    }

    /// Counts the logged commands on the key that the tablet has not yet flushed to its tables.
    func newerCount(_ target: SSTableTarget) -> Int {
        guard let directory = target.directory, let applied = target.manifest?.mark.appliedIndex else { return 0 }
        let group = fileName(of: parentDirectory(of: directory))
        return commands.count {
            // A transaction's decision names the key too, but only its *finish* step in the key's own shard writes it.
            guard let epoch = $0.command.epoch, !$0.command.isDecision else { return false }
            return $0.index > applied && "\($0.group)" == group
                && fileName(of: directory).hasPrefix("\($0.command.shard)-\(epoch)-")
        }
    }
}
