"""The few HTTP calls that the examples share. They use the cluster of `make run`, or the nodes in KV_HTTP_ENDPOINTS."""

import http.client
import json
import math
import os
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

NODES = os.environ.get("KV_HTTP_ENDPOINTS", "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083").split(",")
sys.stdout.reconfigure(line_buffering=True)


def call(method, path, body=None, headers=None, timeout=2, patience=math.inf, expected=(), **query):
    """Tries the nodes in turn. Returns the headers and the body, or None for an expected error status and after `patience` seconds."""
    deadline = time.monotonic() + patience
    while time.monotonic() < deadline:
        node = NODES[0]
        url = f"http://{node}{path}?{urllib.parse.urlencode(query, quote_via=urllib.parse.quote)}"
        try:
            with urllib.request.urlopen(urllib.request.Request(url, body, headers or {}, method=method), timeout=timeout) as answer:
                return answer.headers, answer.read()
        except urllib.error.HTTPError as error:
            if error.code in expected:
                return None
            if error.code < 500 and error.code != 429:
                raise RuntimeError(error.read().decode()) from None
        except (OSError, http.client.HTTPException):
            pass
        NODES.sort(key=lambda other: other == node)
        time.sleep(0.1)


def put(key, value, seconds, if_version=None):
    """Sets a key that expires, and returns its new version.

    Returns None if the key's version is not `if_version`, in which 0 stands for an absent key, or if no node answers in time.
    """
    headers = {} if if_version is None else {"If-Match": f'"{if_version}"'} if if_version else {"If-None-Match": "*"}
    answer = call("PUT", "/v1/kv/" + urllib.parse.quote(key, safe=""), value.encode(), headers,
                  patience=seconds / 2, expected=[412], ttl=f"{seconds}s")
    return answer and int(answer[0]["ETag"].strip('"'))


def listing(prefix):
    """Returns the rows with a prefix by their keys, and the position from which a watch misses no later change."""
    pages = [json.loads(call("GET", "/v1/kv", prefix=prefix)[1])]
    while pages[-1]["cursor"]:
        pages.append(json.loads(call("GET", "/v1/kv", prefix=prefix, cursor=pages[-1]["cursor"])[1]))
    # There is no position while the stream is off, and a watch then reports that.
    return {row.get("keyUtf8"): row for page in pages for row in page["items"]}, pages[0].get("position") or "oldest"


def changes(position, **selection):
    """Yields the events after a position, for a `key` or a `prefix`. It ends if the stream is compacted."""
    while answer := call("GET", "/v1/changes/page", timeout=7, expected=[410], wait="5s", **{"from": position}, **selection):
        page = json.loads(answer[1])
        yield from page["events"]
        position = page["position"]
