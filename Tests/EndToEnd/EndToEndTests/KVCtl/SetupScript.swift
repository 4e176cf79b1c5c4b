/// The cases of `what kvctl prints` for `kvctl init` and the commands that use its folder.
///
/// They create a context, so they come last.
enum SetupScript {
    static let commands: [(String, String)] = [
        "init --name shop --zones a,b --alias lb.example.net kv1.example.net 10.0.0.2 fd00::3 --dir FOLDER/shop",
        "init kv1.example.net,kv2.example.net --dir FOLDER/other",
        "init --name local 127.0.0.1:6401 127.0.0.1:6402 127.0.0.1:6403 --dir FOLDER/local",
        "host add kv4.example.net,zone=c --dir FOLDER/shop", "host remove 10.0.0.2 --dir FOLDER/shop",
        "host install FOLDER/shop --root FOLDER", "host install FOLDER/shop/kv1.example.net --root FOLDER",
        "certificates renew 1 --add-alias 10.0.0.1 --dir FOLDER/shop -o json", "certificates list --dir FOLDER/shop",
        "certificates rotate-ca issue --dir FOLDER/shop", "certificates rotate-ca trust --dir FOLDER/shop",
        "certificates status", "host add kv5.example.net,zone=west kv6.example.net,zone=west --dir FOLDER/shop",
        "host reset 1 3 --dir FOLDER/shop", "host join 9 --dir FOLDER/shop",
    ].map { ($0, "") }

    /// Masks the expiry dates in a command's output, if it is one of these commands.
    static func masked(_ text: String, of command: String) -> String {
        guard commands.contains(where: { $0.0 == command }) else { return text }
        return text.replacing(#/\d{4}-\d\d-\d\d(T[\d:]+Z)?/#, with: "YYYY-MM-DD")
    }
}
