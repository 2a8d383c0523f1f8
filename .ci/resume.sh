# shellcheck shell=bash
# Lets `.ci/run --full` resume: keeps the result of each step and test file in .cache/full, by commit.
# scripts/test/resume.ts has the format.

# The file that this run reads and appends to; empty if it does not record.
record=

# The tests that run as nobody may be unable to reach .cache, so they get a copy at $1, whose new lines are passed on.
open_record() {
  local commit kept lines line
  if ! commit=$(git rev-parse HEAD) || [ -n "$(git status --porcelain)" ]; then
    echo 'ci: the tree is not that of a commit, so this run neither resumes nor is recorded'
    return
  fi
  # Without these variables, a file passes with fewer tests.
  kept=.cache/full/$commit${REAL_CONSUL_1_16:+-consul}${PROCONSUL_LONG_TESTS:+-long}.jsonl
  mkdir -p .cache/full && touch "$kept" && install -m 666 "$kept" "$1" || return
  record=$1
  lines=$(wc -l <"$record")
  echo "ci: $kept has $lines results; delete it to start again"
  # In a subshell, so that `wait` ignores it. It ends after this script.
  (tail --pid=$$ -n "+$((lines + 1))" -f <"$record" | while IFS= read -r line; do
    if [ "$(git rev-parse HEAD)" != "$commit" ] || [ -n "$(git --no-optional-locks status --porcelain -uno)" ]; then
      echo 'ci: the tree has changed, so the rest of this run is not recorded' >&2
      break
    fi
    printf '%s\n' "$line" >>"$kept"
  done &)
}

# step NAME COMMAND...: runs the command, unless it has passed for this commit.
step() {
  local name=$1 status=0 failures=
  local passed="{\"name\":\"$name\",\"failures\":[]}"
  shift
  if [ -n "$record" ] && grep -qxF "$passed" "$record"; then
    echo "ci: $name has passed before"
    return
  fi
  "$@" || { status=$? failures="\"$name\""; }
  [ -z "$record" ] || echo "{\"name\":\"$name\",\"failures\":[$failures]}" >>"$record"
  return "$status"
}
