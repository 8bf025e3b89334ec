"""A service that agents call: it says whose token it got. An ASGI server runs it as ``service_asgi:app``."""

import deputy
from deputy.asgi import TokenMiddleware


async def tickets(scope, receive, send):
    if scope["type"] != "http":
        return
    body = scope["deputy.claims"].subject.encode()
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", str(len(body)).encode())]})
    await send({"type": "http.response.body", "body": body})


def needed(method, path):
    return ["zendesk.tickets.read"] if method == "GET" else ["zendesk.tickets.delete"]


validator = deputy.AsyncValidator("https://company.zendesk.com")
app = TokenMiddleware(tickets, validator, scopes=needed, resource_metadata="https://company.zendesk.com/metadata")
