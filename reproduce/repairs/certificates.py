"""TLS certificates for the servers of a cluster."""

import subprocess
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey


def create_certificates(product: str) -> dict[str, str]:
    """Create a CA and a server certificate, and return the settings that name their files."""
    for words in (["ca", "create"], ["cert", "create", "-server"]):
        subprocess.run([product, "tls", *words], check=True, stdout=subprocess.DEVNULL)
    (ca,) = map(str, Path.cwd().glob("*-ca.pem"))
    key, certificate = map(str, sorted(Path.cwd().glob("*-server-*.pem")))
    return {"ca_file": ca, "cert_file": certificate, "key_file": key}


def expire_certificate(files: dict[str, str]) -> None:
    """Replace the server certificate from `create_certificates` with one that has expired."""
    path = Path(files["cert_file"])
    valid = x509.load_pem_x509_certificate(path.read_bytes())
    ca_key_file = Path(files["ca_file"].removesuffix(".pem") + "-key.pem")
    ca_key = serialization.load_pem_private_key(ca_key_file.read_bytes(), password=None)
    assert isinstance(ca_key, EllipticCurvePrivateKey)
    builder = x509.CertificateBuilder(
        issuer_name=valid.issuer,
        subject_name=valid.subject,
        public_key=valid.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=datetime(2020, 1, 1, tzinfo=UTC),
        not_valid_after=datetime(2021, 1, 1, tzinfo=UTC),
        extensions=list(valid.extensions),
    )
    expired = builder.sign(ca_key, hashes.SHA256())
    path.write_bytes(expired.public_bytes(serialization.Encoding.PEM))
