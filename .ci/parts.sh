# Functions for the scripts in this folder. They run the parts of a CI job and add up passed and failed tests.
passed=0
failed=0

# part NAME SECONDS COMMAND...: runs the command with a time limit, and adds its last "N passed, N failed" to the
# totals.
part() {
  local name=$1 seconds=$2 output sum status
  shift 2
  echo "== $name"
  output=$(mktemp)
  timeout --kill-after=20 "$seconds" "$@" 2>&1 | tee "$output"
  status=${PIPESTATUS[0]}
  sum=$(grep -Eo '^[0-9]+ passed, [0-9]+ failed' "$output" | tail -n 1)
  rm -f "$output"
  local part_passed=0 part_failed=0
  if [ -n "$sum" ]; then read -r part_passed _ part_failed _ <<<"$sum"; fi
  if [ "$status" -ne 0 ] && [ "$part_failed" -eq 0 ]; then
    part_failed=1
    if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then echo "$name did not end within $seconds s"; fi
  fi
  passed=$((passed + part_passed))
  failed=$((failed + part_failed))
}

# side_by_side FUNCTION...: runs the functions, which consist of parts, at the same time. Each line of output begins with
# the name of its function.
side_by_side() {
  local folder name own_passed own_failed
  folder=$(mktemp -d)
  for name in "$@"; do
    (
      passed=0 failed=0
      "$name"
      echo "$passed $failed" >"$folder/$name"
    ) 2>&1 | sed -u "s/^/$name: /" &
  done
  wait
  for name in "$@"; do
    read -r own_passed own_failed <"$folder/$name" || { own_passed=0 own_failed=1; }
    passed=$((passed + own_passed))
    failed=$((failed + own_failed))
  done
  rm -rf "$folder"
}

# Installs nftables. Without it, `npm run chaos` skips the faults that drop only some packets of a link.
install_nftables() {
  if command -v nft >/dev/null || [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then return; fi
  export DEBIAN_FRONTEND=noninteractive
  { apt-get update -qq && apt-get install -y -qq --no-install-recommends nftables; } >/dev/null 2>&1 ||
    echo 'nftables could not be installed'
}

# Prints the totals. Fails if any part has failed.
sum_up() {
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
}
