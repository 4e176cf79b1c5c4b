"""Watch a prefix with grpcio, and print the keys of the changes until the stream has caught up, or else the error.

Usage: grpcio_watch.py PORT PREFIX POSITION
"""

import sys

import grpc

import grpcio_stubs

kv, stubs = grpcio_stubs.load()


def main():
    port, prefix, position = sys.argv[1:]
    request = kv.WatchRequest(prefixes=[prefix.encode()], position=position)
    try:
        for response in stubs.KVStub(grpcio_stubs.connect(port)).Watch(request, timeout=60):
            for event in response.events:
                print(event.key.decode())
            if response.HasField("compacted"):
                print("compacted")
            elif not response.has_more:
                return
    except grpc.RpcError as error:
        print(error.code().name)


main()
