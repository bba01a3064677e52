"""Check on real servers that backups and recoveries keep every row.

``servers`` and ``histories`` produce the data and the expected rows, and import nothing from ovnswap. ``routes`` runs
ovnswap's own scripts and commands.
"""
