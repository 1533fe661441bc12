"""Role and region checks on certificate names.

A server's certificate has the name `server.<region>.nomad`, a client's `client.<region>.nomad`.
Without this check, any client certificate could be used to impersonate a server.

Source: nomad v1.0.4, nomad/server.go, validateRPCRegionPeer.
"""

from collections.abc import Iterable, Iterator, Mapping

DOMAIN = "nomad"


def role_name(role: str, region: str, domain: str = DOMAIN) -> str:
    """Return the certificate name for a role in a region, such as `server.global.nomad`."""
    return f"{role}.{region}.{domain}"


def may_call(names: Iterable[str], region: str) -> bool:
    """Return whether any of a peer's certificate names may call a server in `region`.

    Clients may call only their own region. Servers may call any region, for federation.
    """
    return any(_may_call(name, region) for name in names)


def _may_call(name: str, region: str) -> bool:
    if name == role_name("client", region):
        return True
    labels = name.split(".")
    return len(labels) >= 3 and labels[0] == "server" and labels[-1] == DOMAIN


def names_of(certificate: Mapping[str, object] | None) -> Iterator[str]:
    """Yield a certificate's DNS names, then its common names.

    Args:
        certificate: The result of `SSLSocket.getpeercert()`; may be None or empty.
    """
    if not certificate:
        return
    for kind, value in _pairs(certificate.get("subjectAltName")):
        if kind == "DNS":
            yield value
    for part in _items(certificate.get("subject")):
        for kind, value in _pairs(part):
            if kind == "commonName":
                yield value


def _pairs(value: object) -> Iterator[tuple[str, str]]:
    for item in _items(value):
        match item:
            case (str(kind), str(text)):
                yield kind, text
            case _:
                pass


def _items(value: object) -> tuple[object, ...]:
    return value if isinstance(value, tuple) else ()
