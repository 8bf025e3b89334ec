"""Applications: the systems that agents call."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any, Dict, Iterator, Mapping, Optional, Sequence

from ._credentials import Credentialed
from ._resource import Names, at, given, names, revision
from .models import Application, DeclaredArgument, Deleted


class Applications(Credentialed):
    """``deputy.applications``, and ``applications`` of a client."""

    _path = "/api/v1/applications"

    def create(
        self,
        name: str,
        *,
        audience: str,
        scopes: Optional[Names] = None,
        description: Optional[str] = None,
        tags: Optional[Names] = None,
        verification: Optional[str] = None,
        with_secret: bool = False,
        idempotency_key: Optional[str] = None,
        hashed_handles: Optional[bool] = None,
        signing_alg: Optional[str] = None,
        addresses: Optional[Names] = None,
        arguments: Optional[Sequence[DeclaredArgument]] = None,
    ) -> Application:
        """Creates an application. ``audience`` is an absolute URI, the ``aud`` of the tokens meant for it; ``scopes``
        belong to it and to no other. ``verification`` is ``online``, or ``offline`` where it checks tokens without
        asking a node. With ``hashed_handles`` it may follow revocations by hashes only, without the names of agents and
        people. ``signing_alg`` is how its tokens are signed: ``EdDSA``, or ``ES256`` for platforms that can't verify
        that. ``with_secret`` also makes a credential, whose secret is in the answer, once. ``addresses`` are further URIs
        that clients may request it by. ``arguments`` declares the arguments of its tools that policies may read."""
        body: Dict[str, Any] = given(
            {
                "name": name,
                "audience": audience,
                "scopes": names("scopes", scopes),
                "description": description,
                "tags": names("tags", tags),
                "verification": verification,
                "hashed_handles": hashed_handles,
                "signing_alg": signing_alg,
                "addresses": names("addresses", addresses),
                "arguments": [asdict(argument) for argument in arguments] if arguments else None,
            }
        )
        query = {"credentials": "secret" if with_secret else None}
        return self._write(Application, "POST", self._path, body, query, idempotency_key)

    def get(self, application_id: str) -> Application:
        """Reads one application."""
        return self._get(Application, at(self._path, application_id))

    def list(self, *, page_size: Optional[int] = None) -> Iterator[Application]:
        """Walks all applications by id, as far as the loop goes on."""
        return self._all(Application, self._path, {}, page_size)

    def update(
        self,
        application_id: str,
        changes: Mapping[str, Any],
        *,
        idempotency_key: Optional[str] = None,
        if_revision: Optional[int] = None,
        force: bool = False,
    ) -> Application:
        """Changes some of an application by a JSON merge patch (RFC 7396). For ``if_revision`` see
        :meth:`deputy.agents.update`. A change of ``signing_alg`` is refused where agents rely on one token for several
        applications, unless ``force`` confirms it."""
        query = {"if_revision": revision(if_revision), "force": "true" if force else None}
        return self._write(Application, "PATCH", at(self._path, application_id), dict(changes), query, idempotency_key)

    def delete(
        self, application_id: str, *, idempotency_key: Optional[str] = None, if_revision: Optional[int] = None
    ) -> Deleted:
        """Deletes an application and its credentials. For ``if_revision`` see :meth:`deputy.agents.update`."""
        query = {"if_revision": revision(if_revision)}
        return self._write(Deleted, "DELETE", at(self._path, application_id), query=query, key=idempotency_key)
