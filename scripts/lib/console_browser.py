"""Drive Chromium for scripts/check-console, and watch every page of the console for errors and foreign requests."""

import base64
import contextlib
import http.client
import http.server
import json
import tempfile
import threading
import time
import urllib.error
import urllib.request

from playwright.sync_api import expect

from local_cluster import LocalCluster

PATIENCE_SECONDS = 30
# Under a name, a browser treats plain HTTP as insecure and sends no Sec-Fetch-Site. Both cases need a test.
SETTINGS = {"http.host_names": "kv.test", "http.query_routes": "true", "alarms.disk_free": "0B"}
FLAGS = ["--disable-background-networking", "--disable-component-update", "--no-proxy-server",
         "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Console:
    def __init__(self, driver, chromium, cluster, options):
        self.browser = driver.chromium.launch(executable_path=chromium, args=FLAGS)
        self.cluster = cluster
        self.is_timed, self.is_thorough, self.older = options.timed, options.thorough, options.older
        self.contexts = []
        self.faults = []
        expect.set_options(timeout=PATIENCE_SECONDS * 1000)

    def run(self, check):
        """Runs a check, which also fails if a console's page had an error, broke its policy or called another origin."""
        # Not in a `finally`: after a stop signal, Playwright's calls never return.
        while self.contexts:
            self.contexts.pop().close()
        self.faults.clear()
        check(self)
        assert not self.faults, self.faults

    def blank_page(self, **options):
        context = self.browser.new_context(**options)
        context.set_default_timeout(PATIENCE_SECONDS * 1000)
        self.contexts.append(context)
        return context.new_page()

    def open(self, address="", node=None, host="127.0.0.1", prepare=None, scheme="http", **options):
        """A new page with a node's console; `prepare` gets the page before it loads."""
        origin = f"{scheme}://{host}:{(node or self.cluster.nodes[0]).http}"
        page = self.blank_page(**options)
        page.on("request", lambda request: request.url.removeprefix("blob:").startswith(origin + "/") or self.faults.append(request.url))
        page.on("pageerror", lambda error: self.faults.append(str(error)))
        page.on("dialog", lambda dialog: (self.faults.append(f"a script opened a dialog: {dialog.message}"), dialog.dismiss()))
        page.on("console", lambda message: "Content Security Policy" in message.text and self.faults.append(message.text))
        if prepare:
            prepare(page)
        page.goto(f"{origin}/{address}")
        return page

    def call(self, method, path, body=None):
        """The body of an answer of the second node, which must be a success."""
        request = urllib.request.Request(f"http://127.0.0.1:{self.cluster.nodes[1].http}{path}", body, method=method)
        try:
            with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as answer:
                return answer.read()
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{method} {path}: {error.read().decode()}") from error

    def command(self, *words, database=0):
        """The reply to a Redis command, whose words are text, numbers or bytes."""
        encoded = [{"base64": base64.b64encode(word).decode()} if isinstance(word, bytes) else str(word) for word in words]
        body = json.dumps({"database": database, "commands": [encoded]}).encode()
        reply = json.loads(self.call("POST", "/v1/commands", body))["replies"][0]
        assert not (isinstance(reply, dict) and "error" in reply), reply
        return reply


def wait_until(page, condition):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        page.wait_for_timeout(20)


@contextlib.contextmanager
def own_cluster():
    """A further cluster, for the caller to define and start."""
    with tempfile.TemporaryDirectory(prefix="kv-console-") as folder:
        cluster = LocalCluster(folder)
        try:
            yield cluster
        finally:
            cluster.stop()


@contextlib.contextmanager
def other_site(node):
    """Serves an empty page on a free loopback port, and yields that port.

    Requests for keys go to the node with the browser's own headers, as they would after DNS rebinding."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status = 200
            if self.path.startswith("/v1/kv/"):
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http, timeout=PATIENCE_SECONDS)) as relay:
                    relay.request(self.command, self.path, headers=dict(self.headers))
                    status = relay.getresponse().status
            self.send_response(status)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(b"<!doctype html><title>another site</title><body>")

        do_DELETE = do_GET

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def large_overview(second, node_count=100, shard_count=4096, group_count=512):
    """An answer of GET /v1/overview for a large cluster, in which node 77 is down and node 5 sends a snapshot."""
    groups = [{"id": str(group), "nodes": ids, "voters": ids, "arriving": [], "leaving": []}
              for group in range(group_count + 1) for ids in [[str((3 * group + step) % node_count + 1) for step in range(3)]]]
    nodes = []
    for number in range(1, node_count + 1):
        leads = [group["id"] for group in groups if next(one for one in group["nodes"] if one != "77") == str(number)]
        node = {"id": str(number), "contact": "down" if number == 77 else "up", "zone": "abc"[number % 3],
                "http": f"kv{number}.test:8080", "change": "", "leads": leads}
        if number != 77:
            node["pulse"] = {
                "version": "1", "ready": True, "uptimeMs": 1000 * second, "processorUs": 300_000 * second, "residentBytes": 1 << 30,
                "requests": 1000 * second, "failures": 0, "latency": [0, 1000 * second, 0], "dataBytes": 40 << 30,
                "diskFreeBytes": 60 << 30, "diskSizeBytes": 100 << 30, "alarms": [], "snapshots": [], "slowRequests": []}
        nodes.append(node)
    nodes[4]["pulse"].update(
        alarms=[{"name": "disk_low", "text": "the disk is nearly full: free some space"}],
        snapshots=[{"group": "25", "node": "6", "totalBytes": 4 << 20, "arrivedBytes": 1 << 20, "bytesPerSecond": 1024, "problem": ""}],
        slowRequests=[{"finishedAtMs": 0, "operation": "put", "key": "<b>slow</b>", "user": "slow-user",
                       "totalUs": 250_000, "stage": "sync"}])
    layout = {"groups": groups, "owners": [str(shard * group_count // shard_count + 1) for shard in range(shard_count)], "moves": []}
    return {"node": "1", "clusterName": "large", "user": "default", "administrator": True, "latencyBoundsUs": [1000, 3000],
            "nodes": nodes, "layoutTag": "1", "layout": layout}


def overview_without_a_zone(repair):
    """An answer of GET /v1/overview for six nodes with two groups, whose zone b is down."""
    overview = large_overview(1, node_count=6, shard_count=16, group_count=2)
    for node in overview["nodes"]:
        node["pulse"]["alarms"] = []
        node["last"] = {"seenAtMs": 940_000, "dataBytes": 40 << 30, "certificateExpiresAtMs": 260_000_000}
        if node["zone"] == "b":
            node.update(contact="down", leads=[])
            del node["pulse"]
    overview["nodes"][1]["leads"], overview["nodes"][4]["leads"] = ["0", "2"], ["1"]
    plans = {"enabled": True, "paused": False, "holders": list("123456"), "obstacles": [], "due": [{"node": "1", "atMs": 1_540_000}]}
    return {**overview, "nowMs": 1_000_000, "repair": {**plans, **repair}}


# Tries every way for a page to use a node, and returns the ways that gave it something.
TRESPASS = """async (node) => {
  const gains = [];
  const attempt = (name, promise) => promise.then(() => gains.push(name), () => {});
  const load = (tag, attributes) => new Promise((onload, onerror) =>
    document.body.append(Object.assign(document.createElement(tag), attributes, { onload, onerror })));
  const write = JSON.stringify({ commands: [["SET", "guarded", "changed"]] });
  const post = (path, body) => fetch(node + path, { method: "POST", mode: "no-cors", body }).catch(() => {});
  await Promise.all([
    attempt("read", fetch(`${node}/v1/kv/guarded`)),
    attempt("overview", fetch(`${node}/v1/overview`)),
    attempt("put", fetch(`${node}/v1/kv/guarded`, { method: "PUT", body: "changed" })),
    attempt("script", load("script", { src: `${node}/v1/kv/script` })),
    attempt("image", load("img", { src: `${node}/v1/kv/image` })),
    post("/v1/commands", write), post("/v1/kv/guarded/increment"),
    post("/v1/batch", JSON.stringify({ operations: [{ op: "delete", keyUtf8: "guarded" }] })),
    load("img", { src: `${node}/put?key=guarded&val=changed`, referrerPolicy: "no-referrer" }).catch(() => {}),
    load("iframe", { src: `${node}/`, name: "frame" }),
  ]);
  const form = Object.assign(document.createElement("form"), { method: "post", action: `${node}/v1/kv/guarded/increment`, target: "sink" });
  await load("iframe", { name: "sink" });
  document.body.append(form);
  await new Promise((resolve) => { document.querySelector("[name=sink]").onload = resolve; form.submit(); });
  return gains;
}"""
