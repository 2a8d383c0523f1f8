/** `consul doctor` for troubles of the network, the certificates and the servers. */
import { block, CONFIG_DIR, CRASH, issueCertificate, openFirewalls, START } from '../../support/doctor/agents.ts'
import { type Cluster, SERVERS, startCluster } from '../../support/doctor/cluster.ts'
import { ISSUES, testTroubles } from '../../support/doctor/table.ts'

const AUTOPILOT = 'consul operator autopilot state'
const RELOAD = 'systemctl reload consul'
const ends = (file: string) => `openssl x509 -noout -checkend $((30 * 86400)) -in /etc/consul.d/tls/${file}`
const DAY_S = 86_400

/** Restarts `server-3` with a certificate that was issued with these flags, some days ago. */
function restartWithCertificate(cluster: Cluster, flags: string, ageDays = 0): Promise<string> {
  const issue = `echo ${-ageDays * DAY_S} >/etc/clock-offset\n${issueCertificate(flags)}\nrm /etc/clock-offset`
  return cluster.sh('server-3', `${issue}\n${CRASH}\n${START}`)
}

const renew = (cluster: Cluster) => cluster.sh('server-3', `${issueCertificate()}\n${RELOAD}`)

function trust(cluster: Cluster, caFile: string): Promise<unknown> {
  const script = `cat ${caFile} >/etc/consul.d/tls/consul-agent-ca.pem; ${RELOAD}`
  return Promise.all(SERVERS.map((server) => cluster.sh(server, script)))
}

