"""Tests that the built-in shell and its tools give the same output and exit code as bash and the real tools."""

import shutil
import subprocess

import pytest

from harness.emulator.operator_shell import run_to_completion
from harness.shell.coreutils import standard_programs
from harness.shell.filesystem import FileTree, ProcessFiles
from harness.shell.interpreter import Shell, Streams, read_nothing

pytestmark = pytest.mark.slow

PRELUDE = "A='one two' B= F=/etc/ovn/ovnnb_db.db IPS=10.0.0.1,10.0.0.2; L=(a 'b c' d); set -- 'x y' z; set -f\n"
WORDS = [
    *("plain", "'a  b'", '"a $A"', "$A", '"$A"', "$B", '"$B"', "p$A", 'p"$A"s', "a\\ b", '"a\\$b"', "'a\\$b'"),
    *('"$@"', "$#", "$1", '"$1"', "${#A}", "${A:-x}", "${B:-x}", "${B-x}", "${C:-x y}", '"${C:-x y}"', "${C:-$A}"),
    *("${C:+set}", "${F%/*}", "${F%%/*}", "${F##*/}", "${F#/etc}", "${F%.*}", "${IPS//,/ }", '"${IPS//,/ }"'),
    *("${IPS#*,}", "${F//\\//:}", "${F//o?n/x}", '"  $A  "', '"$A" $A', 'x"$B"', "--a=$A", "{}", '"${C:=new}"'),
    *('"${@:2}"', "${F:5:3}", "${F:5}", "${IPS/10.0/x}", "${A:+set}", "$'a\\tb'", '"${L[@]}"', '"${L[*]}"', "${L[@]}"),
    *("${#L[@]}", "${L[1]}", '"${L[-1]}"', '"${L[@]:1}"', '"${!L[@]}"', '"${L[@]/a/x}"', '"${N[@]}"', "x{a,b}.{1..2}"),
    *('"{a,b}"', '"${IPS//,/\\\\,}"', "${A^^}", "${F: -2}", "$((7 / 2 + 2 * (1 + ${#L[@]}) % 5))", '"p${L[@]}s"', '""'),
    *("-o=jsonpath={.items[0].a}", '"$(echo "a  b")" `echo c`', '"$ $A 5$"', '"a\n  $A\n b"', "${F%.db}.hdr", '"$*"'),
]  # fmt: skip
STATUS = (
    "S='Role: leader\nServers:\n    3fa1 (3fa1 at tcp:[10.0.0.1]:6643) (self)\n    77c0 (77c0 at tcp:[10.0.0.12]:6643) "
)
STATUS += 'last msg 310 ms ago\'; echo "$S" | '
FILTERS = r"""
grep -cE 'last msg [0-9]{1,4} ms'
grep -w 10.0.0.1
grep -F '[10.0.0.1]'
grep -A1 Servers
grep -vi role
grep -oP 'Role: \K\w+'
grep -e Role -e self
grep -x Servers:
grep -o '[[:xdigit:]]\{4\} ('
grep -m1 at
awk -v a='[10.0.0.12]' '/ at / && index($0, a) {print $1}'
awk '$1 == "Role:" {print $2; exit}'
awk -F'[][]' 'NF > 1 {print $2}'
awk '/last msg/ {if ($(NF-2) < 5000) n++} END {print n+0; exit n != 2}'
awk 'NR>2 {gsub(/[()]/, "", $2); printf "%s%s", s, $2; s=","}'
awk '!/at/'
awk 'function host(a) {gsub(/^[a-z]+:.|.:[0-9]+.$/, "", a); return a} /at/ {print host($4), $4}'
awk '{seen[$1, NF]++} END {for (k in seen) n++; print n, (("Role:", 2) in seen), ("x" in seen)}'
awk 'END {print (unset == 0), (unset == ""), ("10" < "9"), ($1 == $1 ""), x[1] + 1, (1 in x)}'
awk '{while (i < 9) {if (++i % 2) continue; if (i > 4) break; s = s i}} END {print s; exit NR}'
awk 'function add(list, n, t) {t = n; list[t] = 1} BEGIN {a[0]; add(a, 5); delete a[0]; for (k in a) print k, t}'
awk -v n=010 '{print (n == 10 ? "number" : "text"), $NF ~ /^[a-z]+$/; exit}'
sort -t ' ' -rk 5,5
sort -t : -k 3,3 -k 1,1r
sed '\|[]/]|{ s/at/on/; s/.*/<&>/; }'
{ read -r a b; f=x$1_y.$a.$(echo z).w; echo $f; }
awk '$4 ~ /\.1]/ {print NR, $1}'
awk '{split($4, p, ":"); print substr(p[2], 2, length(p[2]) - 2)}'
awk '{for (i = 1; i <= NF; i++) if ($i == "msg") print $(i+1)}'
sed -n 's/^Role: //p'
sed -nE 's/.*\[(.*)\].*/\1/p'
sed -n '/Servers/,$p'
sed '1d; s/ *//'
sed -n 3p
sed 's/a/[&]/g;2q'
tail -n +3 | cut -c5-8 | paste -sd, -
head -1 | tr a-z A-Z
tr -s ' ' | cut -d' ' -f2 | sort | uniq
tr -d '[:space:]' | wc -c
xargs -n3 echo
tail -2 | xargs -I{} echo '<{}>'
while read -r a b _; do echo "$b/$a"; done
tee /dev/null | wc -l
""".strip().splitlines()
SCRIPTS = [
    *(f"printf '[%s]' {word}" for word in WORDS),
    *(STATUS + filter_command for filter_command in FILTERS),
    'f() { local A=$1 n; n=2; g; return 3; }; g() { echo "$A$n"; }; f x; echo "$? $A $n"',
    'IFS=, read -ra m <<<"$IPS"; m+=(z); unset "m[0]"; echo "${m[@]}" ${#m[@]}; (IFS=-; echo "${m[*]}")',
    "declare -A m=([nb]=1 [sb]=2); m[nb]+=0; k=sb; echo ${m[nb]} ${m[$k]} ${#m[@]}",
    "mapfile -t l < <(printf 'a\\nb c\\n'); for ((i = 0; i < ${#l[@]}; i++)); do echo $i ${l[i]}; done; ((i == 2))",
    '[[ $A == one* && ! -z $F || $B ]] && echo 1; [[ $A == "one*" ]] || echo 2; [[ $A != *"e t"* ]]; echo $?',
    '[[ $IPS =~ ^([0-9]+)\\.0 ]] && echo ${BASH_REMATCH[1]}; [[ ( -n $B || $# -eq 2 ) && -n "$A" ]]; echo $?',
    "r='^[0-9]{1,2}m'; [[ 30m =~ $r ]]; echo $?; [[ 300m =~ $r ]]; echo $?; [[ 30m =~ \"$r\" ]]; echo $? $r",
    '[ "$A" = "one two" -a ! -e /nowhere ] && [ $# -gt 1 ] && echo yes; [ -n "$B" ]',
    "set -e; f() { false; echo on; }; f || echo no; x=$(false; echo y); echo $x; ! true; false && true; f; echo not",
    "set -o pipefail; false | true; echo $? ${PIPESTATUS[0]}; ! false | true; echo $?; echo a | read v; echo $v",
    'case " $* " in *" y "* | *" q "*) echo 1;; esac; case " $* " in *" q "*) echo 2;; *" z "*) echo 3;; esac',
    'while read -r a; do echo "<$a>"; done <<<"$A"; if read b; then echo $b; fi <<<x; cat <<E >/dev/null\nq\nE',
    "f() { cat; } <<<in; f; echo a | { read x; echo $x; } >&1; for i in 1; do cat; done <<E\n$A\nE\necho a#b # c",
    """printf '[%s]' "ovn$1_db.ctl" a$2_b "$10" """,
    "set -u; echo ${C:-} ${#L[@]}; echo $C; echo not",
    "trap 'echo end $?' EXIT; trap 'echo err' ERR; false; (exit 4); exit 5",
    "trap 'echo line $LINENO' ERR\n\nfalse\ntrue\n(exit 2)",
    "for a in --force --dry-run ++x -- -f x; do [[ $a = --force ]]; echo -n $?; [[ --dry-run == $a ]]; echo $?; done",
    "for a in --force ++x -- x; do [[ $a = --* ]]; echo -n $?; [[ ($a != ++x) && $a != -- ]]; echo $?; done",
    "set -e; n=0; ((n++)); echo not",
    "for a in 1 2; do for b in 1 2 3; do [ $b = 2 ] && continue 2; echo $a$b; done; done; for w; do echo $w; done",
    "n=0; until [ $n -ge 2 ]; do n=$((n + 1)); done; if false; then :; elif true; false; then :; else echo $n; fi",
    'for w in two six; do case "<$A>" in *" $(echo "$w")>"*) echo has $w;; *) echo lacks $w;; esac; done',
    'echo "${B:-"$(echo "a  b")"}"; [[ $A == "$(echo "one") "* ]]',
    'case $A in x|"one*") echo 1;; one\\ [st]*) echo 2;; *) echo 3;; esac; while [ $# -gt 0 ]; do echo $1; shift; done',
    "cat <<E\n$A \\$A $(echo b) \"q\" 'r'\nE\ncat <<-'E'\n\t$A\n\tE",
    "true && echo a >/dev/null; echo b | cat >&2; echo c && echo d >/dev/null; { echo e; echo f >&2; } 2>&1",
    "X=1; export Y=2; Z=3 bash -c 'echo $X$Y$Z $1' - a; echo $Z; eval 'Q=$X'; echo $Q; env W=4 sh -c 'echo $W'",
    "printf '%-4s|%03d|%s\\n' a 7; printf -v v '%s,' a b; echo ${v%,}; echo -e 'a\\tb'; seq 2 4; basename /a/b.sh .sh",
    """echo '{"items":[{"a":"x","n":1},{"a":"y"}]}' | jq -r --arg w x '.items[] | select(.a == $w) | .a, .n'""",
    """for w in 1 true 1; do echo 0 | jq --arg w $w '$w'; echo 0 | jq --argjson w $w '$w'; done""",
    """echo '{"a":[1,2]}' | jq -e '.b'; echo $?; echo '{"a":[1,2]}' | jq -c '{a: .a, n: (.a | length)}'""",
    "x=$(exit 3); echo $?; f() { local y=$(exit 3); echo $?; }; f; (cd /tmp; echo $PWD); n=1 && n+=2 && echo $n",
]


