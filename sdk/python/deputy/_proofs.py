"""Proofs of possession (DPoP, RFC 9449): the caller has the key that its token is bound to.

Others make these, so they may hold white space, escapes and unknown claims. But where two readers could differ, one of
them can be fooled: such a proof is refused before its signature is looked at.
"""

from __future__ import annotations

import hashlib
import hmac
import ipaddress
import json
import re
import threading
from typing import Any, Dict, Iterable, List, NamedTuple, Optional, Sequence, Set, Tuple

from ._claims import MAX_TIME, decode, encode
from ._signatures import Key, ed25519, p256, p384, rsa_key

MAX_PROOF = 4 << 10  # characters
WINDOW = 60_000  # milliseconds that a proof's time may be off, in either direction
SKEW = 30_000  # the same for the validity period that a proof declares
MAX_REMEMBERED = 1 << 19  # proofs: a good 4,000 a second
ALGORITHMS = ("EdDSA", "Ed25519", "ES256", "ES384", "PS256", "RS256")  # Ed25519 is the later name of EdDSA (RFC 9864)

_MAX_CLAIM = 1024
_MAX_JTI = 128
_MAX_NONCE = 256
_MAX_KID = 256
_MAX_DEPTH = 8
_MAX_MEMBERS = 64
_MAX_ELEMENTS = 1024
_MAX_AUDIENCES = 16

_NUMBER = re.compile(r"(?=.{1,32}$)-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")
_DATE = re.compile(r"([0-9]+)(\.[0-9]+)?")
_HEADER = ("alg", "typ", "cty", "kid", "jwk", "crit", "b64", "zip", "jku", "x5u", "x5c", "x5t")
_REFUSED = ("crit", "b64", "zip", "jku", "x5u", "x5c", "x5t", "x5t#S256")
_JWK = ("kty", "crv", "x", "y", "n", "e", "alg", "kid", "use", "key_ops")
_PRIVATE = ("d", "p", "q", "dp", "dq", "qi", "oth", "k", "priv")

# y coordinates, little-endian, of the points of Ed25519 whose order divides eight: with one of them as a key, an attacker can
# make a signature that holds.
_LOW_ORDER = tuple(
    bytes.fromhex(y)
    for y in (
        "00" * 32,
        "01" + "00" * 31,
        "ec" + "ff" * 30 + "7f",
        "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
        "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
    )
)


class Refused(Exception):
    """A proof is not good, and why. The text holds nothing of the proof."""


class Full(Exception):
    """No more proofs can be remembered, so none can be accepted. It is not the caller's fault."""


