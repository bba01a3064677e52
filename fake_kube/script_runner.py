"""Run the model of the start script on a clock, with a backend that executes its requests."""

from collections.abc import Callable

from fake_kube.runtime import Clock, Timer
from fake_kube.script_requests import Request, ScriptCoroutine, SleepFor


class ScriptRunner:
    """Runs a start script generator, by executing each request that it yields and sending back the result.

    ``perform(request, on_result)`` executes one request and calls ``on_result``, synchronously or later. It receives
    every request except :class:`SleepFor`, including :class:`Print` and :class:`Serve`. ``exited`` receives the exit
    code, and is never called from within the constructor.
    """

    def __init__(
        self,
        clock: Clock,
        script: ScriptCoroutine,
        perform: Callable[[Request, Callable[[object], None]], None],
        exited: Callable[[int], None],
    ) -> None:
        self._clock = clock
        self._script: ScriptCoroutine | None = script
        self._perform = perform
        self._exited = exited
        self._request_serial = 0
        self._results: list[object] = [None]
        self._advancing = False
        self._timer: Timer | None = clock.call_later(0, self._advance)

    @property
    def running(self) -> bool:
        return self._script is not None

    def stop(self) -> None:
        """Kill the script. Late results are ignored, and ``exited`` is not called."""
        self._script = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _advance(self) -> None:
        """Run the script while results are available. A loop avoids recursion when ``perform`` is synchronous."""
        if self._advancing:
            return
        self._advancing = True
        try:
            while self._script is not None and self._results:
                result = self._results.pop()
                try:
                    request = self._script.send(result)
                except StopIteration as end:
                    self._script = None
                    self._exited(end.value)
                    return
                self._dispatch(request)
        finally:
            self._advancing = False

    def _dispatch(self, request: Request) -> None:
        self._request_serial += 1
        serial = self._request_serial

        def on_result(value: object) -> None:
            if self._script is not None and serial == self._request_serial:
                self._request_serial += 1
                self._results.append(value)
                self._advance()

        if isinstance(request, SleepFor):
            self._timer = self._clock.call_later(request.seconds, lambda: on_result(None))
        else:
            self._perform(request, on_result)
