"""``ovnswap completion``: command and option completion for shells and for kubectl."""

import sys
from typing import NoReturn

import click
from click.shell_completion import ShellComplete, get_completion_class

from harness.cli.help_text import HelpCommand

SHELLS = ("bash", "zsh", "fish")
COMPLETION_VARIABLE = "_OVNSWAP_COMPLETE"
"""The environment variable that requests completions from click."""
NO_FILES, FILES = 4, 0
"""The codes that are printed after the completions, to tell kubectl whether to also complete file names."""


@click.command(cls=HelpCommand)
@click.argument("shell", type=click.Choice(SHELLS))
@click.pass_context
def completion(context: click.Context, shell: str) -> None:
    """Print the completion script for a shell.

    \b
    bash:  echo 'eval "$(ovnswap completion bash)"' >>~/.bashrc
    zsh:   echo 'eval "$(ovnswap completion zsh)"' >>~/.zshrc
    fish:  ovnswap completion fish >~/.config/fish/completions/ovnswap.fish
    """
    completion_class = get_completion_class(shell)
    assert completion_class is not None, "click supports every shell in SHELLS"
    click.echo(completion_class(context.find_root().command, {}, "ovnswap", COMPLETION_VARIABLE).source())


def complete_for_kubectl(cli: click.Command) -> NoReturn:
    """Handle ``kubectl_complete-ovnswap WORD... PREFIX``, which kubectl calls to complete ``kubectl ovnswap``."""
    *arguments, prefix = sys.argv[1:] or [""]
    items = ShellComplete(cli, {}, "ovnswap", COMPLETION_VARIABLE).get_completions(arguments, prefix)
    plain = [item for item in items if item.type == "plain"]
    for item in plain:
        click.echo(f"{item.value}\t{item.help}" if item.help else item.value)
    click.echo(f":{NO_FILES if plain else FILES}")
    sys.exit(0)
