// swift-tools-version: 6.3
import Foundation
import PackageDescription

// `tree` is the one table of what each module may import. LayeringTests compares the import lines with it, and checks
// that no folder of Sources imports from a later one.
//
// Variables select a part of the table, or add to it:
//   KV_TESTS=KVLogTests   only this test target (`make test M=KVLog`)
//   KV_TARGETS=A,B        only these targets and what they need; other packages are not even fetched
//   KV_PROGRAMS=a,b       adds the target Programs, which depends on these programs (scripts/build-release)
//   KV_INDEX_STORE=path   indexes the test targets, and only those (scripts/lib/swift-build)
//   KV_UNOPTIMIZED=1      optimizes no module of a debug build, which compiles sooner and simulates more slowly
//   KV_SANITIZE=thread    tells ThreadSanitizer about Swift's Mutex (scripts/sanitize)
//   KV_FUZZ=1             builds the fuzzer, and instruments our modules for it (scripts/fuzz)

/// A package on GitHub, and the products that we use of it.
struct Library {
    let name: String
    let products: [String]
    let dependency: Package.Dependency
    /// The same dependency, without later versions.
    let pinned: Package.Dependency

    init(
        _ repository: String,
        _ version: Version,
        _ products: [String],
        traits: Set<Package.Dependency.Trait> = [.defaults]
    ) {
        name = String(repository.split(separator: "/")[1])
        self.products = products
        dependency = .package(url: "https://github.com/\(repository)", from: version, traits: traits)
        pinned = .package(url: "https://github.com/\(repository)", exact: version, traits: traits)
    }
}

struct Module {
    enum Kind: Equatable {
        case system(pkgConfig: String, apt: String)
        case c
        case library
        case executable
        case test
    }

    let name: String
    let kind: Kind
    /// Our modules and the products of libraries.
    let imports: [String]
    let folder: String

    init(_ name: String, _ kind: Kind, _ imports: [String] = [], in folder: String? = nil) {
        self.name = name
        self.kind = kind
        self.imports = imports
        self.folder = folder ?? name
    }
}

/// Places the folders of `modules` under `parent`.
func folder(_ parent: String, _ modules: Module...) -> [Module] {
    modules.map { Module($0.name, $0.kind, $0.imports, in: "\(parent)/\($0.folder)") }
}

func names(in variable: String) -> [String]? { Context.environment[variable]?.split(separator: ",").map(String.init) }

let programs = names(in: "KV_PROGRAMS") ?? []
let sanitizesThreads = Context.environment["KV_SANITIZE"] == "thread"
let fuzzes = Context.environment["KV_FUZZ"] != nil

let libraries = [
    Library("apple/swift-argument-parser", "1.8.2", ["ArgumentParser"]),
    Library("apple/swift-collections", "1.6.0", ["DequeModule"]),
    Library("apple/swift-http-types", "1.8.0", ["HTTPTypes"]),
    Library("apple/swift-log", "1.16.2", ["Logging"]),
    Library(
        "apple/swift-nio",
        "2.101.2",
        ["NIOConcurrencyHelpers", "NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix"]
    ),
    Library("apple/swift-nio-extras", "1.35.2", ["NIOHTTPTypes", "NIOHTTPTypesHTTP1"]),
    Library("apple/swift-nio-http2", "1.46.0", ["NIOHPACK", "NIOHTTP2"]),
    Library("apple/swift-nio-ssl", "2.37.6", ["NIOSSL"]),
    // Its default traits need all of Foundation, whose language tables would add 34 MB.
    Library("apple/swift-protobuf", "1.39.0", ["SwiftProtobuf"], traits: []),
    Library("apple/swift-system", "1.8.1", ["SystemPackage"]),
    Library("grpc/grpc-swift-2", "2.4.3", ["GRPCCore"]),
    // The tests' gRPC client needs only the core of this package. On Linux the product …TransportServices is just that
    // core, while …Posix also compiles X.509, RSA and a second BoringSSL.
    Library("grpc/grpc-swift-nio-transport", "2.9.2", ["GRPCNIOTransportHTTP2TransportServices"]),
    Library("grpc/grpc-swift-protobuf", "2.4.1", ["GRPCProtobuf"]),
    Library("HdrHistogram/hdrhistogram-swift", "0.2.0", ["Histogram"]),
    Library(
        "hummingbird-project/hummingbird",
        "2.28.1",
        ["Hummingbird", "HummingbirdCore", "HummingbirdTesting"],
        traits: []
    ),
    Library("swift-server/async-http-client", "1.37.0", ["AsyncHTTPClient"]),
    Library("swift-server/swift-service-lifecycle", "2.13.0", ["ServiceLifecycle", "UnixSignals"]),
]

