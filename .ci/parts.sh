# Functions for the scripts in this folder. They run the parts of a CI job, and add up their times and their tests.
#
# A script defines a function `job` that consists of parts, and calls `run_job` with the names of the parts to run.
# `job` is called twice: first to collect the names, and then to run the parts.

# run_job [NAME...]: runs these parts, or all. Prints their times and failures, and the totals in the last line.
# Fails if a part has.
run_job() {
  chosen=("$@") known=() checks=() expected=() is_listing=true
  job
  local name
  for name in "$@"; do
    if ! is_among "$name" "${known[@]}"; then
      echo "${0##*/}: unknown part '$name', expected some of: ${known[*]}" >&2
      exit 64
    fi
  done
  scratch=$(mktemp -d) is_listing=false
  trap 'rm -rf "$scratch"' EXIT
  # Parts may install programs here.
  PATH=$PATH:$scratch/programs/bin
  job
  sum_up
}

# Prints the names of the parts as a JSON array, without those that only prepare other parts.
list_job() {
  chosen=() known=() checks=() expected=() is_listing=true
  job
  local names
  printf -v names '"%s",' "${checks[@]}"
  echo "[${names%,}]"
}

# part NAME SECONDS COMMAND...: runs the command with a time limit, and records its time, and its last "N skipped"
# and "N passed, N failed". A part fails if both numbers are 0. With `needed_by='NAME...'` in front, it also runs if one
# of those parts is chosen.
part() {
  local name=$1 seconds=$2
  shift 2
  if $is_listing; then
    known+=("$name")
    if [ "$name" != setup ] && [ -z "${needed_by:-}" ]; then checks+=("$name"); fi
    if is_chosen "$name" ${needed_by:-}; then expected+=("$name"); fi
    return
  fi
  is_among "$name" "${expected[@]}" || return 0

  echo "== $name"
  local file=$scratch/$name TIMEFORMAT='%0R %0U %0S' status elapsed user system passed=0 failed=0 skipped sum
  { time timeout --kill-after=20 "$seconds" "$@" 2>&1; } 2>"$file.time" | tee "$file.output"
  status=${PIPESTATUS[0]}
  read -r elapsed user system < <(tail -n 1 "$file.time")
  sum=$(grep -Eo '^[0-9]+ passed, [0-9]+ failed' "$file.output" | tail -n 1)
  if [ -n "$sum" ]; then read -r passed _ failed _ <<<"$sum"; fi
  read -r skipped _ < <(grep -Eo '^[0-9]+ skipped' "$file.output" | tail -n 1)
  if [ "$status" -ne 0 ] && [ "$failed" -eq 0 ]; then
    failed=1
    if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then echo "$name did not end within $seconds s"; fi
  elif [ -n "$sum" ] && [ $((passed + failed)) -eq 0 ]; then
    failed=1
    echo "$name ran no test"
  fi
  echo "== $name: $elapsed s"
  echo "$elapsed $((user + system)) $passed $failed ${skipped:-0}" >"$file.result"
}

# side_by_side FUNCTION...: runs the functions, which consist of parts, at the same time. Each line of output begins with
# the name of its function.
side_by_side() {
  local name
  for name in "$@"; do
    if $is_listing; then "$name"; else "$name" 2>&1 | sed -u "s/^/$name: /" & fi
  done
  wait
}

# Returns whether all parts run, or one of these.
is_chosen() {
  [ ${#chosen[@]} -eq 0 ] && return
  local name
  for name in "$@"; do
    if [ "$name" = setup ] || is_among "$name" "${chosen[@]}"; then return; fi
  done
  return 1
}

# is_among WORD WORD...
is_among() {
  local wanted=$1 word
  shift
  for word in "$@"; do [ "$word" = "$wanted" ] && return; done
  return 1
}

# first_failure FILE: prints the lines of a part's output that say what failed. A log is often cut down to its end.
first_failure() {
  { grep -a -A 11 -E '^FAIL' "$1" || tail -n 6 "$1"; } | head -n 12 | cut -c -300
}

sum_up() {
  local row='%-22s %8s %10s %7s %7s %7s\n' name elapsed processor passed failed skipped
  local all_passed=0 all_failed=0 all_skipped=0 failed_parts=()
  printf "\n$row" part seconds processor passed failed skipped
  for name in "${expected[@]}"; do
    # A part without a result was interrupted.
    read -r elapsed processor passed failed skipped < <(cat "$scratch/$name.result" 2>/dev/null || echo '- - 0 1 0')
    printf "$row" "$name" "$elapsed" "$processor" "$passed" "$failed" "$skipped"
    all_passed=$((all_passed + passed)) all_failed=$((all_failed + failed)) all_skipped=$((all_skipped + skipped))
    if [ "$failed" -gt 0 ]; then failed_parts+=("$name"); fi
  done
  for name in "${failed_parts[@]}"; do first_failure "$scratch/$name.output" 2>/dev/null | sed "s/^/$name: /"; done
  echo "$((SECONDS / 60)) min $((SECONDS % 60)) s in all"
  echo "$all_skipped skipped"
  echo "$all_passed passed, $all_failed failed"
  [ "$all_failed" -eq 0 ]
}
