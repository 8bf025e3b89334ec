"""Public keys and what they have signed. The one module that needs more than the standard library: a maintained
implementation of the curves, from the package ``cryptography``."""

from __future__ import annotations

import hashlib
from typing import Any, Dict, Mapping, NamedTuple, Optional, Union

from ._claims import decode, encode
from .errors import ConfigurationError

try:
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.backends import default_backend
    from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
    from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
    from cryptography.hazmat.primitives.hashes import SHA256, SHA384

    # It imports the rest of itself on first use. If the process forks while another thread does so, that import never ends in
    # the child.
    default_backend()
    AVAILABLE = True
except ImportError:
    AVAILABLE = False  # so that programs which check no signatures may import all else

MAX_KEYS = 10_000  # of a key set

_SCALAR = 32  # bytes of a coordinate, of r and of s, on P-256
_HALF_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551 >> 1  # of P-256


def need_signatures() -> None:
    """Raises an error that explains what to install, where signatures can't be checked."""
    if not AVAILABLE:
        raise ConfigurationError(
            "to check signatures the package cryptography is needed: pip install 'deputy[validator]', or apt-get install"
            " python3-cryptography"
        )


class Key(NamedTuple):
    """A public key, for one algorithm and no other, except for RSA keys that name none."""

    algorithm: str  # RS256 for an RSA key that names none
    thumbprint: str  # of RFC 7638 with SHA-256
    public: Union[Ed25519PublicKey, ec.EllipticCurvePublicKey, rsa.RSAPublicKey]
    unnamed: bool = False  # an RSA key that came without alg: it is for PS256 as well

    def signed(self, signature: bytes, data: bytes, algorithm: str = "") -> bool:
        """Reports whether the signature is this key's, in the form that RFC 7518 gives it."""
        public = self.public
        try:
            if isinstance(public, Ed25519PublicKey):
                public.verify(signature, data)
            elif isinstance(public, rsa.RSAPublicKey):
                if (algorithm or self.algorithm) == "PS256":
                    public.verify(signature, data, padding.PSS(padding.MGF1(SHA256()), SHA256.digest_size), SHA256())
                else:
                    public.verify(signature, data, padding.PKCS1v15(), SHA256())
            else:
                size = public.key_size // 8
                if len(signature) != 2 * size:  # above all not one that is in DER already
                    return False
                r, s = (int.from_bytes(half, "big") for half in (signature[:size], signature[size:]))
                digest = SHA384() if self.algorithm == "ES384" else SHA256()
                public.verify(encode_dss_signature(r, s), data, ec.ECDSA(digest))
        except InvalidSignature:
            return False
        return True


def minted(key: Key, signature: bytes, data: bytes) -> bool:
    """Reports whether a node signed a token so. Of an ECDSA signature (r, s) an attacker can make another, (r, -s), without the
    key: only the one with the smaller s is a node's."""
    if key.algorithm == "ES256" and int.from_bytes(signature[_SCALAR:], "big") > _HALF_ORDER:
        return False
    return key.signed(signature, data)


def keyring(document: Any) -> Dict[str, Key]:
    """The keys of a JWK set (RFC 7517) that tokens may be signed with, by kid. One that is of no use does not take the
    others down. Raises ValueError for what is no key set."""
    published = document.get("keys") if isinstance(document, dict) else None
    if not isinstance(published, list) or len(published) > MAX_KEYS:
        raise ValueError(f"it is not a set of at most {MAX_KEYS} keys")
    ring = {}
    for jwk in published:
        key = node_key(jwk)
        # As the name is made from the key, no other key can ever be filed under it.
        if key is not None and jwk.get("kid") == key.thumbprint:
            ring[key.thumbprint] = key
    return ring


def node_key(jwk: Any) -> Optional[Key]:
    """Reads a key of the kinds that nodes sign tokens with, or returns None."""
    if not isinstance(jwk, dict):
        return None
    kind = (jwk.get("kty"), jwk.get("crv"))
    try:
        if kind == ("OKP", "Ed25519"):
            key = ed25519(jwk)
        elif kind == ("EC", "P-256"):
            key = p256(jwk)
        else:
            return None  # others may be there one day
    except (ValueError, TypeError):
        return None
    return key if jwk.get("alg", key.algorithm) == key.algorithm and jwk.get("use", "sig") == "sig" else None


def ed25519(jwk: Mapping[str, Any]) -> Key:
    """Reads an Ed25519 key (RFC 8037), or raises ValueError."""
    public = Ed25519PublicKey.from_public_bytes(_exactly(jwk, "x"))
    return Key("EdDSA", thumbprint(jwk, "crv", "kty", "x"), public)


def p256(jwk: Mapping[str, Any]) -> Key:
    """Reads a P-256 key, or raises ValueError where it is no point of the curve."""
    x, y = (int.from_bytes(_exactly(jwk, name), "big") for name in ("x", "y"))
    public = ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key()
    return Key("ES256", thumbprint(jwk, "crv", "kty", "x", "y"), public)


def p384(jwk: Mapping[str, Any]) -> Key:
    """Reads a P-384 key, or raises ValueError where it is no point of the curve."""
    x, y = (int.from_bytes(_exactly(jwk, name, 48), "big") for name in ("x", "y"))
    public = ec.EllipticCurvePublicNumbers(x, y, ec.SECP384R1()).public_key()
    return Key("ES384", thumbprint(jwk, "crv", "kty", "x", "y"), public)


def rsa_key(jwk: Mapping[str, Any]) -> Key:
    """Reads an RSA key, or raises ValueError: fewer than 2048 bits are not safe, more than 4096 make checks slow."""
    n, e = (decode(jwk[name]) for name in ("n", "e"))
    modulus, exponent = int.from_bytes(n, "big"), int.from_bytes(e, "big")
    if not 2048 <= modulus.bit_length() <= 4096 or modulus % 2 == 0 or n[:1] == b"\0":
        raise ValueError("its modulus is of no use")
    if not 3 <= exponent < 2**31 or exponent % 2 == 0 or e[:1] == b"\0":
        raise ValueError("its exponent is of no use")
    algorithm = "PS256" if jwk.get("alg") == "PS256" else "RS256"
    public = rsa.RSAPublicNumbers(exponent, modulus).public_key()
    return Key(algorithm, thumbprint(jwk, "e", "kty", "n"), public, "alg" not in jwk)


def thumbprint(jwk: Mapping[str, Any], *members: str) -> str:
    """The SHA-256 of a key's required members in order. Their values hold nothing that JSON would escape."""
    text = ",".join(f'"{name}":"{jwk[name]}"' for name in members)
    return encode(hashlib.sha256(f"{{{text}}}".encode("ascii")).digest())


def _exactly(jwk: Mapping[str, Any], name: str, size: int = _SCALAR) -> bytes:
    value = decode(jwk.get(name, ""))
    if len(value) != size:
        raise ValueError(f"{name} has not {size} bytes")
    return value
