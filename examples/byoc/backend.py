"""A vendor's backend: signs up customers, calls their services, and offboards them.

docs/guides/customer-networks.md shows how to run it. It keeps its customers in a file, where a real
backend would use its database, so run one command at a time.
"""

import argparse
import json
import os
import re
import sys
import time
from functools import cache
from pathlib import Path
from typing import Any, Optional
from urllib.request import HTTPCookieProcessor, HTTPHandler, HTTPSHandler, OpenerDirector, Request

import jwt
import psycopg

ADMIN_URL = os.environ.get("PIKO_ADMIN_URL", "http://localhost:8002").rstrip("/")
PROXY_URL = os.environ.get("PIKO_URL", "http://localhost:8000").rstrip("/")
SOCKS_PORT = os.environ.get("SOCKS_PORT", "1080")
SIGNING_KEY = Path(os.environ.get("SIGNING_KEY_FILE", "piko/signing.pem"))
ADMIN_TOKEN = Path("backend.token")
CUSTOMERS = Path("customers.json")
FORWARD_CONFIG = Path("forward.json")
TOKEN_DIR = Path("tokens")

FIRST_DB_PORT = 16000
TOKEN_LIFETIME_S = 24 * 3600


class BackendError(Exception):
    pass


def sign_up(customer: str, http: str, db: str, db_port: Optional[int]) -> str:
    """Creates the customer's tenant and services, and returns a join key for their agents."""
    if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", customer):
        raise BackendError("a customer ID has lowercase letters, digits and single hyphens")
    customers = load_customers()
    # Never reuse an ID or a port: old tokens or connection pools would reach the new customer.
    used_ports = [entry["db_port"] for entry in customers.values()]
    if customer in customers or db_port in used_ports:
        raise BackendError("this ID or port belongs to a current or former customer")

    call_admin("POST", "/tenants", {"id": customer})
    try:
        key = {"tenant": customer, "names": f"{customer}-*", "uses": 2, "shared": ["site"]}
        join_key: str = call_admin("POST", "/join-keys", key)["key"]
        for name, target, protocol in [("orders", http, "http"), ("db", db, "tcp")]:
            service = {"id": name, "via": "site", "target": target, "protocol": protocol}
            call_admin("POST", f"/services?tenant={customer}", service)
    except (BackendError, OSError):
        call_admin("DELETE", f"/tenants/{customer}")
        raise
    db_port = db_port or max(used_ports, default=FIRST_DB_PORT - 1) + 1
    save_customers({**customers, customer: {"db_port": db_port, "active": True}})
    return join_key


def offboard(customer: str) -> str:
    """Deletes the tenant with its agents, join keys and services, which closes its connections."""
    entry = find_customer(customer)
    call_admin("DELETE", f"/tenants/{customer}", ignored_status=404)
    save_customers({**load_customers(), customer: {**entry, "active": False}})
    (TOKEN_DIR / f"{customer}.token").unlink(missing_ok=True)
    return f"{customer} offboarded"


def get(customer: str, path: str) -> str:
    """Calls the customer's HTTP service. The token selects the tenant."""
    find_customer(customer)
    headers = {
        "x-piko-endpoint": "orders",
        "x-piko-authorization": f"Bearer {sign_token(customer)}",
    }
    # Without the slash, a path could change the host, and take the token there.
    url = f"{PROXY_URL}/{path.removeprefix('/')}"
    status, body = send(get_client(customer), Request(url, headers=headers))
    if status != 200:
        raise BackendError(f"HTTP {status}: {body}")
    return body.rstrip("\n")


def connect(customer: str) -> "psycopg.Connection[Any]":
    """Connects to the customer's database, with PGUSER, PGPASSWORD and PGDATABASE."""
    return psycopg.connect(host="127.0.0.1", port=find_customer(customer)["db_port"])


def query(customer: str, sql: str) -> str:
    with connect(customer) as connection:
        cursor = connection.execute(sql.encode())
        rows = cursor.fetchall() if cursor.description else []
    return "\n".join("\t".join(map(str, row)) for row in rows)


