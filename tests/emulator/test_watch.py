"""Tests for watch requests to the lab's API server."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import closing

import pytest

from harness import executors
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import Object, RequestHandlers, ResponseOptions, parse_target
from harness.emulator.nodes.backends import create_clock
from tests.support.lab.session import SPEC, SPEED

CONFIG_MAPS = parse_target("/api/v1/namespaces/default/configmaps")


@pytest.fixture(scope="module")
def objects() -> Iterator[LabObjects]:
    with closing(executors.create("sim", SPEC)) as cluster:
        yield LabObjects(cluster, create_clock(cluster, SPEED))


def create(objects: LabObjects, name: str) -> None:
    objects.create(CONFIG_MAPS.resource, CONFIG_MAPS.namespace, {"metadata": {"name": name}})


def watch(objects: LabObjects, since: int, **query: str) -> AsyncIterator[Object]:
    options = ResponseOptions.parse(
        {"watch": "true", "resourceVersion": str(since), **query}, "application/json", "test"
    )
    return RequestHandlers(objects).watch(CONFIG_MAPS, options)


async def next_event(events: AsyncIterator[Object]) -> tuple[str, str]:
    event = await asyncio.wait_for(anext(events), 10)
    return event["type"], event["object"]["metadata"]["name"]


def test_watch_reports_deletion_between_list_and_watch(objects: LabObjects) -> None:
    create(objects, "other")
    create(objects, "deleted")
    since = objects.version
    for name in ("other", "deleted"):
        objects.delete(CONFIG_MAPS.resource, CONFIG_MAPS.namespace, name)
    events = watch(objects, since, fieldSelector="metadata.name=deleted")
    assert asyncio.run(next_event(events)) == ("DELETED", "deleted")


def test_watch_reports_changes_made_while_streaming(objects: LabObjects) -> None:
    async def changes() -> list[tuple[str, str]]:
        events = watch(objects, objects.version)
        create(objects, "first")
        received = [await next_event(events)]
        create(objects, "second")
        return [*received, await next_event(events)]

    assert asyncio.run(changes()) == [("ADDED", "first"), ("ADDED", "second")]
