/** Health checks and scripts that were written for Consul's image, which has Alpine's BusyBox. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Podman } from '../../support/podman.ts'

const LEADER = 'http://localhost:8500/v1/status/leader'
/** Nothing listens there. */
const CLOSED = 'localhost 8599'

/** Each must succeed beside a dev agent. A negative case checks the exit code, since 127 would pass a `!`. */
const CHECKS = [
  'consul members && nc -z 127.0.0.1 8502',
  "consul info | awk '/health_score/{if ($3 >=1) exit 1; else exit 0}'",
  `curl -sf ${LEADER} | grep -q 8300`,
  ...['-z', '-zv', '-z -w 2', '-vz -w1'].map((options) => `nc ${options} localhost 8500`),
  'nc localhost 8500 -z',
  'nc -zu -w1 127.0.0.1 8600',
  `nc -z ${CLOSED}; [ $? = 1 ]`,
  'nc -l -p 8598 -e cat & until answer=$(echo PING | nc 127.0.0.1 8598); do sleep 0.1; done; [ $answer = PING ]',
  ...['-q --spider', '--no-verbose --tries=1 --spider', '-T 2 --spider', '-q -T2 -O /dev/null', '-Y off -qO-'].map(
    (options) => `wget ${options} ${LEADER}`,
  ),
  `wget -T 2 -qO- ${LEADER} | grep -q :8300`,
  `wget --timeout=2 --header 'X-Consul-Token: ' -O - ${LEADER} | grep -q :8300`,
  `wget -S --spider ${LEADER} 2>&1 | grep 'HTTP/1.1 200'`,
  `[ -z "$(wget -qO- --spider ${LEADER} 2>&1)" ]`,
  'wget -q --spider http://localhost:8500/v1/kv/absent; [ $? = 1 ]',
  'wget -q --spider http://localhost:8599; [ $? = 1 ]',
  // A blocking query, which does not answer in time.
  "timeout 20 wget -T 1 -qO- 'http://localhost:8500/v1/kv/absent?index=99999'; [ $? = 1 ]",
  "timeout 1 wget -qO- 'http://localhost:8500/v1/kv/absent?index=99999' | cat",
  `timeout 20 wget -T 2 -qO- ${LEADER} && timeout 20 nc -z localhost 8500`,
  `/usr/bin/wget -T 2 -qO- ${LEADER} && /usr/bin/nc -z localhost 8500`,
  'ping -c1 localhost && /bin/ping -c 1 -W 1 127.0.0.1',
  "pgrep consul && pgrep -x consul && pgrep -af 'consul agent' | grep -e -client",
  'pgrep -x absent; [ $? = 1 ]',
  'pkill -0 -x consul && killall -0 consul',
  'pidof consul',
  'pidof absent; [ $? = 1 ]',
  "ps aux | grep '[c]onsul agent' && ps -ef | grep '[c]onsul agent'",
  "netstat -tlnp | grep ':8500 .*LISTEN .*consul' && netstat -an | grep :8301",
  'getent hosts localhost && getent passwd consul && getent group 1000',
  'nslookup consul.service.consul 127.0.0.1:8600 | grep "Address: 127.0.0.1$"',
  'flock -n /tmp/lock sh -c "flock -n /tmp/lock true; [ \\$? = 1 ]" && (flock -x 9) 9>/tmp/lock',
  'nohup nice -n 5 printenv PATH',
  'mountpoint -q /consul/data && install -D -m 600 /etc/passwd /tmp/a/b && cksum /tmp/a/b',
  'sleep 0.1 && date -Iseconds -d @0 && df -P /consul/data && free -m && hostname -i && ip route',
]

/** The commands of Consul's image that a script may use in a container, except those that the guide lists as missing. */
const COMMANDS = `arch arp arping ash awk base64 basename bc bunzip2 bzcat bzip2 cal capsh cat chgrp chmod chown chroot
  cksum clear cmp comm cp cpio crond crontab curl cut date dc dd df diff dirname dmesg dnsdomainname dos2unix du
  dumb-init echo ed egrep env expand expr factor fallocate false fgrep find flock fold free fsync fuser getcap getconf
  getent getopt grep groups gunzip gzip head hexdump hostid hostname id ifconfig inotifyd install ionice ip
  ip6tables ipcalc iptables jq kill killall killall5 less link ln logger ls lsof lzcat lzma lzop md5sum mkdir mkfifo
  mknod mkpasswd mktemp more mount mountpoint mv nc netstat nice nl nohup nproc nsenter nslookup od openssl passwd paste
  pgrep pidof ping ping6 pkill pmap printenv printf ps pstree pwd pwdx readahead readlink realpath renice reset rev rm
  rmdir route run-parts sed seq setcap setpriv setsid sh sha1sum sha256sum sha3sum sha512sum shred shuf sleep sort split
  stat strings stty su su-exec sync sysctl syslogd tac tail tar tee test time timeout top touch tr tracepath
  traceroute traceroute6 true truncate tty umount uname unexpand uniq unix2dos unlink unlzma unshare unxz unzip
  update-ca-certificates uptime usleep uudecode uuencode vi watch wc wget which whoami xargs xxd xzcat yes zcat`

/** Prints each argument that fails as a shell command, with its output. */
const RUN_EACH = 'for check; do output=$(timeout 60 sh -c "$check" 2>&1) || echo "$check: $output"; done'

export function imageCommands({ start }: Podman): void {
  test("health checks from Consul's image work for the user consul", async (t) => {
    // As in Docker on the host's network: NET_RAW, but no ICMP sockets for unprivileged users.
    const agent = start(['--cap-add=NET_RAW', '--sysctl=net.ipv4.ping_group_range=1 0'])
    t.after(agent.kill)
    await agent.printed(/Synced node info/)
    assert.equal(await agent.exec('su-exec', 'consul', 'sh', '-c', RUN_EACH, 'sh', ...CHECKS), '')
  })

  test("it has the commands of Consul's image, their libraries and their licences", async () => {
    const script = `
      for name in ${COMMANDS.replaceAll('\n', '')}; do [ -x /usr/bin/$name ] || echo no $name; done
      loader=$(find /usr/lib -name 'ld-linux*' -type f | grep .) || echo no loader
      for program in $(find /usr/bin -type f ! -name '*-static'); do $loader --list $program 2>&1 | grep 'cannot open'; done
      for name in $(ls /var/lib/dpkg/status.d); do [ -s /usr/share/doc/$name/copyright ] || echo no licence of $name; done`
    const container = start([], 'sh', '-c', script)
    await container.ended
    assert.equal(container.output(), '')
  })

  test('ping needs no privileges where the engine allows ICMP sockets, as Docker does', async () => {
    const options = ['--user=100:1000', '--cap-drop=ALL', '--sysctl=net.ipv4.ping_group_range=0 65535']
    for (const more of [[], ['--security-opt=no-new-privileges']]) {
      const container = start([...options, ...more], 'ping', '-c1', '127.0.0.1')
      assert.equal(await container.ended, 0, container.output())
    }
  })
}
