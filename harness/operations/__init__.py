"""Apply, resume and abort a membership change on a real cluster, with its lock, journal and checks.

Start with :mod:`.changes`, whose functions are the public API that the commands call too. They report progress through
:mod:`.callbacks` and return a ``ChangeResult``. Nothing in this package prints, prompts or exits.

:mod:`.apply` takes the lock and prepares a plan, and :mod:`.execution` runs it. :mod:`.stop_control` stops it at a safe
point, which is a point between two steps at which the cluster can safely stay indefinitely. :mod:`.history` reads the
records of earlier runs, and :mod:`.journals` reads their journals.

:mod:`.unattended` makes a change safe for a Job to retry. :mod:`.backups.create` backs up both databases without the
lock, into a directory that :mod:`.backups.store` manages.
"""
