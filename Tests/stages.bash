# For Tests/run and Tests/soak to source: runs stages, keeps their logs, counts their tests, and prints the summary.
#
#   TEST_LOGS             the folder in which the logs of failed tests, and of a failed or cancelled run, stay (.build-logs)
#   TEST_EXPECTED_SKIPS   files of patterns, separated by colons. A skip for another reason is a failure
Config/helpers/check-tmp || exit
. Config/no-proxy.bash

shown_log_lines=40

TEST_LOGS=$(realpath --canonicalize-missing "${TEST_LOGS:-.build-logs}")
export TEST_LOGS
# Stages write here from their start, so that even SIGKILL loses nothing.
logs=$TEST_LOGS/stages-$(date +%Y%m%d-%H%M%S)-$$
mkdir -p "$logs" || exit
# A short name, because the path of a Unix socket has at most 107 bytes.
work=$(mktemp -d "${TMPDIR:-/tmp}/lh.XXXXXX") || exit
# Servers that give up their rights (Squid, PostgreSQL) must get through to folders of their own in it.
chmod 711 "$work"
# For the suites that choose their folder themselves, or leave it behind after a failure.
with_usual_tmp=(env -u TMPDIR ${TMPDIR:+"TMPDIR=$TMPDIR"})
export TMPDIR=$work
# Where tests write why they failed.
export TEST_REASONS=$logs/reasons
# A line for each skipped test: the reason, a tab, and its name.
export TEST_SKIPS=$work/skips
# A line for each repeated attempt: the test's name, a tab, and the reason.
export TEST_REPEATS=$work/repeats
touch "$TEST_SKIPS" "$TEST_REPEATS"

passed=0
failed=0
skipped=0
summary=()