let tree: [[Module]] = [
    folder(
        "Sources/C",
        Module("CCRC32C", .c),
        Module("CCertificates", .c),
        Module("CCipher", .c),
        Module("CConsole", .c),
        Module("CDigest", .c),
        Module("CEpoll", .c),
        Module("CLibCrypt", .system(pkgConfig: "libxcrypt", apt: "libcrypt-dev")),
        Module("CLibXXHash", .system(pkgConfig: "libxxhash", apt: "libxxhash-dev")),
        Module("CLibYAML", .system(pkgConfig: "yaml-0.1", apt: "libyaml-dev")),
        Module("CLibZstd", .system(pkgConfig: "libzstd", apt: "libzstd-dev")),
        Module("CLua", .c),
        Module("CMalloc", .c),
        Module("CMemory", .c),
        Module("COpenAPI", .c),
        // It includes the headers of the BoringSSL below this product.
        Module("CTLS", .c, ["NIOSSL"])
    ),
    folder(
        "Sources/Base",
        Module("KVBase", .library, ["CCRC32C"] + (sanitizesThreads ? ["CMutexEvents"] : [])),
        Module("KVConfiguration", .library, ["CLibYAML", "KVBase", "KVText"]),
        Module("KVDialing", .library, ["NIOCore", "NIOPosix"]),
        Module("KVDigest", .library, ["CDigest"]),
        Module("KVEnvironment", .library),
        Module("KVJSON", .library, ["KVBase"]),
        Module("KVPosix", .library, ["CMemory", "KVBase", "KVEnvironment"]),
        Module("KVTelemetry", .library, ["KVBase", "Logging"]),
        Module("KVText", .library),
        Module("KVTrust", .library, ["NIOSSL"]),
        Module("KVListening", .library, ["KVTelemetry", "Logging", "NIOCore", "NIOPosix"]),
        Module("KVSockets", .library, ["CEpoll", "KVDialing", "KVListening", "NIOCore", "NIOPosix"])
    ),
    folder(
        "Sources/Storage",
        Module("KVLog", .library, ["KVBase", "KVEnvironment"]),
        Module("KVStorage", .library, ["CLibZstd", "CMemory", "KVBase", "KVEnvironment", "KVLog"])
    ),
    folder(
        "Sources/Data",
        Module("KVAdminModel", .library, ["KVBase"]),
        Module("KVRequests", .library, ["KVBase"]),
        Module("KVCollections", .library, ["CLibXXHash", "KVBase", "KVRequests"]),
        Module("KVEtcd", .library, ["KVBase", "KVRequests"]),
        Module("KVEtcdSnapshot", .library, ["KVBase", "KVDigest", "KVEtcd"]),
        Module("KVService", .library, ["KVAdminModel", "KVBase", "KVRequests"]),
        Module(
            "KVShard",
            .library,
            ["KVBase", "KVCollections", "KVEnvironment", "KVEtcd", "KVRequests", "KVStorage", "DequeModule"]
        )
    ),
    folder(
        "Sources/Cluster",
        Module("KVController", .library, ["KVBase"]),
        Module("KVRaft", .library, ["KVBase", "DequeModule"]),
        Module("KVTransport", .library, ["KVBase", "KVRaft"]),
        Module(
            "KVReplication",
            .library,
            [
                "KVBase", "KVCollections", "KVEnvironment", "KVLog", "KVRaft", "KVRequests", "KVShard", "KVStorage",
                "KVTransport", "DequeModule",
            ]
        ),
        Module(
            "KVPeer",
            .library,
            [
                "KVBase", "KVListening", "KVRaft", "KVReplication", "KVSockets", "KVTransport", "Logging", "NIOCore",
                "NIOPosix", "SwiftProtobuf",
            ]
        ),
        Module(
            "KVNodeCore",
            .library,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVEtcd", "KVLog", "KVRaft", "KVReplication",
                "KVRequests", "KVService", "KVShard", "KVStorage", "KVTelemetry", "KVTransport", "DequeModule",
                "Logging",
            ]
        ),
        Module(
            "KVRouting",
            .library,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVEtcd", "KVEtcdSnapshot", "KVNodeCore",
                "KVReplication", "KVRequests", "KVService", "KVShard", "KVStorage", "KVTransport", "DequeModule",
                "Logging",
            ]
        )
    ),
    folder(
        "Sources/Control",
        Module("KVPlacement", .library, ["KVAdminModel", "KVBase", "KVController", "KVRequests", "KVService"]),
        Module(
            "KVObjectStore",
            .library,
            [
                "CCipher", "KVBase", "KVDigest", "KVText", "KVTrust", "AsyncHTTPClient", "NIOCore", "NIOHTTP1",
                "NIOPosix", "NIOSSL",
            ]
        ),
        Module(
            "KVBackup",
            .library,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVLog", "KVRaft",
                "KVReplication", "KVRequests", "KVService", "KVShard", "KVStorage",
            ]
        ),
        Module(
            "KVArchive",
            .library,
            [
                "CLibZstd", "KVAdminModel", "KVBackup", "KVBase", "KVEnvironment", "KVObjectStore", "KVRequests",
                "KVService", "DequeModule", "Logging",
            ]
        ),
        Module(
            "KVOperations",
            .library,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVNodeCore", "KVPlacement", "KVRaft",
                "KVReplication", "KVRequests", "KVRouting", "KVService", "KVShard", "KVStorage", "KVTransport",
                "DequeModule", "Logging",
            ]
        ),
        Module(
            "KVNode",
            .library,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVEtcd", "KVLog", "KVNodeCore",
                "KVOperations", "KVRaft", "KVReplication", "KVRequests", "KVRouting", "KVService", "KVShard",
                "KVStorage", "KVTransport", "Logging",
            ]
        )
    ),
    folder(
        "Sources/Protocols",
        Module(
            "KVAccess",
            .library,
            ["CLibCrypt", "KVAdminModel", "KVBase", "KVDigest", "KVRequests", "KVService", "KVText"]
        ),
        Module(
            "KVGRPC",
            .library,
            [
                "KVAccess", "KVBase", "KVListening", "KVRequests", "KVService", "KVTelemetry", "Logging", "NIOCore",
                "NIOHPACK", "NIOHTTP2", "NIOPosix", "SwiftProtobuf",
            ]
        ),
        Module(
            "KVEtcdServer",
            .library,
            [
                "KVAccess", "KVAdminModel", "KVBase", "KVDigest", "KVEtcd", "KVEtcdSnapshot", "KVGRPC", "KVJSON",
                "KVListening", "KVRequests", "KVService", "KVTelemetry", "DequeModule", "Logging", "NIOCore",
                "NIOHPACK", "NIOHTTP1", "SwiftProtobuf",
            ]
        ),
        Module(
            "KVHTTP",
            .library,
            [
                "COpenAPI", "KVAccess", "KVAdminModel", "KVBase", "KVJSON", "KVListening", "KVRequests",
                "KVService", "KVTelemetry", "HTTPTypes", "Hummingbird", "HummingbirdCore", "Logging", "NIOCore",
                "NIOHTTP1", "NIOHTTPTypes", "NIOHTTPTypesHTTP1", "ServiceLifecycle",
            ]
        ),
        Module(
            "KVAdminHTTP",
            .library,
            [
                "CConsole", "KVAccess", "KVAdminModel", "KVBase", "KVDigest", "KVEtcd", "KVHTTP", "KVJSON",
                "KVRequests", "KVService", "KVTelemetry", "HTTPTypes", "Hummingbird", "Logging", "NIOCore",
            ]
        ),
        Module("KVRESPReader", .library, ["NIOCore"]),
        Module("KVRedisFormat", .library, ["KVBase", "KVRequests"]),
        Module("KVScript", .library, ["CLua", "KVBase"]),
        Module(
            "KVRedisCommands",
            .library,
            [
                "KVAccess", "KVAdminModel", "KVBase", "KVDigest", "KVListening", "KVRESPReader", "KVRedisFormat",
                "KVRequests", "KVScript", "KVService", "KVTelemetry", "Logging", "NIOCore",
            ]
        ),
        Module(
            "KVRESP",
            .library,
            [
                "KVAccess", "KVListening", "KVRedisCommands", "KVRequests", "KVService", "KVSockets", "KVTelemetry",
                "Logging", "NIOCore",
            ]
        ),
        Module(
            "KVTLS",
            .library,
            ["CTLS", "KVListening", "KVSockets", "KVTrust", "Logging", "NIOCore", "NIOPosix", "NIOSSL"]
        )
    ),
    folder(
        "Sources/Client",
        Module(
            "KVClient",
            .library,
            [
                "KVAdminModel", "KVBase", "KVDialing", "KVJSON", "KVRESPReader", "KVText", "KVTrust", "AsyncHTTPClient",
                "NIOCore", "NIOPosix", "NIOSSL",
            ]
        )
    ),
    folder(
        "Sources/Tools",
        Module("KVSetup", .library, ["CCertificates", "KVBase", "KVConfiguration", "KVEnvironment"]),
        Module("KVStandalone", .library, ["KVBase", "KVEnvironment", "KVLog", "KVStorage"]),
        Module(
            "KVTransfer",
            .library,
            ["KVBase", "KVClient", "KVJSON", "KVText", "NIOCore", "NIOPosix", "SystemPackage"]
        ),
        Module(
            "KVInspection",
            .library,
            [
                "KVBase", "KVCollections", "KVController", "KVEnvironment", "KVEtcd", "KVJSON", "KVLog", "KVRaft",
                "KVReplication", "KVRequests", "KVShard", "KVStandalone", "KVStorage",
            ]
        ),
        Module(
            "KVRestore",
            .library,
            [
                "KVBackup", "KVBase", "KVCollections", "KVController", "KVEnvironment", "KVInspection", "KVRaft",
                "KVRedisFormat", "KVReplication", "KVRequests", "KVShard", "KVStorage",
            ]
        ),
        Module("KVOfflineTool", .library, ["KVInspection", "KVPosix", "ArgumentParser"])
    ),
    folder(
        "Sources",
        Module(
            "kvbench",
            .executable,
            [
                "CEpoll", "KVBase", "KVEtcd", "KVPosix", "KVRaft", "KVStandalone", "KVStorage", "ArgumentParser",
                "Histogram",
            ]
        ),
        Module(
            "kvctl",
            .executable,
            [
                "KVArchive", "KVBackup", "KVBase", "KVClient", "KVConfiguration", "KVController", "KVEnvironment",
                "KVEtcd", "KVEtcdSnapshot", "KVInspection", "KVObjectStore", "KVPlacement", "KVPosix", "KVRESPReader",
                "KVRedisFormat", "KVRequests", "KVRestore", "KVSetup", "KVText", "KVTransfer", "KVTrust",
                "ArgumentParser", "AsyncHTTPClient", "NIOCore", "NIOEmbedded", "NIOSSL", "SystemPackage",
            ]
        ),
        Module(
            "kvnode",
            .executable,
            [
                "CMalloc", "KVAccess", "KVAdminHTTP", "KVAdminModel", "KVArchive", "KVBase", "KVConfiguration",
                "KVEnvironment", "KVEtcd", "KVEtcdServer", "KVGRPC", "KVHTTP", "KVJSON", "KVListening", "KVNode",
                "KVNodeCore", "KVOperations", "KVPeer", "KVPosix", "KVRESP", "KVRedisCommands", "KVReplication",
                "KVRequests", "KVRouting", "KVService", "KVSockets", "KVTLS", "KVTelemetry", "KVText", "KVTransport",
                "KVTrust", "ArgumentParser", "AsyncHTTPClient", "Logging", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL",
                "ServiceLifecycle", "UnixSignals",
            ]
        ),
        Module("sstdump", .executable, ["KVBase", "KVInspection", "KVOfflineTool", "KVPosix", "ArgumentParser"]),
        Module("walreplay", .executable, ["KVBase", "KVInspection", "KVOfflineTool", "KVPosix", "ArgumentParser"])
    ),
    folder(
        "Tests/Support",
        Module("CCallgrind", .c),
        // A dictionary behind the service's interface, for the tests of the protocols; the model of etcd keyspaces.
        Module(
            "KVFakeService",
            .library,
            ["KVAdminModel", "KVBase", "KVCollections", "KVEtcd", "KVRequests", "KVService"]
        ),
        // An object store in memory, whose calls fail on demand.
        Module("KVFakeObjectStore", .library, ["KVObjectStore"]),
        // A connection without a socket.
        Module("KVFakeStream", .library, ["KVSockets", "NIOCore"]),
        Module("KVLinearizability", .library),
        // A tablet on the simulated disk, with a model of what it should hold.
        Module("KVTabletHarness", .library, ["KVBase", "KVEnvironment", "KVSimulation", "KVStorage"]),
        // The paths of the checkout, and the traits that leave a test to `make test ALL=1` or `LONG=1`.
        Module("KVTestSupport", .library),
        // The hot paths in one thread, for scripts/bench-guard. CI builds it optimized, so each library costs minutes.
        Module(
            "kvguard",
            .executable,
            [
                "CCallgrind", "KVBase", "KVEnvironment", "KVFakeStream", "KVNode", "KVNodeCore", "KVRESP",
                "KVRedisCommands", "KVReplication", "KVRequests", "KVSimulation", "KVTelemetry", "KVTransport",
                "Logging", "NIOCore",
            ]
        )
    ),
    folder(
        "Tests/Unit",
        Module(
            "KVAccessTests",
            .test,
            ["KVAccess", "KVAdminModel", "KVBase", "KVFakeService", "KVRequests", "KVService"]
        ),
        Module("KVAdminModelTests", .test, ["KVAdminModel", "KVBase"]),
        Module(
            "KVBackupTests",
            .test,
            [
                "KVAdminModel", "KVBackup", "KVBase", "KVController", "KVEnvironment", "KVEtcd", "KVInspection",
                "KVRaft", "KVRedisFormat", "KVReplication", "KVRequests", "KVRestore", "KVService", "KVShard",
                "KVSimulation", "KVStorage", "KVTestSupport",
            ]
        ),
        Module(
            "KVArchiveTests",
            .test,
            [
                "KVAdminModel", "KVArchive", "KVBackup", "KVBase", "KVEnvironment", "KVFakeObjectStore",
                "KVObjectStore", "KVPosix", "KVRaft", "KVReplication", "KVRequests", "KVService", "KVSimulation",
                "KVTestSupport", "Logging",
            ]
        ),
        Module("KVBaseTests", .test, ["CCRC32C", "KVBase"]),
        Module("KVBenchTests", .test, ["kvbench"]),
        Module(
            "KVClientTests",
            .test,
            ["KVBase", "KVClient", "KVJSON", "KVRESPReader", "KVSimulation", "KVTransfer", "NIOCore", "NIOPosix"]
        ),
        Module("KVCollectionsTests", .test, ["KVBase", "KVCollections", "KVFakeService", "KVRequests"]),
        Module("KVConfigurationTests", .test, ["KVBase", "KVConfiguration", "KVTestSupport"]),
        Module("KVControllerTests", .test, ["KVBase", "KVController"]),
        Module(
            "KVCtlTests",
            .test,
            [
                "KVBackup", "KVBase", "KVClient", "KVController", "KVEtcd", "KVEtcdSnapshot", "KVRedisFormat",
                "KVTestSupport", "kvctl", "ArgumentParser",
            ]
        ),
        Module("KVDialingTests", .test, ["KVDialing", "NIOCore", "NIOPosix"]),
        Module("KVDigestTests", .test, ["KVDigest"]),
        Module(
            "KVEtcdSnapshotTests",
            .test,
            ["KVDigest", "KVEtcd", "KVEtcdSnapshot", "KVFakeService", "KVTestSupport"]
        ),
        Module("KVEtcdTests", .test, ["KVBase", "KVEtcd", "KVFakeService", "KVRequests", "KVTestSupport"]),
        Module("KVEnvironmentTests", .test, ["KVEnvironment", "KVPosix", "KVSimulation"]),
        Module(
            "KVEtcdServerTests",
            .test,
            [
                "KVAccess", "KVBase", "KVEtcd", "KVEtcdServer", "KVFakeService", "KVGRPC", "KVRequests", "KVService",
                "KVTelemetry", "KVTestSupport", "Logging", "NIOCore", "NIOEmbedded", "NIOHPACK", "NIOHTTP2",
                "SwiftProtobuf",
            ]
        ),
        Module(
            "KVGRPCTests",
            .test,
            [
                "KVAccess", "KVBase", "KVFakeService", "KVGRPC", "KVListening", "KVRequests", "KVService",
                "KVSimulation", "KVTelemetry", "KVTestSupport", "GRPCCore", "GRPCNIOTransportHTTP2TransportServices",
                "GRPCProtobuf", "Logging", "NIOCore", "NIOEmbedded", "NIOHPACK", "NIOHTTP2", "NIOPosix",
                "SwiftProtobuf",
            ]
        ),
        Module(
            "KVHTTPTests",
            .test,
            [
                "COpenAPI", "KVAccess", "KVAdminModel", "KVBase", "KVFakeService", "KVHTTP", "KVJSON", "KVListening",
                "KVRequests", "KVService", "KVTelemetry", "KVTestSupport", "HTTPTypes", "Hummingbird",
                "HummingbirdTesting", "Logging", "NIOConcurrencyHelpers", "NIOCore", "NIOEmbedded", "NIOHTTP1",
                "NIOPosix", "KVAdminHTTP",
            ]
        ),
        Module("KVLinearizabilityTests", .test, ["KVLinearizability", "KVTestSupport"]),
        Module("KVListeningTests", .test, ["KVListening", "NIOCore", "NIOEmbedded", "NIOPosix"]),
        Module("KVLogTests", .test, ["KVBase", "KVEnvironment", "KVLog", "KVSimulation"]),
        Module(
            "KVNodeTests",
            .test,
            [
                "KVAdminModel", "KVBase", "KVController", "KVEnvironment", "KVLog", "KVNode", "KVNodeCore",
                "KVOperations", "KVPlacement", "KVRaft", "KVReplication", "KVRequests", "KVRouting", "KVService",
                "KVShard", "KVSimulation", "KVStorage", "KVTabletHarness", "KVTestSupport", "KVTransport", "Logging",
            ]
        ),
        Module(
            "KVObjectStoreTests",
            .test,
            [
                "KVDigest", "KVFakeObjectStore", "KVObjectStore", "KVTestSupport", "NIOCore", "NIOHTTP1", "NIOPosix",
                "NIOSSL",
            ]
        ),
        Module(
            "KVPeerTests",
            .test,
            [
                "KVBase", "KVFakeStream", "KVPeer", "KVRaft", "KVTransport", "Logging", "NIOCore", "NIOEmbedded",
                "NIOPosix",
            ]
        ),
        Module(
            "KVPlacementTests",
            .test,
            ["KVAdminModel", "KVBase", "KVController", "KVPlacement", "KVRequests", "KVService", "KVTestSupport"]
        ),
        Module(
            "KVRESPTests",
            .test,
            [
                "KVAccess", "KVAdminModel", "KVBase", "KVFakeService", "KVRESP", "KVRedisCommands", "KVRedisFormat",
                "KVRequests", "KVService", "KVTelemetry", "KVTestSupport", "Logging", "NIOCore", "NIOEmbedded",
                "NIOPosix", "KVFakeStream",
            ]
        ),
        Module("KVRaftTests", .test, ["KVBase", "KVRaft", "KVTestSupport"]),
        Module(
            "KVRedisCommandsTests",
            .test,
            [
                "KVBase", "KVFakeService", "KVRedisCommands", "KVRequests", "KVScript", "KVService", "KVTelemetry",
                "Logging", "NIOCore", "NIOEmbedded",
            ]
        ),
        Module("KVRedisFormatTests", .test, ["KVBase", "KVRedisFormat", "KVRequests", "KVTestSupport"]),
        Module(
            "KVReplicationTests",
            .test,
            [
                "KVBase", "KVEnvironment", "KVLog", "KVRaft", "KVReplication", "KVRequests", "KVShard", "KVSimulation",
                "KVStorage", "KVTestSupport", "KVTransport",
            ]
        ),
        Module("KVRequestsTests", .test, ["KVBase", "KVRequests"]),
        Module("KVScriptTests", .test, ["KVScript"]),
        Module("KVSetupTests", .test, ["KVBase", "KVConfiguration", "KVEnvironment", "KVSetup", "KVSimulation"]),
        Module("KVServiceTests", .test, ["KVAdminModel", "KVBase", "KVFakeService", "KVRequests", "KVService"]),
        Module(
            "KVShardTests",
            .test,
            [
                "KVBase", "KVCollections", "KVEnvironment", "KVEtcd", "KVRequests", "KVShard", "KVSimulation",
                "KVStorage",
                "KVTestSupport",
            ]
        ),
        Module(
            "KVStandaloneTests",
            .test,
            [
                "KVBase", "KVEnvironment", "KVLog", "KVPosix", "KVSimulation", "KVStandalone", "KVStorage",
                "KVTabletHarness",
            ]
        ),
        Module(
            "KVStorageTests",
            .test,
            [
                "KVBase", "KVEnvironment", "KVLog", "KVPosix", "KVSimulation", "KVStandalone", "KVStorage",
                "KVTabletHarness", "KVTestSupport",
            ]
        ),
        Module(
            "KVSocketsTests",
            .test,
            ["KVListening", "KVSockets", "KVTLS", "KVTestSupport", "Logging", "NIOCore", "NIOPosix", "NIOSSL"]
        ),
        Module(
            "KVTLSTests",
            .test,
            [
                "KVFakeStream", "KVSockets", "KVTLS", "KVTestSupport", "KVTrust", "Logging", "NIOCore", "NIOEmbedded",
                "NIOPosix", "NIOSSL",
            ]
        ),
        Module("KVTelemetryTests", .test, ["KVBase", "KVTelemetry", "KVTestSupport", "Logging"]),
        Module("KVTextTests", .test, ["KVText"]),
        Module("LayeringTests", .test, ["KVTestSupport"]),
        Module(
            "ReferenceTests",
            .test,
            [
                "KVConfiguration", "KVRedisCommands", "KVTelemetry", "KVTestSupport", "kvbench", "kvctl",
                "ArgumentParser",
            ]
        )
    ),
    folder(
        "Tests/Simulation",
        // A disk, a network and a clock that fail on purpose.
        Module("KVSimulation", .library, ["KVEnvironment"]),
        Module(
            "KVClusterSimulation",
            .library,
            [
                "KVAdminModel", "KVArchive", "KVBackup", "KVBase", "KVCollections", "KVController", "KVEnvironment",
                "KVEtcd", "KVEtcdSnapshot",
                "KVFakeObjectStore", "KVFakeService", "KVLinearizability", "KVNode", "KVNodeCore", "KVObjectStore",
                "KVOperations", "KVRESP", "KVRaft",
                "KVRedisCommands", "KVReplication", "KVRequests", "KVRouting", "KVService", "KVShard", "KVSimulation",
                "KVSockets", "KVStorage", "KVTelemetry", "KVTransport", "Logging", "NIOCore",
            ]
        ),
        Module(
            "SimulationTests",
            .test,
            [
                "KVAdminModel", "KVArchive", "KVBackup", "KVBase", "KVClusterSimulation", "KVController",
                "KVEnvironment", "KVEtcd", "KVFakeObjectStore", "KVInspection", "KVNode", "KVNodeCore", "KVObjectStore",
                "KVOperations", "KVRaft", "KVReplication", "KVRequests", "KVRestore", "KVRouting", "KVService",
                "KVShard", "KVSimulation", "KVStorage", "KVTestSupport", "KVTransport", "Logging",
            ]
        ),
        Module("kvsim", .executable, ["KVBase", "KVClusterSimulation", "KVNode", "KVRaft", "ArgumentParser"])
    ),
    folder(
        "Tests/EndToEnd",
        Module("CrashTests", .test, ["KVTestSupport"]),
        // Clients of real processes that record their history.
        Module("KVHistoryClient", .library, ["KVLinearizability"]),
        Module(
            "EndToEndTests",
            .test,
            [
                "KVBase", "KVClient", "KVHistoryClient", "KVLinearizability", "KVPeer", "KVRequests", "KVTestSupport",
                "NIOCore",
            ]
        ),
        Module("kvchaos", .executable, ["KVHistoryClient", "KVLinearizability", "ArgumentParser"]),
        // Writes to a real tablet until it is killed, and prints what was acknowledged.
        Module("kvcrash", .executable, ["KVBase", "KVEnvironment", "KVPosix", "KVStandalone", "KVStorage"])
    ),
    folder(
        "Tests/Fuzz",
        // Every parser as a function of one input.
        Module(
            "KVFuzzing",
            .library,
            [
                "KVAccess", "KVAdminHTTP", "KVAdminModel", "KVArchive", "KVBase", "KVCollections", "KVConfiguration",
                "KVController", "KVEnvironment", "KVEtcd", "KVEtcdServer", "KVEtcdSnapshot", "KVFakeService",
                "KVFakeStream", "KVHTTP", "KVJSON", "KVLog", "KVNodeCore", "KVObjectStore", "KVOperations", "KVPeer",
                "KVPlacement", "KVRESP", "KVRESPReader", "KVRaft", "KVRedisCommands", "KVRedisFormat", "KVReplication",
                "KVRequests", "KVRouting", "KVScript", "KVService", "KVSetup", "KVShard", "KVSimulation",
                "KVStandalone", "KVStorage", "KVTelemetry", "KVTransport", "Logging", "NIOCore", "NIOEmbedded",
            ]
        ),
        Module("FuzzTests", .test, ["KVFuzzing", "KVTestSupport"])
    ),
    // The examples are packages of their own. They are also targets here, so that tests can run them.
    folder(
        "Examples",
        Module("kvwatchexamples", .executable, ["KVClient"], in: "Watch/Sources/watch"),
        Module("kvquickstart", .executable, ["KVClient"], in: "Quickstart/Sources/quickstart")
    ),
]

