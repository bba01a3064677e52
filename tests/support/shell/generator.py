"""Generate random scripts from the shell constructs that the built-in interpreter supports.

A script is a template in which each ``‹name›`` is replaced by a random alternative of the rule ``name``. The first
alternative of each rule is its simplest, so Hypothesis shrinks towards it.

The scripts are harmless and deterministic. They write only files in the working directory, all loops
are bounded, and each command in a pipeline reads all its input, so that no writer gets SIGPIPE.
"""

import re
from random import Random

PRELUDE = """\
a='one two' b= n=3 ips=10.0.0.1,10.0.0.12 path=/etc/ovn/ovnnb_db.db; list=(x 'y z' 7); declare -A map=([k]=v)
set -- --force 'p q' 5
show() { printf '[%s]' "$@"; echo; }
rows() { printf '%s\\n' 'Role: leader' 'b 10 x' 'a 9  y' 'a 9  y' '' 'ip=10.0.0.12,up'; }
echo old >f
"""
MAX_DEPTH = 3
"""The nesting depth from which only the first alternative of a recursive rule is used."""
_RECURSIVE_RULES = ("statement", "block", "condition", "expression", "test", "word")

_GRAMMAR = r"""
block
    ‹simple›
    ‹statement›
    ‹statement›; ‹statement›
    ‹statement›⏎‹statement›
statement
    ‹simple›
    ‹simple›
    ‹simple›
    ‹condition›; echo $?
    ‹condition› && ‹simple›
    ‹condition› || ‹simple›
    ‹condition› && ‹simple› || ‹simple›
    if ‹condition›; then ‹block›; fi
    if ‹condition›; then ‹block›; elif ‹condition›; then ‹block›; else ‹block›; fi
    for v in ‹word› ‹word›; do show "$v"; ‹block›; done
    for v in 1 2 3; do ‹condition› && ‹jump›; echo $v; done
    for ((i = 0; i < 2; i++)); do echo $i; ‹simple›; done
    w=0; while ((w++ < 2)); do ‹simple›; done
    w=0; until [ $w -ge 2 ]; do w=$((w + 1)); ‹simple›; done
    case ‹word› in ‹pattern›) echo 1;; ‹pattern› | ‹pattern›) ‹block›;; *) echo 3;; esac
    { ‹block›; }
    ( ‹block› )
    { ‹block›; } >out; cat out
    b=$(‹simple›; ‹simple›); show $? "$b"
    fn() { ‹block›; }; fn ‹word›; echo $?
    fn() { local ‹name›=‹value›; ‹block›; return ‹code›; }; fn ‹word› || echo $?
    function fn { local ‹name›; ‹simple›; }; if fn; then echo yes; fi
    ‹source› | ‹filter›
    ‹source› | ‹filter› | ‹filter›; show "${PIPESTATUS[@]}"
    ‹source› | while ‹read›; do show "$a" "$b"; done
    while ‹read›; do show "$a" "$b"; done < <(‹source›)
    ‹read› <<<‹quoted›; show $? "$a" "$b"
    IFS=‹separator› read -ra list <<<‹quoted›; show "${list[@]}"
    mapfile -t list < <(‹source›); show "${list[@]}"
    { cat <<E⏎‹expansion› "‹expansion›" \$a⏎E⏎}
    { cat <<'E'⏎‹expansion›⏎E⏎}
simple
    show ‹word›
    show ‹word› ‹word›
    show ‹word› ‹word›
    echo ‹word› ‹word›
    echo ‹echo_option› ‹word› 'x\ty'
    printf ‹format› ‹word› ‹word›
    printf '%d|%03d|%5.1f\n' ‹number› ‹number› 2
    printf -v b '%s,' ‹word›
    ‹name›=‹value›
    ‹name›+=‹value›
    ‹declare› ‹name›=‹value›
    a=‹value› bash -c 'echo "$a|$b|$1"' - ‹word›
    unset ‹name›
    list=(‹word› ‹word›)
    list+=(‹word›)
    list[‹index›]=‹value›
    unset 'list[‹index›]'
    map[k]=‹value›
    n=$((‹expression›))
    ((‹expression›))
    ((‹update›))
    set ‹option›
    set -- ‹word› ‹word›
    shift
    trap 'echo ‹signal› $?' ‹signal›
    trap - ‹signal›
    eval 'show "$a"'
    echo ‹word› ‹redirect› f
    cat f
    cat <missing
    echo ‹word› >&2
    true
    false
    (exit ‹code›)
    exit ‹code›
condition
    [[ ‹test› ]]
    [[ ‹test› ]]
    [ ‹posix_test› ]
    test ‹posix_test›
    ((‹expression›))
    ! ‹basic_condition›
    ‹basic_condition›
    { ‹condition› && ‹condition›; }
basic_condition
    true
    false
    [[ ‹test› ]]
    grep -q ‹regex› <<<‹quoted›
    (exit ‹code›)
test
    ‹word› == ‹pattern›
    ‹word› = ‹word›
    ‹word› != ‹pattern›
    ‹word› =~ ‹bash_regex›
    ‹quoted› < ‹quoted›
    ‹number› ‹comparison› ‹number›
    ‹unary› ‹word›
    -v ‹name›
    ‹quoted›
    ! ‹test›
    ( ‹test› )
    ‹test› && ‹test›
    ‹test› || ‹test›
posix_test
    ‹quoted› = ‹quoted›
    ‹word› != ‹word›
    ‹number› ‹comparison› ‹number›
    ‹quoted› ‹comparison› 1
    ‹unary› ‹word›
    ! ‹unary› ‹quoted›
    -n ‹quoted› -a ‹number› -gt 1
    -z ‹quoted› -o -f f
word
    ‹literal›
    ‹expansion›
    "‹expansion›"
    ‹quoted›
    p‹expansion›.s
    "‹expansion›"‹literal›
    "$(echo ‹word›)"
value
    ‹literal›
    ‹expansion›
    ‹quoted›
quoted
    "$a"
    "‹expansion›"
    "‹expansion›,‹expansion›"
    " ‹expansion› x "
    'a,,b,'
    ' l\t r '
    ""
literal
    x
    one
    --force
    f
    10
    10.0.0.1
    'a  b'
    '*'
    ''
    a\ b
    $'a\nb'
    k=v
    {1..3}
    {3..1}
    {08..10}
    {a..c}
    n{b,c}
    [fg]
expansion
    $‹parameter›
    ${‹parameter›}
    ${#‹name›}
    ${‹name›‹default›‹operand›}
    ${‹name›‹trim›‹glob›}
    ${‹name›‹replace›‹glob›/‹operand›}
    ${‹name›‹replace›‹glob›}
    ${‹name›:‹slice›}
    ${‹name›‹case›}
    ${list[‹index›]}
    ${list[@]}
    ${list[*]}
    ${#list[@]}
    ${!list[@]}
    ${list[@]:‹slice›}
    ${list[@]‹trim›‹glob›}
    ${@:‹slice›}
    ${map[k]}
    ${map[$n]:-none}
    ${BASH_REMATCH[1]:-}
    $((‹expression›))
    $(‹source›)
    `echo $a`
expression
    ‹term›
    ‹expression› ‹operator› ‹expression›
    (‹expression›) ‹operator› ‹term›
    ‹expression› / 2
    ‹expression› % 3
    ‹term› ? ‹term› : ‹term›
    !‹term›
source
    rows
    echo ‹quoted›
    printf '%s\n' ‹word› ‹word›
    printf 'no newline'
    seq 3
    cat f
filter
    cat
    grep ‹grep_option› ‹regex›
    sed 's/‹sed_regex›/‹sed_replacement›/‹sed_flag›'
    sed -n ‹sed_address›p
    sed ‹sed_address›d
    awk '‹awk›'
    awk -F‹separator› '{print NF, $2}'
    cut -d‹separator› -f‹fields›
    cut -c‹fields›
    tr ‹tr›
    sort ‹sort_option›
    uniq
    wc ‹wc_option›
    tail ‹tail_option›
    paste -sd‹separator›
    tee copy
    xargs ‹xargs›
read
    read -r a b
    read -r a
    read a b
    IFS=‹separator› read -r a b
    IFS= read -r a
awk
    {print $1}
    NR > 1 {print $NF}
    $2 > 9 {n++} END {print n + 0}
    /a/ {printf "%s,", $2}
    !seen[$0]++
    END {exit NR > 2}
"""
_TOKENS = r"""
name: a b ips path unset_name
parameter: a b n ips path unset_name 1 2 9 @ * # ? list
default: :- - :+ + := :?
operand: x $n "$a" 'q␣r' u␣v ∅
trim: # ## % %%
replace: / // /# /%
glob: o * ? *, ,* */ .* [0-9] [!a-z]* "$n" 10.0.0.1 \/
slice: 1 0:2 1:1 ␣-1 ␣-2:1 n 9 ␣-30
case: ^^ ,, ^
index: 0 1 -1 5 n-2
pattern: x * o* --* *"␣"* "$a" $a [0-9]* ?? '*' *,10.0.0.1,* *.db ""
bash_regex: ^o ^[0-9]+$ ([a-z]+)\␣(.*) "." ^(--force|x)$ [[:space:]] 10\.0\.(0) o*e t?w
regex: a '^a' '[0-9]$' 10.0.0.1 'e.*r' '^$'
number: 1 0 $n 10 -2 "$#" ${#a} 010
comparison: -eq -ne -lt -le -gt -ge
unary: -n -z -f -e -s -d
term: 1 0 2 n $n 7 -3 unset_name ${#list[@]} 010 10#08 list[2]
operator: + - * < <= == != && || >
update: n++ n-- ++n n+=2 n*=2 n=0
code: 0 1 3
jump: break continue
declare: export declare
option: -e +e -u -o␣pipefail -euo␣pipefail -E -f
signal: EXIT ERR
redirect: > >>
echo_option: -n -e
format: '%s\n' '%s=%s\n' '%-6s|%3s\n' '%.2s\n' '%b\n'
separator: , '␣' . =
grep_option: -e -v -c -o -i -w -x -F -E -n -vc
sed_regex: a [0-9][0-9]* ^ \(.\)$ ␣*
sed_replacement: X <&> ∅
sed_flag: ∅ g 2
sed_address: 1 2,3 '$' /a/
fields: 1 2 2- 1,3 -2
tr: ,␣'\n' -d␣'␣' -s␣'␣' a-z␣A-Z -d␣'[:space:]' '\n'␣,
sort_option: ∅ -r -n -u -rn -nu
wc_option: -l -w -c
tail_option: -1 -n␣2 -n␣+2
xargs: ∅ -n1 -r␣echo␣x -I{}␣echo␣'<{}>' -n2␣echo -L1␣echo
"""
"""Rules whose alternatives fit on one line. ``␣`` is a space, and ``∅`` is the empty text."""


