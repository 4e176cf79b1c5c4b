// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "watch",
    dependencies: [.package(name: "kv", path: "../..")],
    targets: [.executableTarget(name: "watch", dependencies: [.product(name: "KVClient", package: "kv")])],
    swiftLanguageModes: [.v6]
)
