"""Build the HTML report of a failed pytest scenario."""

from harness.cluster.runs.recording import Recording
from harness.report.page import DisplayedRecording, Page, ReportRun, render


def render_scenario_page(test_id: str, failure: str, replay: str, recording: Recording) -> str:
    """Return the page with the timeline of the test's last run. ``failure`` is the first line of pytest's message."""
    where = "simulated" if recording.backend == "sim" else f"on the {recording.backend} backend"
    page = Page(
        title=test_id,
        verdict="failed",
        summary=recording.explanation.lines()[0] if recording.explanation is not None else failure,
        facts=(("backend", recording.backend),),
        replay=(replay,),
        runs=(ReportRun("The last run of the test", (DisplayedRecording(recording, where),)),),
    )
    return render(page)
