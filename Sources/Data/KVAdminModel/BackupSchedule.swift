/// Where and how often a cluster backs itself up.
///
/// It holds no secrets. Its files are absolute paths, which every node reads on its own host.
public struct BackupSchedule: Sendable, Equatable, Codable {
    /// The absolute path of a folder that all nodes share, or `s3://BUCKET/PREFIX`.
    public var destination: String
    /// The URL of the S3 server; nil for Amazon's.
    public var endpoint: String?
    /// The bucket's region.
    public var region: String?
    /// The S3 addressing style: `path` puts the bucket in the URL's path, and `virtual` puts it in the host name.
    public var addressing: String?
    /// The certificates that verify the S3 server; nil for the system's.
    public var caFile: String?
    /// The file with the S3 credentials; nil to use each node's environment.
    public var credentialsFile: String?
    /// The section of `credentialsFile` to use.
    public var profile: String?
    /// The file with the encryption key; nil for no encryption.
    public var keyFile: String?
    /// The time from one backup to the next; the log covers the time in between.
    public var intervalSeconds: UInt64 = 86_400
    /// How far back a restore can go.
    public var retentionSeconds: UInt64 = 14 * 86_400
    /// Limits each node's upload of tables; 0 for no limit.
    public var bytesPerSecond: UInt64 = 50 << 20
    /// The alarm is raised if the latest restorable time is older than this.
    public var alarmAfterSeconds: UInt64 = 120

    /// Creates a daily schedule that keeps two weeks.
    public init(destination: String) { self.destination = destination }
}
