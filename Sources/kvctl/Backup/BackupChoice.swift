import ArgumentParser
import KVBackup
import KVPosix

/// Selects a backup by its directory, or as the newest one of a repository.
struct BackupChoice: ParsableArguments {
    @Argument(help: "Use the backup in this directory.") var backup: String
    @Flag(help: "Treat the directory as a repository, and use the backup that was saved last.") var latest = false

    func folder() throws -> BackupFolder {
        let given = BackupFolder(PosixFileSystem(), backup)
        return latest ? try given.latest() : given
    }
}

extension CtlFailure {
    /// The failure for an intact backup whose log cannot be restored to its end.
    init(logOf folder: BackupFolder, obstacle: String) {
        self.init(
            .partial,
            "log_not_restorable",
            "\(folder.path): the saved log cannot be restored to its end: \(obstacle)."
                + " Make a new backup with 'kvctl snapshot save'"
        )
    }
}
