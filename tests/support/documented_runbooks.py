"""Runbooks that contain the commands of the Kube-OVN documentation, with our own prose and recorded output."""

from tests.support.golden import commands
from tests.support.paths import TRANSCRIPTS_DIR

PAGES = {
    "english.md": ("## Remove a node\n\n### Steps", "## Add a node\n\n### Steps", "Then run this command:"),
    "chinese.md": ("## 移除节点\n\n### 步骤", "## 添加节点\n\n### 步骤", "然后执行这条命令："),
    "pasted.txt": ("移除节点¶\n步骤¶", "添加节点¶\n步骤¶", "然后在 bash\n中执行："),
}
"""For each file name, the headings of both chapters and the text before each command. The last file imitates text that
was copied from a browser."""

CLEANUP = {
    "remove": "On the node `kube-ovn-control-plane2`, delete the databases:",
    "add": "On the new node, look for `ovnnb_db.db` and `ovnsb_db.db`. Delete them if they exist:",
}
CLEANUP_IN_CHINESE = {
    "remove": "登录 `kube-ovn-control-plane2` 节点，删除数据库：",
    "add": "在新节点上查找 `ovnnb_db.db` 和 `ovnsb_db.db`，如果存在就删除：",
}
"""The text before ``rm``, which must name the node because the command does not."""


def read_output(command: str, stage: str) -> str:
    """Return what the command prints at this stage of the procedure, such as ``before-kick``."""
    words = command.split()
    if "grep" in words:
        return (TRANSCRIPTS_DIR / "page" / "pods.txt").read_text(encoding="utf-8").partition("\n")[2]
    if words[1] == "ko" and words[3] == "status":
        return (TRANSCRIPTS_DIR / "status" / f"page-{words[2]}-{stage}.txt").read_text(encoding="utf-8")
    if "OVN_DB_IPS" in command:
        return words[3].replace("/", ".apps/") + " env updated\n"
    if words[1] == "delete":
        return 'pod "ovs-ovn-4f6jc" deleted\n'
    return "started removal\n" if "kick" in words else ""


def build_page(name: str) -> str:
    """Return a runbook that first removes and then adds a node. Only commands with output have a prompt."""
    remove, add, prose = PAGES[name]
    cleanup = CLEANUP if name == "english.md" else CLEANUP_IN_CHINESE
    parts = []
    for heading, transcript, first_stage in ((remove, "remove", "before-kick"), (add, "add", "before-add")):
        parts.append(heading + "\n")
        previous = ""
        for command in commands(f"page/{transcript}.txt"):
            output = read_output(command, "after-kick" if " kick " in previous else first_stage)
            block = f"# {command}\n{output}" if output else f"{command}\n"
            text = cleanup[transcript] if command.startswith("rm ") else prose
            parts += [text + "\n", f"```bash\n{block}```\n" if name.endswith(".md") else block]
            previous = command
    if name.endswith(".md"):
        return "\n".join(parts)
    return "".join(" ".join(line.split()) + "\n" for line in "".join(parts).replace("`", "").splitlines())
