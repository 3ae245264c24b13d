#!/usr/bin/env python3
"""Points the server `master` of each HAProxy backend at the elected master of the broker name that it is named after."""

import argparse
import functools
import http.client
import json
import logging
import os
import socket
import time
from urllib.parse import urlsplit

INTERVAL_S = 0.1
TIMEOUT_S = 1.0
# With these problems, the controller's master may be outdated.
UNTRUSTED = ("restored", "unknown-history")

log = logging.getLogger(__name__)


@functools.lru_cache(maxsize=1000)
def warn_once(text: str, _minute: int) -> None:
    log.warning("%s", text)


def warn(text: str) -> None:
    warn_once(text, int(time.monotonic() // 60))


def node(url: str) -> http.client.HTTPConnection:
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise argparse.ArgumentTypeError(f"{url} is not a URL; write it like http://a.example:10076")
    kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
    return kind(parts.hostname, parts.port, timeout=TIMEOUT_S)


def elected(nodes: list[http.client.HTTPConnection]) -> dict[str, str]:
    """Asks the first node, and moves it to the end if it fails. Only a node with a majority answers, so no answer is stale."""
    first = nodes[0]
    try:
        first.request("GET", "/api/v1/controller")
        response = first.getresponse()
        if response.status != 200:
            raise ValueError(f"status {response.status}")
        return {
            group["broker"]: group["masterAddress"]
            for group in json.load(response)["groups"]
            if group["masterAddress"] and (group["problem"] or {}).get("code") not in UNTRUSTED
        }
    except (OSError, ValueError, KeyError, http.client.HTTPException) as error:
        warn(f"{first.host}:{first.port} does not name the masters, so they stay: {error}")
        first.close()
        nodes.append(nodes.pop(0))
        return {}


@functools.lru_cache(maxsize=10000)
def resolve(address: str, _period: int) -> tuple[str, str]:
    """Returns an IP address and a port, so no text of a broker reaches HAProxy's command line."""
    host, _, port = address.rpartition(":")
    found = socket.getaddrinfo(host.strip("[]"), int(port), type=socket.SOCK_STREAM)
    ip, number = min(found)[4][:2]
    return str(ip), str(number)


class Balancer:
    def __init__(self, socket_path: str, state_path: str) -> None:
        self.socket_path = socket_path
        self.state_path = state_path
        self.is_saved = False

    def ask(self, *commands: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(TIMEOUT_S)
            connection.connect(self.socket_path)
            connection.sendall(f"{'; '.join(commands)}\n".encode())
            with connection.makefile() as reply:
                return reply.read()

    def follow(self, masters: dict[str, str]) -> None:
        """Compares with HAProxy's own state each time, since it may have restarted."""
        state = self.ask("show servers state")
        if not state.startswith("1\n#") or not state.endswith("\n\n"):
            raise OSError(f"unexpected reply {state[:80]!r}")
        _, (_, *columns), *rows = (line.split() for line in state.strip().splitlines())
        servers = [dict(zip(columns, row)) for row in rows]
        moved = [self.move(server, masters) for server in servers if server["srv_name"] == "master"]
        if any(moved):
            self.is_saved = False
        elif not self.is_saved:
            self.save(state)

    def move(self, server: dict[str, str], masters: dict[str, str]) -> bool:
        name = server["be_name"]
        if name not in masters:
            warn(f"no master of {name} is known; see `raft-namesrv controller status`")
            return False
        try:
            ip, port = resolve(masters[name], int(time.monotonic() // 5))
        except (OSError, ValueError, OverflowError) as error:
            warn(f"cannot resolve {masters[name]!r}, the master of {name}: {error}")
            return False
        if (server["srv_addr"], server["srv_port"], server["srv_admin_state"]) == (ip, port, "0"):
            return False
        # The old connections end before the first new one begins.
        reply = self.ask(
            f"set server {name}/master state maint",
            f"shutdown sessions server {name}/master",
            f"set server {name}/master addr {ip} port {port}",
            f"set server {name}/master state ready",
        )
        log.info("%s: %s", name, " ".join(reply.split()))
        return True

    def save(self, state: str) -> None:
        with open(f"{self.state_path}.new", "w") as file:
            file.write(state)
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, self.state_path)
        self.is_saved = True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="+", type=node, metavar="URL", help="the HTTP port of each node")
    parser.add_argument("--socket", default="/run/haproxy/admin.sock", help="HAProxy's stats socket [%(default)s]")
    parser.add_argument("--state", default="/var/lib/haproxy/masters", help="its server-state-file [%(default)s]")
    args = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    balancer = Balancer(args.socket, args.state)
    masters: dict[str, str] = {}
    while True:
        masters.update(elected(args.nodes))
        try:
            balancer.follow(masters)
        except OSError as error:
            warn(f"cannot update HAProxy or its state file: {error}; check --socket and --state")
        time.sleep(INTERVAL_S)


if __name__ == "__main__":
    main()
