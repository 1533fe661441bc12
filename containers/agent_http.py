"""HTTP requests for the image's health checks, with TLS if the agent's configuration enables it.

The checks run every few seconds, so this avoids slow imports such as `http.client`.
"""

import os
import socket
import sys

CONFIG_DIRECTORY = "/etc/swimnomad"
PRINT_CERTIFICATE_PATHS = f"""
from swimnomad.nomad.config.load import read_files

settings = read_files(["{CONFIG_DIRECTORY}"]).settings
if settings.get("tls.http"):
    print(settings["tls.cert_file"])
    print(settings["tls.key_file"])
"""


def get(path: str, host: str = "127.0.0.1") -> tuple[int, str]:
    """Return the status and the body of an agent's response."""
    with _connect(host) as agent, agent.makefile("rb") as response:
        # With this header, the faults that a test injects into the API do not apply.
        agent.sendall(f"GET {path} HTTP/1.0\r\nSwimnomad-Observer: 1\r\n\r\n".encode())
        status, length = int(response.readline().split()[1]), -1
        # With TLS, the agent would close the connection only after a second.
        while header := response.readline().strip().lower():
            if header.startswith(b"content-length:"):
                length = int(header.partition(b":")[2])
        return status, response.read(length).decode()


def _connect(host: str) -> socket.socket:
    paths = _certificate_paths()
    connection = socket.create_connection((host, 4646), timeout=30)
    if not paths:
        return connection
    import ssl

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # No secret is sent.
    context.load_cert_chain(*paths)  # for `verify_https_client`
    return context.wrap_socket(connection)


def _certificate_paths() -> list[str]:
    """Return the paths of the agent's certificate and key, or none if it serves plain HTTP.

    The agent's parser is slow to import, so its result is cached until the configuration changes.
    """
    content = _configuration_bytes()
    if b"tls" not in content.replace(b"\0", b"").lower():  # UTF-16 pads ASCII with null bytes.
        return []
    import zlib

    cache_path = f"/dev/shm/tls-paths-{zlib.crc32(content)}"
    if not os.path.exists(cache_path):
        import subprocess

        output = subprocess.check_output([sys.executable, "-Ic", PRINT_CERTIFICATE_PATHS])
        with open(cache_path, "wb") as new_cache:
            new_cache.write(output)
    with open(cache_path) as cache:
        return cache.read().splitlines()


def _configuration_bytes() -> bytes:
    """Return the concatenated configuration files, except for unreadable ones."""
    content = b""
    for name in sorted(os.listdir(CONFIG_DIRECTORY)):
        path = f"{CONFIG_DIRECTORY}/{name}"
        if name.endswith((".hcl", ".json")) and os.path.isfile(path) and os.access(path, os.R_OK):
            with open(path, "rb") as file:
                content += file.read()
    return content
