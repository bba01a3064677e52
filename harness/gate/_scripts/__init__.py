"""The gate's runs of scripts, runbooks and programs, which have commands instead of steps."""
