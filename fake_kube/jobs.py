"""Simulate Jobs that succeed after a fixed time without running pods, so that clients waiting for them proceed."""

from fake_kube.api import Api
from fake_kube.objects import Object, format_timestamp

JOB_DURATION = 10.0
"""The seconds from a Job's creation to its completion."""


class JobController:
    def __init__(self, api: Api) -> None:
        self._api = api

    def admit(self, old: Object | None, new: Object) -> Object:
        """Accept a Job written by a client. If it is new, mark it active and schedule its completion."""
        if old is not None:
            return new
        meta, completions = new["metadata"], new["spec"].get("completions", 1)
        start_time = {"startTime": format_timestamp(self._api.now())}

        def finish() -> None:
            item, now = self._api.store.find("Job", meta["namespace"], meta["name"]), format_timestamp(self._api.now())
            if item is not None and item["metadata"]["uid"] == meta["uid"]:
                complete = {"type": "Complete", "status": "True", "lastTransitionTime": now}
                status = {**start_time, "succeeded": completions, "completionTime": now, "conditions": [complete]}
                self._api.store.put({**item, "status": status})

        self._api.call_later(JOB_DURATION, finish)
        return {**new, "status": {**start_time, "active": 1}}
