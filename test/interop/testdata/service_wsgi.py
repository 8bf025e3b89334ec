"""A service that agents call: it says whose token it got. A WSGI server runs it as ``service_wsgi:app``, or it serves by
itself."""

import wsgiref.simple_server

import deputy
from deputy.wsgi import TokenMiddleware


def tickets(environ, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [environ["deputy.claims"].subject.encode()]


def needed(method, path):
    return ["zendesk.tickets.read"] if method == "GET" else ["zendesk.tickets.delete"]


validator = deputy.Validator("https://company.zendesk.com")
validator.start()  # in a process that may be forked afterwards
app = TokenMiddleware(tickets, validator, scopes=needed, resource_metadata="https://company.zendesk.com/metadata")

if __name__ == "__main__":
    server = wsgiref.simple_server.make_server("127.0.0.1", 0, app)
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
