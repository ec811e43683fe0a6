# A shortcut for the probes of containers: `warrenctl -q ping` and `warrenctl -q check_port_connectivity` without the
# start of Node.js, which takes most of their time. The node runs the check (node/admin/service/admin-probe.ts).
#
# It only reports success. After any other exit code, the caller runs the real warrenctl, which decides and explains.
# Arguments are those of warrenctl.
set -eu
check= quiet= data=
while [ $# -gt 0 ]; do
  case $1 in
    --data-dir) data=$2 && shift ;;
    -t | --timeout) [[ $2 =~ ^[1-9][0-9]{0,3}$ ]] || exit 1 && shift ;;
    -q | --quiet) quiet=true ;;
    ping | check_port_connectivity) [ -z "$check" ] || exit 1 && check=$1 ;;
    *) exit 1 ;;
  esac
  shift
done
[ -n "$quiet" ]

form='"address":"127\.0\.0\.1:([0-9]+)","instanceId":"([0-9a-f]{32})".*"cookieFile":"([^"]*)"'
[[ $(<"$data/admin-node.json") =~ $form ]] || exit 1
port=${BASH_REMATCH[1]} instance=${BASH_REMATCH[2]}
cookie=${RABBITMQ_ERLANG_COOKIE:-$(<"${BASH_REMATCH[3]}")}
proof=$(printf 'warren-probe %s %s' "$instance" "$cookie" | sha256sum)
path=/probe/$check/${proof:0:64}

# One request in HTTP/2 (RFC 9113, and RFC 7541 for the headers). The lengths fit into one byte.
printf -v headers '\\0\\0\\x%02x\\1\\5\\0\\0\\0\\1\\x82\\x86\\1\\x09localhost\\4\\x%02x' $((${#path} + 15)) ${#path}
preface='PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
settings='\0\0\0\4\0\0\0\0\0'
# GOAWAY makes the node close the connection after its answer.
goaway='\0\0\x08\7\0\0\0\0\0\0\0\0\0\0\0\0\0'
exec 3<>"/dev/tcp/127.0.0.1/$port"
printf "$preface$settings$headers%s$goaway" "$path" >&3

# The answer is a line of text between the frames. Reading to the end avoids a reset of the connection.
LC_ALL=C
text=
while IFS= read -r line; do
  if [[ $line == 'passed: '* ]]; then text=${line#passed: }; fi
done <&3
[ -n "$text" ]
echo "$text"
