# shellcheck shell=bash disable=SC2154  # variables of scripts/compose-test.sh, which sources this
# The ways in which users start the image. `--entrypoint` is what a pod's `command` does, and `-w /tmp` is Compose.

# keeps_data_in DIRECTORY ARGUMENT...: `docker run` starts a node, whose files are in that directory only.
keeps_data_in() {
  local status=0
  docker run --detach --name started --network none "${@:2}" >/dev/null || status=1
  wait_until 30 docker exec started raft-namesrv probe --http 127.0.0.1:10076 || status=1
  docker exec started test -f "$1/marker" || status=1
  if docker diff started | grep '/marker$'; then status=1; fi
  docker logs --tail 5 started
  docker rm --force --volumes started >/dev/null
  return "$status"
}

check_image_starts() {
  local volume=/var/lib/raft-namesrv own=$work/own-volume
  install -d -o 9876 -m 700 "$own" "$own"-{2,3,4,5}
  echo dataDirectory=data >"$work/namesrv.conf"
  check 'without --data, a node uses the volume' keeps_data_in "$volume" -w /tmp raft-namesrv serve
  check '  also as root' keeps_data_in "$volume" --user root raft-namesrv serve
  check '  and with another entry point' keeps_data_in "$volume" -w /tmp --entrypoint raft-namesrv raft-namesrv serve
  check 'a mount at /data is used' keeps_data_in /data -v "$own:/data" raft-namesrv serve
  check '  and found from Compose' keeps_data_in /data -v "$own:/data" -w /tmp --tmpfs /tmp raft-namesrv serve
  check '  with a relative settings file' \
    keeps_data_in /data -v "$own:/data" -v "$work/namesrv.conf:/etc/n.conf" -w /tmp raft-namesrv serve -c etc/n.conf
  check '  and from a pod' keeps_data_in /data -v "$own:/data" --entrypoint mqnamesrv raft-namesrv
  check 'so is a mount at /tmp/data' keeps_data_in /tmp/data -v "$own:/tmp/data" -w /tmp raft-namesrv serve
  check "  and one at the user's working directory" keeps_data_in /srv/data -v "$own-2:/srv" -w /srv raft-namesrv serve

  check 'the default command uses a named directory' keeps_data_in /own -v "$own-3:/own" -e RAFT_NAMESRV_DATA=/own raft-namesrv
  check '  and else the volume' keeps_data_in "$volume" -v "$own-4:$volume" -v "$own-5:/data" raft-namesrv
  check '  where its node stays' keeps_data_in "$volume" -v "$own-4:$volume" -v "$own-5:/own" -e RAFT_NAMESRV_DATA=/own raft-namesrv
  check '  also beside a new mount' keeps_data_in "$volume" -v "$own-4:$volume" -v "$own-5:/data" raft-namesrv serve
  check '  which stays empty' test ! -e "$own-5/marker"

  check "Java's word starts a node" keeps_data_in "$volume" raft-namesrv nameserver -n a:1
  check '  and so does a line with a setting for brokers' keeps_data_in "$volume" raft-namesrv sh mqnamesrv autoCreateTopicEnable=true
  check "  and a pod's command" keeps_data_in "$volume" --entrypoint sh raft-namesrv mqnamesrv
  check '  in a shell' keeps_data_in "$volume" --entrypoint sh raft-namesrv -c './mqnamesrv start'
}