def _parse_rules() -> dict[str, list[str]]:
    rules = {}
    for name, body in re.findall(r"(?m)^(\w+)\n((?:    .*\n)+)", _GRAMMAR):
        rules[name] = [line.strip().replace("⏎", "\n") for line in body.splitlines()]
    for name, body in re.findall(r"(?m)^(\w+): (.*)", _TOKENS):
        rules[name] = [token.replace("␣", " ").replace("∅", "") for token in body.split()]
    return rules


_RULES = _parse_rules()


def generate_statements(random: Random) -> list[str]:
    """Return the statements of a script, to which :func:`build_script` adds the prelude."""
    options = random.choice(["", "", "set -e", "set -euo pipefail"])
    return [options, *(_expand("statement", random, ()) for _ in range(random.randint(1, 4)))]


def build_script(statements: list[str]) -> str:
    """Return a script that runs ``statements``, and then prints the last exit code and the variables."""
    return PRELUDE + "\n".join([*statements, 'show $? "${a-}" "${b-}" "$n" "${list[@]}" "$@"\n'])


def _expand(rule: str, random: Random, outer_rules: tuple[str, ...]) -> str:
    alternatives = _RULES[rule]
    is_too_deep = rule in _RECURSIVE_RULES and sum(name in _RECURSIVE_RULES for name in outer_rules) >= MAX_DEPTH
    template = alternatives[0] if is_too_deep else random.choice(alternatives)
    # Nested statements need their own function, file and counter.
    template = re.sub(r"\b(?:fn|out|w|i)\b", rf"\g<0>{len(outer_rules)}", template) if rule == "statement" else template
    return re.sub(r"‹(\w+)›", lambda match: _expand(match[1], random, (*outer_rules, rule)), template)
