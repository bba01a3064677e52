# The functions of REMAINING-FILES. See remaining_files.py for the rule.

# check_remaining_files IP: fail if the member at IP is live, and another member
# has a damaged or unverified file. The cluster could give up its only intact
# copy of the data.
check_remaining_files() (
  for db in nb sb; do
    member_states "$db" | grep -qFx "$1 live" || exit 0
  done
  must_verify=yes
  until_so 9 'the file check' damaged_members "$1"
)
