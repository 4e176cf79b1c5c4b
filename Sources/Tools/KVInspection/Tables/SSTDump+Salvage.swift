import KVEnvironment
import KVReplication
import KVStandalone
import KVStorage

extension SSTDump {
    /// Copies the current value of every readable key into a new tablet.
    ///
    /// An unreadable block may have held newer values or deletions, so the affected keys are reported.
    package func salvage(
        _ names: [String],
        into directory: String,
        _ host: ToolEnvironment
    ) throws(ToolFailure) -> ToolExit {
        let targets = try paths.keyTargets(names)
        guard targets.count(where: { $0.directory != nil }) <= 1 else {
            throw ToolFailure(
                .usage,
                "cannot merge several tablets, because their sequence numbers are unrelated; salvage one at a time"
            )
        }
        try fileSystem.makeNewDirectory(directory)
        let manifest = targets.compactMap(\.manifest).first
        var (keys, hasSpreadCollections, hasKeyspace) = (0, false, false)
        do throws(StorageError) {
            let tablet = try OfflineTablet(
                host,
                directory: directory,
                mark: manifest?.mark ?? TabletMark(),
                creates: true
            )
            var mark = tablet.tablet.mark
            var merge = SSTableMerge(targets.flatMap(\.inspectors))
            var batch = WriteBatch()
            // Restart the change history, because the salvaged one may have gaps.
            mark.restartHistory(in: &batch)
            var bytes = 0
            while let key = merge.next() {
                guard let entry = key.visible, !targets.contains(where: { $0.isForeign(key.key) }) else { continue }
                let stored = StoredKey(entry.key, isRaw: output.showsRawKeys)
                if case .history = stored { continue }
                batch.put(entry.key, entry.value)
                if StoredRow(key: entry.key, value: entry.value, isRaw: false).keyRow?.kind.isPagedString == true {
                    mark.flags.formUnion([.holdsLongStrings, .holdsCollections])
                }
                if case .collection = stored {
                    hasSpreadCollections = true
                } else if case .etcd(let name) = stored {
                    hasKeyspace = true
                    mark.flags.insert(.holdsEtcd)
                    if name.kind == .live { keys += 1 }
                } else {
                    keys += 1
                }
                bytes += entry.key.count + entry.value.count
                guard bytes >= OfflineTablet.batchBytes else { continue }
                try tablet.write(batch, mark: mark)
                tablet.pool.runAll()
                batch.removeAll()
                bytes = 0
            }
            try tablet.write(batch, mark: mark)
            try tablet.finish()
        } catch {
            throw ToolFailure(.inputOutput, "cannot write \(directory): \(error)")
        }
        let findings = targets.flatMap(\.findings)
        let verdict = Verdict(findings, "\(keys) keys were written to \(directory)")
        output.verdict(verdict)
        output.row(
            "salvaged",
            [("directory", .text(directory)), ("keys", .count(keys)), ("findings", .count(findings.count))],
            "\(keys) keys were written to \(directory)"
        )
        for target in targets {
            for table in target.inspectors where !table.knowsRanges {
                output.note("the range deletions of \(table.path) are unreadable: deleted keys may reappear")
            }
            if let directory = target.directory, target.manifest?.findings.isEmpty == false {
                output.note(
                    "the manifest of \(directory) is damaged, so every table file was read. Deleted keys may reappear, and the"
                        + " new tablet may hold writes newer than its applied index"
                )
            }
            if let directory = target.directory, fileSystem.exists(JournalInspection.directory(of: directory)) {
                output.note("\(directory)/log was not included; recover it with: walreplay salvage \(directory)/log")
            }
        }
        if findings.contains(where: { $0.part?.hasPrefix("data block") == true }) {
            output.note(
                "in the key ranges of the unreadable blocks below, keys may be missing or stale, and deleted keys may reappear"
            )
        }
        if findings.contains(where: { $0.part == "value" }) {
            output.note("the keys whose values are unreadable were left out; 'sstdump entries' marks them")
        }
        for table in targets.flatMap(\.tables) where table.inspector == nil {
            guard let expected = table.expected else { continue }
            output.note(
                "keys from \(output.shownKey(expected.smallest)) to \(output.shownKey(expected.largest)) may be missing or stale, and deleted keys"
                    + " may reappear: \(table.path) is unreadable"
            )
        }
        if hasKeyspace, !findings.isEmpty {
            output.note(
                "the etcd keyspace may lack values or have an old revision; do not serve it, but restore a backup"
            )
        }
        if hasSpreadCollections, !findings.isEmpty {
            output.note(
                "large collections may be incomplete; 'sstdump export \(directory)' names those that lack elements"
            )
        }
        output.findings(findings.advised())
        return verdict.exit
    }
}