let modules = Array(tree.joined())

/// Targets that exist only if a script asks for them.
let extras: [Module] = [
    Module("Programs", .library, programs, in: "scripts/lib/Programs"),
    Module("CMutexEvents", .c, in: "Tests/Sanitize/CMutexEvents"),
    Module("CFuzzer", .c, in: "Tests/Fuzz/CFuzzer"),
    Module("kvfuzz", .executable, ["CFuzzer", "KVFuzzing"], in: "Tests/Fuzz/kvfuzz"),
]

// MARK: Choosing the modules

/// Whether another package depends on this one by a URL.
///
/// That package gets only the client library, and no unsafe flags, which SwiftPM refuses in a dependency. SwiftPM first reads the
/// manifest from the repository, where the folder is `/`, and then from a checkout. scripts/check-package tests both.
let isDependency: Bool = {
    let folder = URL(fileURLWithPath: Context.packageDirectory)
    if folder.path == "/" { return !FileManager.default.fileExists(atPath: "/Package.swift") }
    let checkouts = folder.deletingLastPathComponent()
    return checkouts.lastPathComponent == "checkouts"
        && FileManager.default.fileExists(atPath: checkouts.deletingLastPathComponent().path + "/repositories")
}()

let roots: [String] =
    if isDependency {
        ["KVClient"]
    } else if fuzzes {
        ["kvfuzz"]
    } else if let targets = names(in: "KV_TARGETS") {
        targets
    } else if let tests = Context.environment["KV_TESTS"] {
        modules.filter { $0.kind != .test || $0.name == tests }.map(\.name)
    } else {
        modules.map(\.name)
    }

