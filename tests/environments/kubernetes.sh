# shellcheck shell=bash disable=SC2154  # variables of containers.sh
# Sourced by kubernetes-test.sh: a real Kubernetes of one machine, with the settings in tests/kubernetes. It lives in
# namespaces of its own, so its processes, mounts and addresses end with their first process.

export KUBECONFIG=/run/test/kubeconfig.yaml KUBECACHEDIR=/run/test/cache

if [ "${IPV6:-}" = yes ]; then
  machine_ip=fd88::1 pod_subnet=fd88::/64 service_subnet=fd89::/112
else
  machine_ip=10.88.0.1 pod_subnet=10.88.0.0/24 service_subnet=10.89.0.0/24
fi

# Runs a command in the namespaces.
inside() { nsenter --target "$first_process" --net --mount --pid --wd="$repository" "$@"; }

kubectl() { inside kubectl "$@"; }

helm() { inside helm "$@"; }

make_namespaces() {
  # A shell as the first process collects the orphans that containerd leaves.
  spawn namespaces unshare --net --pid --mount-proc --kill-child bash -c 'sleep infinity & wait'
  wait_until 10 pgrep --parent "${pids[namespaces]}" --exact bash || die "no namespaces: $(cat "$work/namespaces.out")"
  first_process=$(pgrep --parent "${pids[namespaces]}")
  mkdir "$work/lib" "$work/log"
  inside bash -es "$work" "$machine_ip" "$pod_subnet" <<'SETUP'
mount -t tmpfs none /run
mount --bind "$1/lib" /var/lib
mount --bind "$1/log" /var/log
cp -r tests/kubernetes /run/test
sed -i "s|10.88.0.0/24|$3|; s|10.88.0.1\([]]*\)$|\"$2\"\1|" /run/test/{pods.conflist,kubelet.yaml,Corefile}
if [[ $2 == *:* ]]; then
  sed -i "s|10.88.0.1|[$2]|" /run/test/kubeconfig.yaml
  sysctl --quiet --write net.ipv6.conf.default.accept_dad=0
fi
# The kubelet insists on these values. It gets files that have them, and the machine keeps its own.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  echo "${setting#*=}" >"/run/test/${setting##*/}"
  mount --bind "/run/test/${setting##*/}" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
ip link set lo up
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add "$2/${3#*/}" dev pods
ip link set pods up
echo test,test,1,system:masters >/run/test/tokens
openssl ecparam -name prime256v1 -genkey -noout -out /run/test/key
SETUP
}

start_kubernetes() {
  make_namespaces
  spawn etcd inside etcd --data-dir /run/etcd
  spawn containerd inside containerd --config /run/test/containerd.toml
  spawn api-server inside kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$machine_ip" \
    --token-auth-file /run/test/tokens --service-cluster-ip-range "$service_subnet" --service-account-issuer test \
    --service-account-key-file /run/test/key --service-account-signing-key-file /run/test/key \
    --kubelet-preferred-address-types InternalIP
  wait_until 120 kubectl get --raw /readyz || die "no API server: $(tail -n 5 "$work/api-server.out")"
  spawn controllers inside kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --flex-volume-plugin-dir /run/plugins
  # The scheduler can miss that a pod's claim was bound. By default it looks again after five minutes; this makes it 30 s.
  spawn scheduler inside kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --pod-max-in-unschedulable-pods-duration 1s
  spawn kubelet inside kubelet --kubeconfig "$KUBECONFIG" --config /run/test/kubelet.yaml --hostname-override machine \
    --node-ip "$machine_ip" --volume-plugin-dir /run/plugins
}

start_dns() { spawn dns inside coredns -conf /run/test/Corefile; }

# Hands the image to containerd, and with it one that only holds the namespaces of a pod.
load_images() {
  printf '%s\n' 'FROM debian:bookworm-slim' 'ENTRYPOINT ["sleep", "infinity"]' | docker build --tag pause - \
    && docker save raft-namesrv pause | inside ctr --namespace k8s.io images import -
}

# make_volumes COUNT: empty ones, each of which one claim can take.
make_volumes() {
  local number
  for number in $(seq "$1"); do
    mkdir "$work/volume-$number"
    cat <<VOLUME
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 8Gi }
  local: { path: $work/volume-$number }
  nodeAffinity:
    required:
      nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }]
VOLUME
  done | kubectl create --filename -
}
