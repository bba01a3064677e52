"""A benchmark of membership changes and backups on real servers with large databases. Read ``__main__.py`` first."""