/// The roots and everything that they import, directly or not.
let needed: Set<String> = {
    var (found, open): (Set<String>, [String]) = ([], roots + (programs.isEmpty ? [] : ["Programs"]))
    while let name = open.popLast() {
        if found.insert(name).inserted { open += (modules + extras).first { $0.name == name }?.imports ?? [] }
    }
    return found
}()

// MARK: Compiler settings

/// These modules are on no hot path, so they are optimized for size.
let small: Set<String> = ["kvctl", "KVArchive", "KVBackup", "KVObjectStore", "KVRestore", "KVSetup"]

/// Other modules may inline and specialize all code of these modules.
///
/// Other modes leave out most `package` declarations. The libraries cannot use this mode: the compiler fails on their
/// hidden C modules.
///
/// An importer optimizes every function that it can reach again, even if it inlines none of them. Mark the entry point
/// of a large body of code with `@export(interface)`, which hides that body from importers. Never mark generic code,
/// such as a method of a generic type: importers could no longer specialize it.
let inlined: Set<String> = [
    "KVBase", "KVStorage", "KVRaft", "KVRequests", "KVService", "KVCollections", "KVShard", "KVTransport",
    "KVTelemetry", "KVJSON", "KVNodeCore",
]

/// Tests compute with these modules for minutes, so debug builds optimize them too, and keep their assertions.
let computing = inlined.union([
    "KVEnvironment", "KVLog", "KVController", "KVReplication", "KVNode", "KVPlacement", "KVScript", "KVStandalone",
    "KVSimulation", "KVLinearizability", "KVClusterSimulation", "KVEtcd", "KVRedisFormat", "KVRouting",
    "KVOperations", "KVEtcdSnapshot",
])

