/// The numbers and names of a destination's layout (docs/formats/archive.md).
enum ArchiveFormat {
    /// The version of all JSON objects, of the schedule's record and of the messages between nodes.
    static let version = 1
    /// The version of a backup's record; earlier ones are read alike.
    static let backupVersion = 5

    static let ownerName = "kv-cluster"
    static let backupsPrefix = "backups/"
    static let tablesPrefix = "tables/"
    static let logPrefix = "log/"
    /// To mark an object as damaged, an empty object is stored under this prefix plus the damaged object's name.
    static let damagedPrefix = "damaged/"
    /// An empty object under this prefix records a `Fork`.
    static let forksPrefix = "log/forks/"
    static let probesPrefix = "probes/"

    static let termDigits = 12
    static let timeDigits = 13
    /// Rounds share a folder if their times differ only in these last digits, which span 2.8 hours.
    static let folderTimeDigits = 7

    static let logMagic = Array("KVL2".utf8)
    /// The same layout follows this prefix.
    static let formerLogMagic = Array("KVL1".utf8)
    static let logCompressionLevel: Int32 = 1

    static let recordName = "backup-schedule"
    static let ownedRecordName = "backup-destinations"
    static let serviceName = "backup"
}