# ---- the end of a run ------------------------------------------------------------------------------------------------
# family PID: this process and all below it. Any of them may have ended meanwhile.
family() {
  local child
  echo "$1"
  # shellcheck disable=SC2013 # these files have words
  for child in $(cat /proc/"$1"/task/*/children 2>/dev/null); do family "$child"; done
}

clean_up() {
  local job
  # Stages in the background ignore Ctrl-C.
  for job in $(jobs -pr); do family "$job" | xargs kill 2>/dev/null; done
  wait
  rm -rf "$work"
}

cancel() {
  printf '\nThe run is cancelled. Its logs stay in %s\n' "$logs"
  exit 130
}
trap clean_up EXIT
trap cancel INT TERM HUP

# patterns FILE…: their lines without comments, as one pattern.
patterns() { grep -hvE '^(#|$)' "$@" | paste -s -d '|'; }

count_skips() {
  local reason name files expected='.*'
  if [ -n "${TEST_EXPECTED_SKIPS:-}" ]; then
    IFS=: read -r -a files <<<"$TEST_EXPECTED_SKIPS"
    expected=$(patterns "${files[@]}") || expected='^$'
  fi
  while IFS=$'\t' read -r reason name; do
    if [[ $reason =~ $expected ]]; then
      skipped=$((skipped + 1))
    else
      failed=$((failed + 1))
      printf 'failed: %s\n    skipped for a reason that %s lacks: %s\n' "$name" "$TEST_EXPECTED_SKIPS" "$reason" >>"$TEST_REASONS"
    fi
  done <"$TEST_SKIPS"
  if [ -s "$TEST_SKIPS" ]; then
    printf '\n==== skipped\n'
    cut -f 1 "$TEST_SKIPS" | sort | uniq -c | sort -rn
  fi
}

# show_section TITLE FILE: unless the file is empty.
show_section() {
  if [ ! -s "$2" ]; then return; fi
  printf '\n==== %s\n' "$1"
  cat "$2"
}

finish() {
  local status=1
  count_skips
  show_section repeated "$TEST_REPEATS"
  show_section why "$TEST_REASONS"
  printf '\n'
  if [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]; then
    status=0
    rm -r "$logs"
  else
    echo "The logs of all stages stay in $logs, and those of failed tests beside that folder."
  fi
  if [ -n "${TABLE_SEED:-}" ]; then echo "TABLE_SEED=$TABLE_SEED draws the same samples again."; fi
  printf '%s\n' "${summary[@]}"
  printf '%-20s %5d s\n' "together" "$SECONDS"
  printf 'repeated attempts: %d\n' "$(wc -l <"$TEST_REPEATS")"
  printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
  exit "$status"
}

# broken NAME: ends the run after the failure of a stage that the others need.
broken() {
  failed=$((failed + 1))
  if Config/helpers/check-network "$logs/$1.log" 2>>"$TEST_REASONS"; then blame "$1"; fi
  finish
}

# ---- stages ----------------------------------------------------------------------------------------------------------
# note NAME SECONDS STATUS: remembers the time and the fate of a stage.
note() {
  local fate=ok
  if [ "$3" -ne 0 ]; then fate="FAILED ($3)"; fi
  summary+=("$(printf '%-20s %5d s  %s' "$1" "$2" "$fate")")
  return "$3"
}

# stage NAME COMMAND…: runs it with its output on the terminal and in its log.
stage() {
  local name=$1 start=$SECONDS
  printf '\n==== %s\n' "$name"
  "${@:2}" 2>&1 | tee "$logs/$name.log"
  note "$name" $((SECONDS - start)) "${PIPESTATUS[0]}"
}

# needed NAME COMMAND…: a stage without which the run cannot go on.
needed() { stage "$@" || broken "$1"; }

# beside NAME COMMAND…: runs it silently in the background. `join NAME` waits for it and prints its output.
beside() {
  local name=$1 start=$SECONDS
  {
    "${@:2}" >"$logs/$name.log" 2>&1
    echo "$? $((SECONDS - start))" >"$work/$name.end"
  } &
}

join() {
  local seconds=0 status=1
  printf '\n==== %s\n' "$1"
  until [ -s "$work/$1.end" ]; do wait -n || break; done
  cat "$logs/$1.log"
  read -r status seconds <"$work/$1.end"
  note "$1" "$seconds" "$status"
}

# blame NAME: the end of what a stage has printed is the reason of its failure.
blame() {
  local folder
  echo "failed: $1" >>"$TEST_REASONS"
  tail -n "$shown_log_lines" "$logs/$1.log" | sed 's/^/    /' >>"$TEST_REASONS"
  # The programs of Tests/Chaos leave their members' logs in a temporary folder.
  folder=$(sed -n 's/.*; logs and data in //p' "$logs/$1.log" | tail -n 1)
  if [ -d "$folder" ]; then find "$folder" -maxdepth 1 -name '*.log' -exec install -D -m 644 -t "$logs/$1" {} +; fi
}

# ---- stages that are one test ----------------------------------------------------------------------------------------
one_count() {
  if [ "$2" -eq 0 ]; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    blame "$1"
  fi
}

one() {
  stage "$@"
  one_count "$1" $?
}

one_join() {
  join "$1"
  one_count "$1" $?
}

# ---- stages of Python tests ------------------------------------------------------------------------------------------
# python_count NAME STATUS: counts the tests of a stage that has ended with "N passed, N failed, N skipped".
python_count() {
  local good bad
  read -r good _ bad _ < <(grep -aE '^[0-9]+ passed, [0-9]+ failed' "$logs/$1.log" | tail -n 1)
  if [ "$2" -ne 0 ] && [ "${bad:-0}" -eq 0 ]; then bad=1; fi
  passed=$((passed + good))
  failed=$((failed + bad))
  return "$2"
}

python_stage() {
  stage "$@"
  python_count "$1" $?
}

python_join() {
  join "$1"
  python_count "$1" $?
}

# suite NAME COMMAND…: a stage of Python tests that write no reasons themselves.
suite() { python_stage "$@" || blame "$1"; }

# ---- stages of Swift tests -------------------------------------------------------------------------------------------
# swift_reasons LOG: the issues that Swift's tests have recorded, with all their lines, and where a process has crashed.
swift_reasons() {
  awk '/^✘ Test .* recorded an issue/ { shown = 1; sub(/^✘ /, "failed: "); print; next }
    /^(Fatal error|\*\*\* )|unexpected signal/ { shown = 1; print "failed: " $0; next }
    /^[✔✘◇]/ { shown = 0 }
    shown { print "    " $0 }' "$1"
}

# Without `swift test`, which lets only one run go on at a time.
swift_testing() { "${LEASEHOLD%/*}/leaseholdPackageTests.xctest" --testing-library swift-testing "$@"; }

# swift_tests NAME ARGUMENTS…: many tests wait for something within a time limit. Hundreds at once would take the processors from
# each other until some are late, so only a few run at a time.
swift_tests() {
  local log=$logs/$1.whole.log status
  SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=8 NO_COLOR=1 swift_testing "${@:2}" >"$log" 2>&1
  status=$?
  grep -E '^(✘|error:|.*: error:)|recorded an issue|Fatal error|^✔ Test run|^(simulator|years):' "$log"
  [ "$status" -eq 0 ] || tail -n "$shown_log_lines" "$log"
  return "$status"
}

# swift_count NAME STATUS: counts the tests of a stage that has ended.
swift_count() {
  local log=$logs/$1.whole.log status=$2 good bad
  good=$(grep -cE '✔ Test ".* passed after' "$log")
  bad=$(grep -cE '^✘ Test [^"]*("[^"]*"|[A-Za-z_`0-9]+\(.*\)) .*failed after' "$log")
  # A crash fails no single test, and it takes every test behind it along.
  if [ "$status" -ne 0 ] && [ "$bad" -eq 0 ]; then bad=1; fi
  sed -nE 's/^➜ Test (.*) skipped: "(.*)"$/\2\t\1/p; s/^➜ Test (.*) skipped[.]$/no reason is given\t\1/p' "$log" >>"$TEST_SKIPS"
  passed=$((passed + good))
  failed=$((failed + bad))
  [ "$status" -eq 0 ] || swift_reasons "$log" >>"$TEST_REASONS"
}

swift_stage() {
  stage "$1" swift_tests "$@"
  swift_count "$1" $?
}

swift_join() {
  join "$1"
  swift_count "$1" $?
}