func swiftSettings(of module: Module) -> [SwiftSetting] {
    var settings: [SwiftSetting] = [
        .enableUpcomingFeature("ExistentialAny"), .enableUpcomingFeature("InternalImportsByDefault"),
    ]
    if isDependency { return settings }
    // Users build the release with the newest libraries, where a new deprecation must not stop them.
    settings.insert(.treatAllWarnings(as: .error, .when(configuration: .debug)), at: 0)
    // scripts/lib/swift-build gives the reason.
    settings.append(.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)))
    if fuzzes { settings.append(.unsafeFlags(["-sanitize=fuzzer,address"])) }
    let inlining = inlined.contains(module.name) ? ["-enable-cmo-everything"] : []
    let releaseInlining = inlining.isEmpty ? ["-cross-module-optimization"] : inlining
    settings.append(.unsafeFlags(releaseInlining, .when(configuration: .release)))
    // CI packages the debug build. With the same inlining, it meets the same duplicate symbols as `make dist`.
    if computing.contains(module.name), Context.environment["KV_UNOPTIMIZED"] == nil {
        settings.append(.unsafeFlags(["-O", "-assert-config", "Debug"] + inlining, .when(configuration: .debug)))
    }
    if module.kind == .test, let path = Context.environment["KV_INDEX_STORE"] {
        settings.append(.unsafeFlags(["-index-store-path", path, "-index-ignore-system-modules"]))
    }
    if small.contains(module.name) { settings.append(.unsafeFlags(["-Osize"], .when(configuration: .release))) }
    return settings
}

