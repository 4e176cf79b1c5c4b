"""Send the commands in Tests/Fixtures/redis-examples.txt to a server, and print the file with that server's replies.

Usage: redis_examples.py PORT FILE

Each block starts with `## COMMAND` and runs on an empty server. Commands use shell quoting. The reply is indented below
its command: `+OK`, `:1`, `nil`, `"bytes"`, `-ERR …`, or an array in brackets.

After a line `# requires COMMAND`, the rest of the block is printed unchanged if the server lacks that command.
"""

import shlex
import socket
import sys
import time


def read(stream):
    line = stream.readline().rstrip(b"\r\n").decode()
    kind, rest = line[:1], line[1:]
    if kind in "+:-":
        return line
    count = int(rest)
    if count < 0:
        return "nil"
    if kind == "$":
        data = stream.read(count + 2)[:-2]
        text = "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in data)
        return f'"{text}"'
    if kind == "*":
        return "[" + ", ".join(read(stream) for _ in range(count)) + "]"
    raise SystemExit(f"not a RESP2 reply: {line!r}")


def connect(port):
    """A connection to a server that may be about to listen."""
    for _ in range(400):
        try:
            return socket.create_connection(("127.0.0.1", port), timeout=30)
        except ConnectionRefusedError:
            time.sleep(0.05)
    raise SystemExit(f"nothing is listening on port {port}")


def main(port, path):
    connection = connect(port)
    stream = connection.makefile("rb")

    def ask(words):
        parts = [word.encode() for word in words]
        connection.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return read(stream)

    is_skipped = False
    for line in open(path, encoding="utf-8"):
        line = line.rstrip("\n")
        if line.startswith("    ") and not is_skipped:
            continue
        print(line)
        if line.startswith("# requires "):
            is_skipped = ask(["COMMAND", "INFO", line.split()[2]]) == "[nil]"
        elif line.startswith("## "):
            is_skipped = False
            answer = ask(["FLUSHALL"])
            if answer != "+OK":
                raise SystemExit(f"FLUSHALL: {answer}")
        elif line and not line.startswith("#") and not is_skipped:
            print("    " + ask(shlex.split(line)))


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