def interpret(text: str) -> tuple[int, str, list[str]]:
    out, notes = bytearray(), list[str]()
    shell = Shell(standard_programs(None, "here", str), ProcessFiles(FileTree()), {}, notes.append)
    return (
        run_to_completion(shell.run(text, Streams(out.extend, bytearray().extend, read_nothing), ("script", 1))),
        out.decode(),
        notes,
    )


@pytest.mark.needs_system
@pytest.mark.parametrize("script", SCRIPTS, ids=lambda text: text.removeprefix(STATUS)[:50])
def test_interpreter_matches_bash(script: str) -> None:
    if not all(map(shutil.which, ["bash", "awk", *["jq"] * ("jq" in script)])):
        pytest.skip("needs bash, awk and jq: apt-get install bash mawk jq")
    real = subprocess.run(["bash"], input=PRELUDE + script, capture_output=True, text=True, timeout=60, check=False)
    assert interpret(PRELUDE + script) == (real.returncode, real.stdout, [])


@pytest.mark.parametrize(
    "script",
    [
        *("sleep 1 &", "sort -k2", "grep -r a .", "awk '{system(\"id\")}'", "awk '{print > \"f\"}'", "sed -n 'w f'"),
        *("awk '{getline; print}'", "jq '. * 1e9'"),
        *("jq -n env", "jq '$ENV'", """jq '"\\(env)"'""", """jq 'import "a" as a; .'""", "jq 'repeat(.)'"),
        *("a=x; while :; do a=$a$a; done", "a=(x); while :; do a+=(${a[@]}); done", "f() { f; }; f"),
        *("for a in b; do\ndone", "if true; then\nfi"),
        "seq 1 9999999999",
        *("a=xx; while :; do a=${a//x/$a}; done", "awk 'BEGIN {a = 1; for (i = 0; 1; i++) a = a a}'", "getopts a b"),
        "echo x >/tmp/f; while :; do cat /tmp/f /tmp/f >>/tmp/f; done",
    ],
)  # fmt: skip
def test_unsupported_feature_or_unbounded_growth_is_reported(script: str) -> None:
    code, _, notes = interpret(f"echo 1 | {{ {script}\n}}")
    assert code
    assert notes