/// Several inlined modules export the same specializations of the standard library, and any copy will do.
let linkerSettings: [LinkerSetting] = [.unsafeFlags(["-Xlinker", "--allow-multiple-definition"])]

// MARK: The package

/// The files that C modules include with `#embed`, which SwiftPM must not treat as sources.
let embedded = ["CConsole": ["Page"], "COpenAPI": ["openapi.json"]]

let targets: [Target] = (modules + extras).filter { needed.contains($0.name) }.map { module in
    let (name, path, settings) = (module.name, module.folder, swiftSettings(of: module))
    let imports: [Target.Dependency] = module.imports.map { name in
        libraries.first { $0.products.contains(name) }.map { .product(name: name, package: $0.name) }
            ?? .target(name: name)
    }
    return switch module.kind {
    case .system(let pkgConfig, let apt):
        .systemLibrary(name: name, path: path, pkgConfig: pkgConfig, providers: [.apt([apt])])
    case .c:
        // The sandbox of scripts parses untrusted input, so the fuzzer must see its branches.
        .target(
            name: name,
            dependencies: imports,
            path: path,
            exclude: embedded[name] ?? [],
            cSettings: fuzzes && name == "CLua" ? [.unsafeFlags(["-fsanitize=fuzzer-no-link"])] : nil
        )
    case .library: .target(name: name, dependencies: imports, path: path, swiftSettings: settings)
    case .executable:
        .executableTarget(
            name: name,
            dependencies: imports,
            path: path,
            swiftSettings: settings,
            linkerSettings: linkerSettings
        )
    case .test:
        .testTarget(
            name: name,
            dependencies: imports,
            path: path,
            swiftSettings: settings,
            linkerSettings: linkerSettings
        )
    }
}

let package = Package(
    name: "kv",
    // Executable targets become products automatically.
    products: needed.contains("KVClient") ? [.library(name: "KVClient", targets: ["KVClient"])] : [],
    dependencies: libraries.filter { !needed.isDisjoint(with: $0.products) }.map {
        // Any release may change the headers that CTLS includes. Users of KVClient do not build that module.
        $0.name == "swift-nio-ssl" && !isDependency ? $0.pinned : $0.dependency
    },
    targets: targets,
    swiftLanguageModes: [.v6]
)
