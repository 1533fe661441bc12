"""HTTP APIs on loopback addresses that share one port, with replies in Consul's format."""

import json
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SERVERS = {"n1": "127.63.0.1", "n2": "127.63.0.2", "n3": "127.63.0.3"}


class FakeApis:
    """`replies[host][path]` is a JSON value, or a function that answers through the handler."""

    def __init__(self, replies):
        self.replies, self.requests, self.port = replies, [], 0

    def url(self, host):
        return f"http://{SERVERS.get(host, host)}:{self.port}"

    def hosts_that_got(self, header):
        return {host for host, _, _, headers in self.requests if header in headers}


def send(handler, status, body=b"", **headers):
    handler.send_response(status)
    for name, value in {"Content-Length": len(body), **headers}.items():
        handler.send_header(name, str(value))
    handler.end_headers()
    handler.wfile.write(body)


@contextmanager
def serving(replies):
    apis = FakeApis(replies)

    class Handler(BaseHTTPRequestHandler):
        def answer(self):
            host = self.server.server_address[0]
            apis.requests.append((host, self.command, self.path, self.headers))
            reply = replies[host].get(self.path)
            if callable(reply):
                reply(self)
            elif reply is None:
                send(self, 404)
            else:
                send(self, 200, json.dumps(reply).encode())

        do_GET = do_POST = do_PUT = do_DELETE = answer

        def log_message(self, *_):
            pass

    with ExitStack() as stack:
        for host in replies:
            server = stack.enter_context(ThreadingHTTPServer((host, apis.port), Handler))
            server.handle_error = lambda *_: None  # A client may hang up on a reply.
            apis.port = server.server_address[1]
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            stack.callback(server.shutdown)
        yield apis


def member(name, host, *, is_server=False, status=1):
    tags = {"dc": "dc1", "id": f"id-{name}", "role": "consul" if is_server else "node"}
    return {
        "Name": name,
        "Addr": host,
        "Port": 8301,
        "Status": status,
        "Tags": tags | {"port": "8300"},
    }


def metrics(*, sent, received, probes, acks, **labels):
    """Return one interval of go-metrics, which omits a metric that was not recorded."""
    counters = {"memberlist.udp.sent": sent, "memberlist.udp.received": received}
    samples = {"memberlist.probeNode": probes, "serf.coordinate.adjustment-ms": acks}
    return {
        kind: [
            {"Name": f"consul.{name}", "Count": count, "Labels": labels}
            for name, count in counts.items()
            if count
        ]
        for kind, counts in (("Counters", counters), ("Samples", samples))
    }


def page(text, status=200):
    """Return a reply that is not JSON."""
    return lambda handler: send(handler, status, text.encode())


def consul_cluster(*others):
    """Return the replies of three healthy servers, which also list other members."""
    servers = {name: member(name, host, is_server=True) for name, host in SERVERS.items()}
    peers = [f"{{Suffrage:Voter ID:id-{name} Address:{ip}:8300}}" for name, ip in SERVERS.items()]
    catalog = [{"ID": f"id-{name}", "Node": name, "Address": ip} for name, ip in SERVERS.items()]
    replies = {}
    for name, host in SERVERS.items():
        raft = {"state": "Leader" if name == "n1" else "Follower", "term": "2"}
        raft |= {"last_log_term": "2", "last_log_index": "10", "last_contact": "20ms"}
        raft |= {"protocol_version": "3", "latest_configuration": f"[{' '.join(peers)}]"}
        replies[host] = {
            "/v1/agent/self": {
                "Config": {"Version": "1.7.3"},
                "DebugConfig": {"DataDir": "/opt/consul", "BootstrapExpect": 3},
                "Member": servers[name],
                "Stats": {"raft": raft, "consul": {"leader_addr": f"{SERVERS['n1']}:8300"}},
            },
            "/v1/agent/members": [*servers.values(), *others],
            "/v1/catalog/datacenters": ["dc1"],
            "/v1/status/leader?stale": f"{SERVERS['n1']}:8300",
            "/v1/status/peers?stale": [f"{ip}:8300" for ip in SERVERS.values()],
            "/v1/operator/autopilot/health": {"FailureTolerance": 1, "Servers": []},
            "/v1/catalog/nodes?stale": catalog,
            "/v1/catalog/node/-?leader": {},
            "/v1/agent/metrics": metrics(sent=24, received=24, probes=12, acks=12),
            "/v1/agent/members?wan=1": [
                {**server, "Name": f"{name}.dc1", "Port": 8302} for name, server in servers.items()
            ],
        }
    return replies
