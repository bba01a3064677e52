"""Helpers that alter or fail the responses of a lab's API server."""

import json

from harness.executors.backend import ApiRequestError


def intercept_once(real, verb: str, answer) -> None:
    """Let ``answer`` handle the next request with this verb. It receives a function that sends the real request."""
    original = real.api.request

    def request(api, method, *args, **options):
        if not method.startswith(verb):
            return original(api, method, *args, **options)
        real.api.request = original
        return answer(lambda: original(api, method, *args, **options))

    real.api.request = request


def failing(status: int):
    def answer(_carry_out):
        raise ApiRequestError(status, "no", sent=False)

    return answer


def edit_next_response(real, verb: str, edit) -> None:
    """Let ``edit`` modify the response to the next request with this verb."""

    def answer(carry_out):
        edit(response := json.loads(json.dumps(carry_out())))
        return response

    intercept_once(real, verb, answer)