class Replay:
    """Remembers the proofs that were used, until none of them could be accepted any more."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._seen: Dict[int, Set[bytes]] = {}  # by the window in which they end

    def once(self, holder: str, jti: str, until: int, now: int) -> None:
        """Raises :class:`Refused` for what was seen before, and else remembers it until that time."""
        key = hashlib.sha256(f"{holder} {jti}".encode()).digest()[:16]
        with self._lock:
            for window in [window for window in self._seen if (window + 1) * WINDOW <= now]:
                del self._seen[window]
            if any(key in seen for seen in self._seen.values()):
                raise Refused('its "jti" has been used; make a new one for each request')
            if sum(len(seen) for seen in self._seen.values()) >= MAX_REMEMBERED:
                raise Full
            self._seen.setdefault(until // WINDOW, set()).add(key)


class Rules(NamedTuple):
    """What a proof must be for."""

    method: str
    urls: Sequence[str]  # under which the request may have been sent; query and fragment make no difference
    token: str
    thumbprint: str  # of the key that the token is bound to
    not_before: int  # what was made before may have been seen by another process


def verify(proof: str, rules: Rules, seen: Replay, now: int) -> None:
    """Raises :class:`Refused` for a proof that is not good for the request, and :class:`Full`. Times are milliseconds."""
    if len(proof) > MAX_PROOF:
        raise Refused(f"the proof has more than {MAX_PROOF} characters")
    segments = proof.split(".")
    if len(segments) != 3:
        raise Refused("the proof has not three segments")
    try:
        head, payload, signature = (decode(segment) for segment in segments)
    except ValueError:
        raise Refused("the proof is not unpadded base64url in its only spelling") from None
    key, algorithm = _header(head)
    claims = _json(payload)
    _check_types(claims)
    if not _takes(key, algorithm):
        raise Refused('"alg" is not what the key in "jwk" is for')
    if not key.signed(signature, f"{segments[0]}.{segments[1]}".encode("ascii"), algorithm):
        raise Refused('the key in "jwk" did not sign it')
    issued = claims["iat"] * 1000
    _for_request(claims, issued, rules, now)
    if not _same(key.thumbprint, rules.thumbprint):
        raise Refused("the access token is bound to another key")
    seen.once(key.thumbprint, claims["jti"], issued + WINDOW, now)  # last: what is no good should cost no memory


def _for_request(claims: Dict[str, Any], issued: int, rules: Rules, now: int) -> None:
    if claims["htm"] != rules.method:
        raise Refused(f'"htm" must be "{rules.method}"')
    if not same_target(claims["htu"], rules.urls):
        raise Refused(f'"htu" must be one of {", ".join(rules.urls)}')
    if issued > now + WINDOW:
        raise Refused('it was made in the future ("iat"); set the clock')
    if now >= issued + WINDOW:
        raise Refused(f'it was made {WINDOW // 1000} seconds ago or more ("iat"); make a new one for each request')
    if issued < rules.not_before:
        raise Refused("it was made before this service started; make a new one")
    if "nbf" in claims and claims["nbf"] * 1000 > now + SKEW:
        raise Refused('it is not good yet ("nbf")')
    if "exp" in claims and now >= claims["exp"] * 1000 + SKEW:
        raise Refused('it has ended ("exp"); make a new one')
    if "ath" not in claims:
        raise Refused('claim "ath" is missing, which must be the hash of the access token')
    if not _same(claims["ath"], encode(hashlib.sha256(rules.token.encode()).digest())):
        raise Refused('"ath" is not the hash of the access token')


def _same(a: str, b: str) -> bool:
    return hmac.compare_digest(a.encode(), b.encode())


def _header(data: bytes) -> Tuple[Key, str]:
    """The key that the header holds, and the algorithm. Members that would have a verifier fetch a key or read the rest
    in another way are refused, all others passed over (RFC 7515 section 4)."""
    header = _json(data)
    if data[:1] != b"{" or data[-1:] != b"}":
        raise Refused("there is white space around the header")
    for name in header:
        if name in _REFUSED:
            raise Refused(f"header member {name} is not allowed")
    _no_other_case(header, _HEADER)
    for name in ("alg", "typ", "cty", "kid"):
        if name in header and not isinstance(header[name], str):
            raise Refused(f'"{name}" must be a string')
    if not 0 < len(header.get("kid", "-").encode()) <= _MAX_KID:
        raise Refused(f'"kid" must have 1 to {_MAX_KID} bytes')
    if header.get("typ") != "dpop+jwt":
        raise Refused('the "typ" of a proof must be "dpop+jwt"')
    if header.get("alg") not in ALGORITHMS:
        raise Refused(f'"alg" must be one of {", ".join(ALGORITHMS)}')
    if not isinstance(header.get("jwk"), dict):
        raise Refused('the header of a proof must hold the public key as "jwk"')
    return _key(header["jwk"]), _algorithm(header["alg"])


def _algorithm(name: Any) -> Any:
    return "EdDSA" if name == "Ed25519" else name


def _takes(key: Key, algorithm: str) -> bool:
    """Reports whether the key is for the algorithm. An RSA key that names none is for both of its kind."""
    return key.algorithm == algorithm or algorithm == "PS256" and key.unnamed


def _key(jwk: Dict[str, Any]) -> Key:
    """The key that a proof brings along, for the one algorithm that it is good for."""
    if any(name.lower() in _PRIVATE for name in jwk):
        raise Refused('"jwk" holds a private key, which must be considered leaked: make a new key pair')
    _no_other_case(jwk, _JWK)
    kind = (jwk.get("kty"), jwk.get("crv"))
    try:
        if kind == ("OKP", "Ed25519"):
            if _weak(decode(jwk["x"])):
                raise ValueError
            key = ed25519(jwk)
        elif kind == ("EC", "P-256"):
            key = p256(jwk)
        elif kind == ("EC", "P-384"):
            key = p384(jwk)
        elif jwk.get("kty") == "RSA":
            key = rsa_key(jwk)
        else:
            raise ValueError
    except (ValueError, TypeError, KeyError):
        raise Refused('"jwk" must be a public key for Ed25519, P-256, P-384, or RSA of 2048 to 4096 bits') from None
    ops = jwk.get("key_ops", ["verify"])
    verifies = (
        isinstance(ops, list) and ops.count("verify") == 1 and all(isinstance(op, str) and ops.count(op) == 1 for op in ops)
    )
    if not verifies or _algorithm(jwk.get("alg", key.algorithm)) != key.algorithm or jwk.get("use", "sig") != "sig":
        raise Refused('"jwk" is meant for another use')
    return key


def _weak(key: bytes) -> bool:
    """Reports whether it is a point that no honest key is: of low order, or not in its only spelling."""
    y = key[:31] + bytes((key[31] & 0x7F,)) if len(key) == 32 else b""
    return y in _LOW_ORDER or int.from_bytes(y, "little") >= 2**255 - 19


def _no_other_case(members: Dict[str, Any], known: Sequence[str]) -> None:
    """Names are case-sensitive, but not to every reader: to some, such a member is there."""
    for name in members:
        if name not in known and name.lower() in known:
            raise Refused(f'"{name.lower()}" is spelled in another case')


def _json(data: bytes) -> Dict[str, Any]:
    """Reads an object of JSON (RFC 8259) that means the same to any reader."""
    try:
        value = json.loads(
            data.decode("utf-8"), object_pairs_hook=_members, parse_int=_number, parse_float=_number, parse_constant=_number
        )
        _check_size(value, _MAX_DEPTH)
    except (ValueError, RecursionError):
        raise Refused("a part of the proof is not JSON that every reader takes for the same") from None
    if not isinstance(value, dict):
        raise Refused("a part of the proof is not an object")
    return value


def _members(pairs: List[Tuple[str, Any]]) -> Dict[str, Any]:
    members = dict(pairs)
    if len(members) != len(pairs) or len(pairs) > _MAX_MEMBERS:
        raise ValueError("a name is there twice, or there are too many")
    return members


class _Number(NamedTuple):
    """A number as it was written."""

    text: str


def _number(text: str) -> _Number:
    if not _NUMBER.fullmatch(text):
        raise ValueError("a number is too long")
    return _Number(text)


def _check_size(value: Any, depth: int) -> None:
    """Bounds objects and lists inside each other, and what a list holds. Half a surrogate pair is no text."""
    if isinstance(value, str):
        value.encode("utf-8")
    elif isinstance(value, (dict, list)):
        if depth == 0 or isinstance(value, list) and len(value) > _MAX_ELEMENTS:
            raise ValueError("too deep or too long")
        for inner in [*value, *value.values()] if isinstance(value, dict) else value:
            _check_size(inner, depth - 1)


def _check_types(claims: Dict[str, Any]) -> None:
    """The registered claims have their types also where they have no meaning: another reader may look at them."""
    for name in ("jti", "iat", "htm", "htu"):
        if name not in claims:
            raise Refused(f'claim "{name}" is missing')
    for name, most in (
        ("iss", _MAX_CLAIM),
        ("sub", _MAX_CLAIM),
        ("htm", _MAX_CLAIM),
        ("htu", _MAX_CLAIM),
        ("ath", _MAX_CLAIM),
    ):
        _check_text(claims, name, most)
    _check_text(claims, "jti", _MAX_JTI)
    _check_text(claims, "nonce", _MAX_NONCE)
    audience = claims.get("aud", [None])
    if audience != [None]:
        listed = audience if isinstance(audience, list) else [audience]
        if not 0 < len(listed) <= _MAX_AUDIENCES or not all(isinstance(uri, str) and uri for uri in listed):
            raise Refused('"aud" must be a string or a list of strings')
    for name in ("iat", "exp", "nbf"):
        if name in claims:
            claims[name] = _seconds(name, claims[name])


def _seconds(name: str, value: Any) -> int:
    """A NumericDate without its fraction. An exponent would be a second spelling, which no client uses."""
    found = _DATE.fullmatch(value.text) if isinstance(value, _Number) else None
    if found is None or int(found[1]) > MAX_TIME:
        raise Refused(f'"{name}" must be a number of seconds since the epoch')
    return int(found[1])


def _check_text(claims: Dict[str, Any], name: str, most: int) -> None:
    value = claims.get(name, "-")
    if not isinstance(value, str) or not 0 < len(value.encode()) <= most:
        raise Refused(f'"{name}" must be a string of 1 to {most} bytes')


def same_target(htu: str, urls: Iterable[str]) -> bool:
    """Reports whether ``htu`` means one of the URLs, without query and fragment."""
    wanted = normal(htu)
    return any(htu == url or wanted is not None and normal(url) == wanted for url in urls)


_URL = re.compile(r"(https?)://([^/]*)(/.*)?", re.IGNORECASE)
_HOST = re.compile(r"(\[[0-9A-Fa-f:.]+\]|[0-9A-Za-z._-]+)(?::([1-9][0-9]{0,4})?)?")
_PATH = re.compile(r"(?:[0-9A-Za-z._~/!$&'()*+,;=:@-]|%[0-9A-Fa-f]{2})*")
_ESCAPE = re.compile(r"%([0-9A-Fa-f]{2})")
_UNRESERVED = re.compile(r"[0-9A-Za-z._~-]")
_PORTS = {"http": "80", "https": "443"}


def normal(url: str) -> Optional[str]:
    """The one spelling of an http or https URL (RFC 3986 sections 6.2.2 and 6.2.3). None for what a browser and a server
    might read differently."""
    found = _URL.fullmatch(url.partition("#")[0].partition("?")[0])
    if found is None:
        return None
    scheme, authority, path = found[1].lower(), _HOST.fullmatch(found[2]), found[3] or "/"
    if authority is None or _PATH.fullmatch(path) is None:
        return None
    host, port = authority[1].lower(), authority[2]
    if host.startswith("["):
        try:
            host = f"[{ipaddress.IPv6Address(host[1:-1])}]"
        except ValueError:
            return None
    if port and port != _PORTS[scheme]:
        host += ":" + port
    path = _ESCAPE.sub(_plain, path)
    kept: List[str] = []
    segments = path[1:].split("/")
    for i, segment in enumerate(segments):
        if segment not in (".", ".."):
            kept.append(segment)
            continue
        if segment == "..":
            del kept[-1:]
        if i == len(segments) - 1:
            kept.append("")
    return f"{scheme}://{host}/{'/'.join(kept)}"


def _plain(escape: "re.Match[str]") -> str:
    character = chr(int(escape[1], 16))
    return character if _UNRESERVED.fullmatch(character) else escape[0].upper()