def sync() -> str:
    """Writes fresh tokens and the list of ports, which `piko forward` reloads. Run it hourly."""
    TOKEN_DIR.mkdir(mode=0o700, exist_ok=True)
    ports = [{"addr": SOCKS_PORT, "protocol": "socks", "all_endpoints": True}]
    for customer, entry in load_customers().items():
        if entry["active"]:
            write_atomically(TOKEN_DIR / f"{customer}.token", sign_token(customer))
            ports.append({"addr": entry["db_port"], "tenant_id": customer, "endpoint_id": "db"})
    config = {"connect": {"url": PROXY_URL}, "token_dir": str(TOKEN_DIR.resolve()), "ports": ports}
    write_atomically(FORWARD_CONFIG, json.dumps(config, indent=2))
    return f"wrote {FORWARD_CONFIG}"


def sign_token(customer: str) -> str:
    """Signs a client token for one customer. The subject appears in the customer's log."""
    now = int(time.time())
    piko = {"tenant_id": customer, "connect": ["orders", "db"]}
    claims = {"sub": "backend", "iat": now, "exp": now + TOKEN_LIFETIME_S, "piko": piko}
    return jwt.encode(claims, SIGNING_KEY.read_text(), algorithm="ES256")


def call_admin(method: str, path: str, body: Any = None, ignored_status: int = 0) -> Any:
    headers = {
        "authorization": f"Bearer {ADMIN_TOKEN.read_text().strip()}",
        "content-type": "application/json",
    }
    data = json.dumps(body or {}).encode()
    request = Request(f"{ADMIN_URL}/api/v1{path}", data, headers, method=method)
    status, text = send(create_client(), request)
    if status not in (200, ignored_status):
        raise BackendError(f"{method} {path}: HTTP {status}: {text}")
    return json.loads(text)


@cache
def get_client(customer: str) -> OpenerDirector:
    """Returns the customer's own HTTP client.

    All customers' services have the same URL, so a shared client would send one customer's cookies
    to another.
    """
    return create_client()


def create_client() -> OpenerDirector:
    """The client follows no redirect, which could take a token to another host."""
    client = OpenerDirector()
    for handler in [HTTPHandler(), HTTPSHandler(), HTTPCookieProcessor()]:
        client.add_handler(handler)
    return client


def send(client: OpenerDirector, request: Request) -> tuple[int, str]:
    with client.open(request, timeout=30) as response:
        return response.status, response.read().decode(errors="replace")


def find_customer(customer: str) -> dict[str, Any]:
    entry = load_customers().get(customer)
    if entry is None or not entry["active"]:
        raise BackendError(f"{customer} is not a customer")
    return entry


def load_customers() -> dict[str, dict[str, Any]]:
    return json.loads(CUSTOMERS.read_text()) if CUSTOMERS.exists() else {}


def save_customers(customers: dict[str, dict[str, Any]]) -> None:
    write_atomically(CUSTOMERS, json.dumps(customers, indent=2))
    sync()


def write_atomically(path: Path, text: str) -> None:
    partial = path.with_name(f".{path.name}.partial")
    partial.touch(mode=0o600)
    partial.write_text(text)
    partial.replace(path)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)

    def add_command(function: Any, *arguments: str) -> argparse.ArgumentParser:
        command = commands.add_parser(function.__name__.replace("_", "-"))
        command.set_defaults(run=function)
        for argument in arguments:
            command.add_argument(argument)
        return command

    signup = add_command(sign_up, "customer")
    signup.add_argument("--http", required=True, help="host:port in the customer's network")
    signup.add_argument("--db", required=True, help="host:port in the customer's network")
    signup.add_argument("--db-port", type=int, help="local port (default: the next unused one)")
    add_command(get, "customer", "path")
    add_command(query, "customer", "sql")
    add_command(offboard, "customer")
    add_command(sync)
    arguments = vars(parser.parse_args())
    try:
        print(arguments.pop("run")(**arguments))
    except (BackendError, OSError, psycopg.Error) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