testTroubles(startCluster, [
  {
    title: 'port 8300 of one server is blocked for the client agent',
    source: 'https://github.com/nunchistudio/hashibox/issues/3',
    cause: (cluster) => block(cluster, 'web-1', 'tcp', 8300, 'server-2'),
    symptom: ['curl -m 1 server-2:8300', /timed out|Timeout/],
    on: 'web-1',
    check: 'rpc-port',
    summary: /server-2|10\.0\.0\.12/,
    cure: openFirewalls,
  },
  {
    title: 'port 8300 of all servers is blocked for the client agent',
    source: 'https://github.com/hashicorp/consul-helm/issues/963',
    cause: (cluster) => block(cluster, 'web-1', 'tcp', 8300),
    symptom: ['timeout 2 consul kv get a || echo $?', /124/],
    on: 'web-1',
    check: 'rpc-port',
    summary: /8300/,
    cure: openFirewalls,
  },
  {
    title: 'UDP port 8600 is blocked',
    cause: (cluster) => cluster.sh('web-1', 'iptables -A INPUT -p udp --dport 8600 -j DROP'),
    symptom: ['dig +time=1 +tries=1 @127.0.0.1 -p 8600 web.service.consul', /timed out/],
    on: 'web-1',
    check: 'dns-port',
    summary: /8600/,
    cure: openFirewalls,
  },
  {
    title: 'UDP port 8301 is blocked',
    source: `${ISSUES}/5195`,
    cause: (cluster) => cluster.sh('web-1', 'iptables -A INPUT -p udp --dport 8301 -j DROP'),
    symptom: ['journalctl -u consul', /network may be misconfigured/],
    on: 'web-1',
    check: 'gossip-port',
    summary: /UDP/,
    cure: openFirewalls,
  },
  {
    title: "a server's certificate expires in 5 days",
    source: `${ISSUES}/19358`,
    async cause(cluster) {
      await cluster.sh('server-3', `${issueCertificate('-server -days=5')}\n${RELOAD}`)
      await cluster.shows('web-1', 'consul status', /^Certificate +server-3 expires in 5 days$/m)
    },
    symptom: [ends('agent.pem'), /will expire/],
    on: 'server-3',
    check: 'certificate',
    summary: /expires|days/,
    cure: renew,
  },
  {
    title: 'the CA ends before the certificates',
    async cause(cluster) {
      const shorten = 'openssl x509 -in consul-agent-ca.pem -signkey consul-agent-ca-key.pem -days 5'
      await cluster.sh('server-1', `${shorten} -out /run/site/short-ca.pem`)
      await trust(cluster, '/run/site/short-ca.pem')
    },
    symptom: [ends('consul-agent-ca.pem'), /will expire/],
    on: 'server-1',
    check: 'certificate',
    summary: /CA|ca_file/,
    cure: (cluster) => trust(cluster, 'consul-agent-ca.pem'),
    cleanUp: (cluster) => trust(cluster, 'consul-agent-ca.pem'),
  },
  {
    title: "another server's certificate has expired",
    source: 'https://github.com/dukelyuu/deploy-consul-on-kubernetes/issues/2',
    cause: (cluster) => restartWithCertificate(cluster, '-server', 366),
    symptom: ['journalctl -u consul', /certificate has expired/],
    on: 'server-1',
    check: 'certificate',
    summary: /server-3/,
    cure: renew,
  },
  {
    title: "this server's certificate has expired",
    source: 'https://github.com/vmware-archive/pcfdev/issues/323',
    cause: (cluster) => restartWithCertificate(cluster, '-server', 366),
    symptom: ['journalctl -u consul', /expired/],
    on: 'server-3',
    args: [CONFIG_DIR],
    check: 'certificate',
    summary: /expired/,
    cure: renew,
  },
  {
    title: "a server's certificate lacks server.dc1.consul",
    source: `${ISSUES}/3641`,
    cause: (cluster) => restartWithCertificate(cluster, '-client'),
    symptom: ['journalctl -u consul', /not server\.dc1\.consul/],
    on: 'server-1',
    check: 'tls',
    summary: /server-3/,
    cure: renew,
  },
  {
    title: "a server's clock is 10 minutes ahead",
    source: `${ISSUES}/3925`,
    cause: (cluster) => cluster.sh('server-3', `echo 600 >/etc/clock-offset; ${CRASH}; ${START}`),
    symptom: [
      `echo ahead by $(($(date +%s -d "$(ssh server-3 journalctl | tail -n 1 | cut -d ' ' -f 1)") - $(date +%s)))`,
      /ahead by (5\d\d|600)/,
    ],
    on: 'server-1',
    check: 'clock',
    summary: /server-3/,
    cure: (cluster) => cluster.sh('server-3', 'timedatectl set-ntp true'),
  },
  {
    title: 'a server was killed',
    cause: (cluster) => cluster.sh('server-3', CRASH),
    symptom: [AUTOPILOT, /^Healthy: +false/],
    on: 'web-1',
    check: 'server-down',
    summary: /server-3/,
    cure: (cluster) => cluster.sh('server-3', START),
  },
  {
    title: 'a server hangs',
    cause: (cluster) => cluster.sh('server-3', 'systemctl kill --signal=STOP consul'),
    symptom: [AUTOPILOT, /^Healthy: +false/],
    on: 'server-1',
    check: 'server-down',
    summary: /server-3/,
    cure: (cluster) => cluster.sh('server-3', `${CRASH}; ${START}`),
  },
  {
    title: 'autopilot has removed a dead server',
    source: `${ISSUES}/1455`,
    async cause(cluster) {
      await cluster.sh('server-3', CRASH)
      await cluster.shows('server-1', 'consul operator raft list-peers | grep -c :8300', /^2$/m)
    },
    symptom: [AUTOPILOT, /Failure Tolerance: +0/],
    on: 'server-1',
    check: 'server-down',
    summary: /server-3/,
    cure: (cluster) => cluster.sh('server-3', START),
  },
  {
    title: 'two servers were killed, so there is no leader',
    source: `${ISSUES}/990`,
    async cause(cluster) {
      await Promise.all(['server-2', 'server-3'].map((server) => cluster.sh(server, CRASH)))
      await cluster.shows('server-1', 'curl -s http://127.0.0.1:8500/v1/status/leader', /^""/)
    },
    symptom: ['consul kv get a', /No cluster leader/],
    on: 'server-1',
    check: 'server-down',
    summary: /server-[23]|leader|quorum/,
    cure: (cluster) => Promise.all(['server-2', 'server-3'].map((server) => cluster.sh(server, START))),
  },
])
