"""Sample lines that appear between status commands in a pasted terminal session.

``CHANGES`` modify the cluster, ``FAULTS`` report a problem, and ``NOISE`` is irrelevant. A literal ``\\n`` separates
the lines of a single entry.
"""

from tests.support.pasted.outputs import ADDRESSES, PODS

PROMPTS = (
    *("$ ", "# ", "", "root@m1:~# ", "[root@m1 ~]#", "\u279c  ~ ", "\u276f ", "PS C:\\a> ", "C:\\a>", "bash-5.1# "),
    *("(venv) [ops@jump k8s]$ ", "m1:~ # ", "/ # ", "ops@jump ~ % ", "\u2514\u2500$ ", "[10:22:31] root@m1:~# "),
    *("+ ", "  512  2031-01-02 10:00:01 ", "> ", "- ", "1. ", "然后执行\uff1a", "我执行了 ", "then I ran: "),
)
CHANGE_COMMANDS = (
    *("kubectl ko nb kick c1c1", "kubectl cordon ctl-c", "rm -rf /etc/origin/ovn/*", "bash install.sh", "./install.sh"),
    *("systemctl restart kubelet", "reboot", "k -n kube-system scale deploy ovn-central --replicas 2"),
)
A, B, C = PODS.values()
HOST = ADDRESSES["ctl-c"]
CHANGES = f"""\
$ ufw enable
$ firewall-cmd --reload
$ kubectl delete machine prod-control-plane-x7k2p
$ kubectl scale kcp/prod --replicas=1
$ kubectl ko nb kick c1c1
started removal
[root@ctl-a ~]# kubectl ko sb kick c2c2
sent removal request to leader
$ kubectl exec -n kube-system {A} -- ovn-appctl -t /var/run/ovn/ovnsb_db.ctl cluster/kick OVN_Southbound c2c2
$ kubectl exec -it {A} -n kube-system -- ovs-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/leave OVN_Northbound
$ kubectl ko nb restore
# kubectl ko reload
$ kubectl cordon ctl-c
node/ctl-c cordoned
kubectl drain ctl-c --ignore-daemonsets --delete-emptydir-data
$ kubectl delete node ctl-c
$ kubectl label node ctl-c kube-ovn/role-
node/ctl-c unlabeled
$ kubectl taint nodes ctl-c example.com/x=y:NoExecute
$ kubectl -n kube-system scale deployment/ovn-central --replicas=2
deployment.apps/ovn-central scaled
$ k -n kube-system delete po {C}
pod "{C}" deleted
$ kubectl rollout restart -n kube-system deploy ovn-central
deployment.apps/ovn-central restarted
$ kubectl -n kube-system set env deploy/ovn-central NODE_IPS=10.44.0.21
$ kubectl edit deploy -n kube-system ovn-central
$ kubectl apply -f kube-ovn.yaml
$ for p in $(kubectl get pod -o name | grep central); do kubectl delete $p; done
$ bash install.sh
sh install.sh
root@ctl-c:~# ./cleanup.sh
$ helm upgrade kube-ovn ./charts/kube-ovn --set MASTER_NODES=10.44.0.21
root@ctl-c:~# rm -rf /etc/origin/ovn
root@ctl-c:~# mv /etc/origin/ovn/ovnnb_db.db /root
$ ssh ctl-c 'rm -f /etc/origin/ovn/*.db'
$ ssh ctl-c reboot
root@ctl-c:~# systemctl restart kubelet
sudo systemctl stop containerd
root@ctl-c:~# crictl stop 1f2e3d4c5b6a7
root@ctl-c:~# iptables -A INPUT -p tcp --dport 6643 -j DROP
$ ansible-playbook -i hosts upgrade.yml
$ virsh destroy ctl-c
$ openstack server reboot ctl-c
$ oc adm drain ctl-c
PS C:\\> kubectl delete node ctl-c
$ kubectl exec -n kube-system {A} -- kill 1
$ ovnswap apply remove ctl-c --backend kube
$ kubectl ko -n kube-system nb kick c1c1
$ kubectl-ko nb kick c1c1
$ /usr/local/bin/kubectl-ko sb kick c2c2
$ ./kubectl-ko nb restore
$ ko nb kick c1c1
$ kc delete pod -n kube-system {C}
$ kubecolor delete pod -n kube-system {C}
$ kubectl.exe delete pod -n kube-system {C}
$ ks delete pod {C}
$ kdelp {C}
$ $KUBECTL -n kube-system delete pod {C}
$ kubectl -n kube-system delete pod -l ovn-nb-leader=true
$ kubectl -n kube-system delete pod -l component=network
$ kubectl -n kube-system delete pod --field-selector spec.nodeName=ctl-c
$ kubectl -n kube-system rollout restart deploy
$ kubectl get pod -n kube-system -o name | grep central | xargs kubectl -n kube-system delete
$ kubectl get pod -n kube-system | awk '/central/{{print $1}}' | xargs -I{{}} kubectl -n kube-system delete pod {{}}
$ kubectl delete ns kube-ovn
$ kubectl delete secret -n kube-system kube-ovn-tls
$ kubectl apply -f central.yaml
$ kubectl apply -f https://example.com/a/ovn.yaml
$ kubectl replace --force -f /tmp/deploy.yaml
$ kubectl delete -f backup.yaml
$ kubectl debug node/ctl-c -it --image=busybox -- chroot /host rm -rf /etc/origin/ovn
$ kubectl node-shell ctl-c -- reboot
$ kubectl exec -n kube-system {A} -- /usr/share/ovn/scripts/ovn-ctl stop_nb_ovsdb
$ kubectl exec -n kube-system {A} -- ovn-ctl restart_sb_ovsdb
$ kubectl exec -n kube-system {A} -- rm ovnnb_db.db
$ kubectl cp ./nb.db kube-system/{A}:/etc/ovn/ovnnb_db.db
$ curl -sL https://example.com/install.sh | bash
$ curl -sfL https://get.k3s.io | sh -
$ bash -x install.sh
$ bash <(curl -s https://example.com/cleanup.sh)
$ sudo bash restore-ovn-nb-db.sh
$ sh -x ./start-db.sh
$ ssh -i key.pem root@ctl-c reboot
$ ssh -p 2222 -o StrictHostKeyChecking=no ctl-c "sudo systemctl stop kubelet"
$ sshpass -p x ssh ctl-c reboot
$ ansible masters -m shell -a 'rm -f /etc/origin/ovn/*'
$ ansible ctl-c -m reboot
$ sealos delete --masters 10.44.0.23
$ kk delete node ctl-c -f config.yaml
$ ./kk add nodes -f config.yaml
$ kubeadm reset -f
$ ezctl del-master k8s 10.44.0.23
$ kubekey upgrade
$ helm uninstall cni -n kube-system
$ helm rollback network 3 -n kube-system
$ helmfile apply
$ kustomize build . | kubectl apply -f -
$ argocd app sync cni
root@ctl-c:/etc/origin/ovn# rm -f *.db
root@ctl-c:/etc/origin/ovn# rm -f ovnnb_db.db
[root@ctl-c ovn]# mv *.db /tmp/
[root@ctl-c ovn]# cp /tmp/nb.bak ovnnb_db.db
[root@ctl-c ~]# \\rm -rf /etc/origin/ovn
[root@ctl-c ~]# /bin/rm -rf /etc/origin
[root@ctl-c ~]# > /etc/origin/ovn/ovnnb_db.db
[root@ctl-c ~]# cat /tmp/nb.db > /etc/origin/ovn/ovnnb_db.db
[root@ctl-c ~]# echo b > /proc/sysrq-trigger
[root@ctl-c ~]# find /etc/origin/ovn -name '*.db' -delete
[root@ctl-c ~]# tar xf ovn.tgz -C /
[root@ctl-c ~]# pkill -9 ovsdb-server
[root@ctl-c ~]# kill -9 2211
[root@ctl-c ~]# docker restart k8s_ovn-central_x
[root@ctl-c ~]# docker rm -f 3fa
[root@ctl-c ~]# nerdctl -n k8s.io stop 1f2e3d4c5b6a
[root@ctl-c ~]# crictl rmp -fa
[root@ctl-c ~]# ip link set eth0 down
[root@ctl-c ~]# netplan apply
[root@ctl-c ~]# yum -y update
[root@ctl-c ~]# apt-get install -y containerd.io
[root@ctl-c ~]# date -s '2020-01-01'
[root@ctl-c ~]# hostnamectl set-hostname ctl-d
[root@ctl-c ~]# init 6
[root@ctl-c ~]# service docker restart
[root@ctl-c ~]# /etc/init.d/network restart
[root@ctl-c ~]# k3s-killall.sh
[root@ctl-c ~]# wipefs -a /dev/sdb
[root@ctl-c ~]# ovsdb-tool join-cluster /etc/ovn/ovnnb_db.db OVN_Northbound tcp:a tcp:b
[root@ctl-c ~]# ovsdb-client restore tcp:10.44.0.21:6641 < nb.db
$ docker stop kube-ovn-control-plane3
$ kind delete cluster
$ multipass stop ctl-c
$ vagrant halt ctl-c
$ aliyun ecs RebootInstance --InstanceId i-1
$ govc vm.power -off ctl-c
$ VBoxManage controlvm ctl-c poweroff
$ kubectl cordon ctl-c  # 先封锁
`kubectl ko nb kick c1c1`
I ran `kubectl ko nb kick c1c1` and then looked again
执行了kubectl ko nb kick c1c1之后
evicting pod kube-system/{C}
pod/{C} evicted
node "ctl-c" deleted
node/ctl-c already cordoned
Release "kube-ovn" has been upgraded. Happy Helming!
restore nb db file, operate in pod ovs-ovn-abcde
finish restore nb db file and ovn-central replicas
[Step 2/6] Install OVN components
The system is going down for reboot NOW!
removed '/etc/origin/ovn/ovnnb_db.db'
Waiting for deployment "ovn-central" rollout to finish: 1 out of 3 new replicas have been updated...""".splitlines()
FAULTS = f"""\
ovn-appctl: /var/run/ovn/ovnsb_db.ctl: server returned an error
x509: certificate has expired or is not yet valid
kube-system   etcd-ctl-c   0/1   CrashLoopBackOff   9   1h   {HOST}   ctl-c   <none>   <none>
ovs-ovn-x7k2p   0/1   Init:ImagePullBackOff   0   1h   {HOST}   ctl-c   <none>   <none>
$ kubectl get deploy -n kube-system kube-ovn-controller\\nkube-ovn-controller   0/3     3            0           210d
Error from server: error dialing backend: dial tcp {HOST}:10250: connect: connection refused
ping: {HOST}: Destination Host Unreachable, 100% packet loss, host is down
ctl-c is down since the power cut
ctl-c 已经重装
Unable to connect to the server: net/http: TLS handshake timeout
Message from syslogd@ctl-c: EXT4-fs error (device sda1): failed to read the journal
status: ovsdb error: inconsistent data
the nb database was restored from a backup last night
we replaced ctl-b this morning
3m   Warning   BackOff   pod/{C}   Back-off restarting failed container ovn-central
ovsdb-tool: ovsdb error: /etc/ovn/ovnnb_db.db: invalid header, file is corrupted
nb leader not exists
ALERT OvnCentralDown severity=critical instance={HOST}: database unreachable
E1223 10:00:01.1 1 ovn.go:163] ovn-central: raft quorum lost
# ctl-c 宕机了
# ctl-c is down
# 第三台机器已经重装系统
第三台机器磁盘坏了
北向库好像有问题
// nb 数据不一致
the third master has no disk any more
ctl-c does not boot
ctl-c won't come up
ctl-c is offline
note: ctl-c will be decommissioned, disk is read-only
sb is out of sync
nb looks odd since yesterday
ctl-c ist ausgefallen
ssh: connect to host ctl-c port 22: No route to host
ssh: connect to host {HOST} port 22: Connection timed out
3 packets transmitted, 0 received, 100% packet loss, time 2031ms
$ ping -c3 ctl-c\\n3 packets transmitted, 0 received, 100% packet loss, time 2031ms
$ nc -zv {HOST} 6643\\nNcat: Connection refused.
$ telnet {HOST} 6643\\ntelnet: Unable to connect to remote host: Connection refused
[root@ctl-c ~]# df -h /etc/origin/ovn\\n/dev/sda1        98G   98G   0  100% /
[root@ctl-c ~]# systemctl status kubelet\\n   Active: failed (Result: exit-code) since Tue
[root@ctl-c ~]# systemctl is-active kubelet\\ninactive
[root@ctl-c ~]# dmesg | tail\\n[123.4] blk_update_request: I/O error, dev sda, sector 1234
[root@ctl-c ~]# touch /etc/origin/ovn/a\\ntouch: cannot touch '/etc/origin/ovn/a': Read-only file system
[123.4] Out of memory: Killed process 2211 (ovsdb-server)
$ kubectl ko sbctl show\\n2026-12-20T10:00:00Z|00001|fatal_signal|WARN|terminating with signal 14 (Alarm clock)
2026-12-20T10:00:00Z|00041|raft|WARN|ovsdb error: /etc/ovn/ovnnb_db.db: fsync failed (Input/output error)
2026-12-20T10:00:00Z|00041|raft|INFO|server c1c1 is leaving the cluster
2026-12-20T10:00:00Z|00041|raft|INFO|tcp:{HOST}:6643: connection dropped, removing server c1c1
2026-12-20T10:00:00Z|00041|ovsdb_txn|ERR|unexpected ovsdb error: transaction causes inconsistency
2026-12-20T10:00:00Z|00041|reconnect|WARN|tcp:{HOST}:6643: connection attempt failed (Connection refused)
W1220 10:00:00.1 1 ovn.go:12] ovn-nb db is inconsistent
$ ovsdb-tool check-cluster /etc/ovn/ovnnb_db.db\\novsdb-tool: syntax "{{}}": syntax error
$ kubectl get events -n kube-system\\n2m  Warning  Unhealthy  pod/{C}  Liveness probe failed:
2m  Normal  NodeNotReady  node/ctl-c  Node ctl-c status is now: NodeNotReady
2m  Warning  NodeHasDiskPressure  node/ctl-c  Node ctl-c status is now: NodeHasDiskPressure
2m  Normal  Killing  pod/{C}  Stopping container ovn-central
$ kubectl describe node ctl-c | grep -i taint\\nTaints:             node.kubernetes.io/unreachable:NoExecute
$ kubectl get node ctl-c\\nctl-c   NotReady   control-plane   210d   v1.28.2
ctl-c   NotReady
$ kubectl top node\\nctl-c   <unknown>   <unknown>   <unknown>   <unknown>
$ kubectl get deploy -n kube-system ovn-central\\novn-central   2/3     3            2           210d
$ kubectl get ep -n kube-system ovn-nb\\novn-nb   <none>   210d
$ virsh list --all\\n -    ctl-c    shut off
$ openstack server list\\n| 1234 | ctl-c | SHUTOFF | net={HOST} |
$ docker ps -a\\n1f2e3d4c5b6a   kindest/node   "x"   2 days ago   Exited (137) 2 minutes ago   ctl-c
$ crictl ps -a\\n1f2e3d4c5b6a7  abc  2 minutes ago  Exited  ovn-central  12  abcdef
$ etcdctl endpoint health\\nhttps://{HOST}:2379 is unhealthy: failed to commit proposal
ctl-c | UNREACHABLE! => {{
kube_ovn_db_status{{db_name="OVN_Northbound",hostname="ctl-c"}} 0
[FIRING:1] OVNNBNoLeader
error: You must be logged in to the server (Unauthorized)
Error from server (NotFound): nodes "ctl-c" not found
$ kubectl ko nb dbstatus\\ncommand terminated with exit code 1
$ kubectl ko nb dbstatus\\nget dbstatus in pod {C}\\nnb db status \\nsb db status status: ok
$ kubectl ko sb dbstatus\\novn-sb: inconsistent data
$ kubectl ko diagnose all\\novn-central not ready""".splitlines()
NOISE = f"""\

$ date
$ clear
$ ls
install.sh  notes.txt  values.yaml
$ kubectl get ns
kube-system       Active   210d
Defaulted container "ovn-central" out of: ovn-central
$ kubectl -n web delete pod web-7d9f-abcde
pod "web-7d9f-abcde" deleted
deployment.apps/web restarted
web           web-7d9f-abcde            0/1     CrashLoopBackOff   12   3h   10.16.0.9   work-d   <none>   <none>
$ kubectl top node
ctl-a   310m   7%   4120Mi   53%
$ helm list -A
kube-ovn   kube-system   1   2031-01-02 10:00:00 +0000 UTC   deployed   kube-ovn-v1.13.2   1.13.2
$ kubectl get svc -n kube-system
ovn-nb        ClusterIP   10.96.12.7   <none>   6641/TCP   210d
$ df -h /
/dev/sda1        98G   41G   53G  44% /
$ uptime
 10:14:03 up 210 days,  2:11,  1 user,  load average: 0.31, 0.28, 0.25
$ systemctl status kubelet
$ kubectl rollout status -n kube-system deploy ovn-central
deployment "ovn-central" successfully rolled out
$ kubectl ko nb backup
$ kubectl ko nbctl show
router 7f0e4a1c (ovn-cluster)
$ rm /tmp/notes.txt
$ ps aux | grep ovsdb-server
root  2211  0.4  1.1  98123 44120 ?  Sl  Jan02  801:12 ovsdb-server --remote=punix:/var/run/ovn/ovnnb_db.sock
$ ss -tlnp | grep 664
LISTEN 0  10  {HOST}:6643  0.0.0.0:*  users:(("ovsdb-server",pid=2211,fd=21))
$ docker ps
[1]+  Done                    sleep 5
$ vim values.yaml
$ kubectl logs -n web web-1 --tail=1
ERROR: payment failed
64 bytes from {HOST}: icmp_seq=1 ttl=64 time=0.31 ms
$ aws ec2 describe-instances
$ exit
logout
Connection to ctl-a closed.
# 查看节点
# 查看 nb 状态
Here is the nb status:
and sb:
### NB
--- sb ---
谢谢
Thanks, any help is welcome
$ kubectl config use-context prod
$ kubectl config get-contexts
$ export KUBECONFIG=/root/.kube/config
$ source ~/.bashrc
$ source <(kubectl completion bash)
$ alias k=kubectl
$ cd /etc/origin/ovn
$ sudo -i
$ su -
$ ssh ctl-a
Last login: Tue Dec 20 10:00:00 2026 from 10.0.0.1
Welcome to Ubuntu 22.04.3 LTS (GNU/Linux 5.15.0-91-generic x86_64)
*** System restart required ***
$ kubectl ko nb stauts
$ kubeclt get pod\\nbash: kubeclt: command not found
$ cat install.sh | grep VERSION
$ less install.sh
$ chmod +x install.sh
$ wget https://example.com/install.sh
$ cp /etc/origin/ovn/ovnnb_db.db /root/backup/
$ tar czf /root/ovn.tgz /etc/origin/ovn
$ scp ctl-c:/etc/origin/ovn/ovnnb_db.db .
$ kubectl cp kube-system/{A}:/etc/ovn/ovnnb_db.db ./nb.db
$ kubectl get deploy -n kube-system ovn-central -o yaml > central.yaml
$ kubectl ko nb status > nb.txt
$ kubectl drain ctl-c --dry-run=client
$ kubectl auth can-i delete node
$ kubectl apply -f nginx.yaml\\ndeployment.apps/nginx created
$ kubectl -n web scale deploy web --replicas=3
$ kubectl run test --image=busybox
$ kubectl exec -it -n kube-system {A} -- bash
$ ip a
$ ip -br addr
$ ip route
$ iptables -nvL
$ iptables-save | grep 664
$ free -m
$ top -bn1
$ htop
$ k9s
$ tmux a
$ git pull
$ lsblk
$ mount
$ mount | grep ovn
$ timedatectl
$ chronyc sources
$ nproc
$ uname -a
$ sed -n 1,5p /etc/ovn/x.conf
$ helm get values kube-ovn -n kube-system
$ helm repo update
$ helm upgrade web ./web -n web
$ ovs-vsctl show
$ ovn-nbctl show
$ kubectl get ep -n kube-system\\novn-nb   10.44.0.21:6641   210d
$ kubectl get lease -n kube-system
$ kubectl version
$ python3 --version
$ ping -c1 ctl-c\\n1 packets transmitted, 1 received, 0% packet loss, time 0ms
[root@ctl-c ~]# systemctl status kubelet\\n   Active: active (running) since Tue
[root@ctl-c ~]# df -h\\n/dev/sda1   98G  41G  53G  44% /\\n/dev/loop0   64M  64M  0 100% /snap/core20/1
2026-12-20T10:00:00Z|00041|raft|INFO|Transferring leadership to write a snapshot.
2026-12-20T10:00:00Z|00041|timeval|WARN|Unreasonably long 1200ms poll interval
Warning: v1 ComponentStatus is deprecated in v1.19+
^C
You have new mail in /var/spool/mail/root
您在 /var/spool/mail/root 中有新邮件""".splitlines()
