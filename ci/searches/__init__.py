"""Run each random search on stored states, to find regressions, and on new states, to explore.

A search is a test that has the marker ``search`` and uses the fixture of that name. Each case runs one state::

    @pytest.mark.search("stop", sample=100, new=2000, at_least={"allowed": 0.15})
    def test_check_stop(search):
        result = compare(search.rng)                   # The choices of search.rng become part of the state.
        assert not result.has_lost_rows                # An assertion or an exception always fails the case.
        search.expect(result.has_finished, "stuck")    # This fails a stored state, and is only listed for a new one.
        search.count(allowed=result.is_allowed)

``sample`` is the number of stored states that ``make test-all`` runs, and ``new`` is the number that the nightly
explores. ``at_least`` has the minimum share of each label, among the stored and among the new states of a run.
``max_failed`` is the share of the new states that may fail ``search.expect`` before the whole search fails.

``docs/development.md`` explains how to replay and store states.
"""
