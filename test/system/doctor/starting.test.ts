/** `consul doctor -config-dir` for an agent that does not start, cannot join, or gets no certificate. */
import { block, CONFIG_DIR, CRASH, openFirewalls, START } from '../../support/doctor/agents.ts'
import { type Cluster, restartWith, startCluster } from '../../support/doctor/cluster.ts'
import { ISSUES, testTroubles } from '../../support/doctor/table.ts'
import { NO_CONSUL, realConsul } from '../../support/real-consul.ts'

const LOG = 'journalctl -u consul'
const ON_CLIENT = { on: 'web-1', args: [CONFIG_DIR] }
const ON_NEW_CLIENT = { on: 'web-2', args: [CONFIG_DIR] }
const ON_SERVER = { on: 'server-3', args: [CONFIG_DIR] }
/** Makes an agent forget its keys and the members that it knew, like one on a new machine. */
const FORGET = 'rm -rf /opt/consul/serf'
const WRONG_KEY = `echo "encrypt = \\"$(consul keygen)\\"" >gossip.hcl`

/** Replaces a server's Raft data with what Consul writes when it starts. */
const LEAVE_CONSULS_DATA = `cd /opt/consul; rm -r raft proconsul.* last-run
  sudo -u consul '${realConsul()}' agent -server -data-dir=. -bind=127.0.0.1 -hcl='disable_update_check = true' &>/run/consul.log &
  until grep -q 'agent running' /run/consul.log; do kill -0 $!; sleep 0.1; done
  kill $!; wait`

/** Restarts an agent with a change that makes it exit. */
async function failToStart(cluster: Cluster, machine: string, script: string): Promise<void> {
  await restartWith(cluster, machine, script)
  await cluster.shows(machine, 'systemctl is-active consul', /inactive/)
}

/** Restarts `web-1` with a change, and waits until its log shows the effect. */
async function failToJoin(cluster: Cluster, script: string, logged: RegExp): Promise<void> {
  await restartWith(cluster, 'web-1', `${FORGET}\n${script}`)
  await cluster.shows('web-1', LOG, logged)
}

const fix = (cluster: Cluster, machine: string, script: string) =>
  cluster.sh(machine, `${CRASH}\ncd /etc/consul.d\n${script}\n${START}`)

/**
 * An agent with the ID of `web-1` takes over its node in the catalog, which `web-1` notices only at its next full sync.
 */
const registerAgain = (cluster: Cluster) => fix(cluster, 'web-1', '')

const rightKey = ({ gossipKey }: Cluster) => `echo 'encrypt = "${gossipKey}"' >gossip.hcl`

testTroubles(startCluster, [
  {
    title: 'the agent is stopped',
    cause: (cluster) => cluster.sh('web-1', 'systemctl stop consul'),
    symptom: ['consul members', /connection refused/],
    ...ON_CLIENT,
    check: 'agent-down',
    summary: /./,
    cure: (cluster) => cluster.sh('web-1', START),
  },
  {
    title: 'the agent is paused',
    cause: (cluster) => cluster.sh('web-1', 'systemctl kill --signal=STOP consul'),
    symptom: ['timeout 2 consul members || echo $?', /124/],
    ...ON_CLIENT,
    check: 'agent-down',
    summary: /paused/,
    cure: (cluster) => cluster.sh('web-1', 'systemctl kill --signal=CONT consul'),
    cleanUp: (cluster) => cluster.run('web-1', 'systemctl kill --signal=CONT consul'),
  },
  {
    title: 'a key is misspelled',
    source: `${ISSUES}/3729`,
    cause: (cluster) => failToStart(cluster, 'web-1', 'sed -i s/retry_join/retry_jion/ consul.hcl'),
    symptom: [LOG, /invalid config key retry_jion/],
    ...ON_CLIENT,
    check: 'config',
    summary: /retry_jion|config/i,
    cure: (cluster) => fix(cluster, 'web-1', 'sed -i s/retry_jion/retry_join/ consul.hcl'),
  },
  {
    title: 'a file has a syntax error next to a token',
    source: `${ISSUES}/20938`,
    cause: (cluster) => failToStart(cluster, 'web-1', `sed -i '/^ *agent = /s/"$//' client.hcl`),
    symptom: [LOG, /client\.hcl/],
    ...ON_CLIENT,
    check: 'config',
    summary: /client\.hcl|config/i,
    cure: (cluster) => fix(cluster, 'web-1', `sed -i '/^ *agent = /s/$/"/' client.hcl`),
  },
  {
    title: 'a needed file is named *.conf',
    source: `${ISSUES}/4506`,
    cause: (cluster) => failToStart(cluster, 'web-1', 'mv consul.hcl consul.conf'),
    symptom: [LOG, /data_dir/],
    ...ON_CLIENT,
    check: 'config-ignored',
    summary: /consul\.conf/,
    cure: (cluster) => fix(cluster, 'web-1', 'mv consul.conf consul.hcl'),
  },
  {
    title: 'another process has the DNS port',
    source: `${ISSUES}/3898`,
    cause: (cluster) =>
      failToStart(
        cluster,
        'web-1',
        `setsid '${process.execPath}' -e 'net.createServer((socket) => socket.destroy()).listen(8600, "127.0.0.1")' &>/dev/null &
        echo $! >/run/squatter.pid
        until ss -Htln | grep -q :8600; do sleep 0.1; done`,
      ),
    symptom: [LOG, /8600.*address already in use/],
    ...ON_CLIENT,
    check: 'port-in-use',
    summary: /8600/,
    cure: (cluster) => fix(cluster, 'web-1', 'kill $(cat /run/squatter.pid)'),
    cleanUp: (cluster) => cluster.run('web-1', 'kill $(cat /run/squatter.pid)'),
  },
  {
    title: "the agent's user may not read ca_file",
    cause: (cluster) => failToStart(cluster, 'web-1', 'chown root: tls/consul-agent-ca.pem'),
    symptom: [LOG, /permission denied/],
    ...ON_CLIENT,
    check: 'config',
    summary: /consul may not read .*consul-agent-ca\.pem/,
    cure: (cluster) => fix(cluster, 'web-1', 'chown consul: tls/consul-agent-ca.pem'),
  },
  {
    title: 'the data directory is on a read-only file system',
    cause: (cluster) => failToStart(cluster, 'web-1', 'mount -o remount,ro /opt'),
    symptom: [LOG, /read-only/],
    ...ON_CLIENT,
    check: 'data-dir',
    summary: /read-only/,
    cure: (cluster) => fix(cluster, 'web-1', 'mount -o remount,rw /opt'),
    cleanUp: (cluster) => cluster.run('web-1', 'mount -o remount,rw /opt'),
  },
  {
    title: 'the log file cannot be opened, which only the journal shows',
    cause: (cluster) => failToStart(cluster, 'web-1', `echo 'log_file = "/root/consul.log"' >zz.hcl`),
    symptom: [LOG, /permission denied/],
    ...ON_CLIENT,
    check: 'agent-down',
    summary: /last start failed.*permission denied/,
    cure: (cluster) => fix(cluster, 'web-1', 'rm zz.hcl'),
  },
  {
    title: 'bind_addr is not an address of the machine',
    cause: (cluster) => restartWith(cluster, 'web-1', `echo 'bind_addr = "10.0.0.77"' >zz.hcl`),
    symptom: [LOG, /EADDRNOTAVAIL|cannot assign/],
    ...ON_CLIENT,
    check: 'config',
    summary: /10\.0\.0\.77/,
    cure: (cluster) => fix(cluster, 'web-1', 'rm zz.hcl'),
  },
  {
    title: 'the gossip key is wrong',
    source: `${ISSUES}/1013`,
    cause: (cluster) => failToJoin(cluster, WRONG_KEY, /Join cluster failed/),
    symptom: [LOG, /No installed keys could decrypt/],
    ...ON_CLIENT,
    check: 'gossip-key',
    summary: /key/i,
    cure: (cluster) => fix(cluster, 'web-1', `${rightKey(cluster)}; ${FORGET}`),
  },
  {
    title: 'the gossip key is missing',
    source: `${ISSUES}/1013`,
    cause: (cluster) => failToJoin(cluster, ': >gossip.hcl', /Join cluster failed/),
    symptom: [LOG, /encryption is not configured/],
    ...ON_CLIENT,
    check: 'gossip-key',
    summary: /key|encrypt/i,
    cure: (cluster) => fix(cluster, 'web-1', rightKey(cluster)),
  },
  {
    title: 'the gossip key was corrected, but the old keyring remains',
    source: `${ISSUES}/719`,
    cause: (cluster) =>
      failToJoin(
        cluster,
        `install -d -o consul -g consul /opt/consul/serf
        echo "[\\"$(consul keygen)\\"]" | sudo -u consul tee /opt/consul/serf/local.keyring`,
        /Join cluster failed/,
      ),
    symptom: [LOG, /keyring doesn't include key/],
    ...ON_CLIENT,
    check: 'gossip-key',
    summary: /key/i,
    cure: (cluster) => fix(cluster, 'web-1', 'rm /opt/consul/serf/local.keyring'),
  },
  {
    title: 'retry_join has a wrong address',
    cause: (cluster) =>
      failToJoin(cluster, `sed -i 's/^retry_join.*/retry_join = ["10.0.0.22"]/' consul.hcl`, /connection refused/),
    symptom: [LOG, /10\.0\.0\.22.*connection refused/],
    ...ON_CLIENT,
    check: 'join-address',
    summary: /10\.0\.0\.22|retry_join/,
    cure: (cluster) => fix(cluster, 'web-1', 'sed -i s/10.0.0.22/10.0.0.11/ consul.hcl'),
  },
  {
    title: 'TCP port 8301 is blocked',
    source: 'https://github.com/g0t4/consul-getting-started/issues/5',
    async cause(cluster) {
      await block(cluster, 'web-1', 'tcp', 8301)
      await failToJoin(cluster, '', /agent running/)
    },
    symptom: ['consul kv get a', /No known Consul servers/],
    ...ON_CLIENT,
    check: 'join-address',
    summary: /8301|retry_join/,
    async cure(cluster) {
      await openFirewalls(cluster)
      await fix(cluster, 'web-1', '')
    },
  },
  {
    title: 'there is no retry_join',
    cause: (cluster) =>
      failToJoin(cluster, `sed -i 's/^retry_join/# &/' consul.hcl`, /No servers successfully responded/),
    symptom: [LOG, /No servers successfully responded/],
    ...ON_CLIENT,
    check: 'join-address',
    summary: /join/i,
    cure: (cluster) => fix(cluster, 'web-1', `sed -i 's/^# retry_join/retry_join/' consul.hcl`),
  },
  {
    title: 'the agent names another datacenter',
    source: `${ISSUES}/727`,
    cause: (cluster) => failToJoin(cluster, `sed -i 's/"dc1"/"east"/' consul.hcl`, /ERROR|Join cluster failed/),
    symptom: [LOG, /not server\.east\.consul|wrong datacenter/],
    ...ON_CLIENT,
    check: 'datacenter',
    summary: /east|dc1/,
    cure: (cluster) => fix(cluster, 'web-1', `sed -i 's/"east"/"dc1"/' consul.hcl`),
  },
  {
    title: 'the client agent trusts another CA',
    source: `${ISSUES}/8636`,
    cause: (cluster) =>
      failToJoin(
        cluster,
        '(cd "$(mktemp -d)"; consul tls ca create; cat consul-agent-ca.pem >/etc/consul.d/tls/consul-agent-ca.pem)',
        /unknown authority/,
      ),
    symptom: [LOG, /signed by unknown authority/],
    ...ON_CLIENT,
    check: 'tls',
    summary: /CA|authority|ca_file/,
    cure: (cluster) => fix(cluster, 'web-1', 'cat ~/consul-agent-ca.pem >tls/consul-agent-ca.pem'),
  },
  {
    title: 'a node ID was copied with a machine image',
    source: `${ISSUES}/8720`,
    async cause(cluster) {
      await restartWith(cluster, 'web-2', 'ssh web-1 cat /opt/consul/node-id | sudo -u consul tee /opt/consul/node-id')
      await cluster.shows('web-2', LOG, /conflicting node ID/)
    },
    symptom: [LOG, /conflicting node ID/],
    ...ON_NEW_CLIENT,
    check: 'node-conflict',
    summary: /ID/,
    async cure(cluster) {
      await fix(cluster, 'web-2', 'rm /opt/consul/node-id')
      await registerAgain(cluster)
    },
    cleanUp: registerAgain,
  },
  {
    title: 'two agents have the same name',
    source: `${ISSUES}/4741`,
    async cause(cluster) {
      const asFirst = `s/${cluster.tokens['web-2']}/${cluster.tokens['web-1']}/`
      await restartWith(cluster, 'web-2', `echo 'node_name = "web-1"' >>client.hcl; sed -i ${asFirst} client.hcl`)
      await cluster.shows('web-2', LOG, /conflict/i)
    },
    symptom: [LOG, /name conflict/i],
    ...ON_NEW_CLIENT,
    check: 'node-conflict',
    summary: /web-1/,
    cure: (cluster) =>
      fix(
        cluster,
        'web-2',
        `sed -i '/^node_name/d; s/${cluster.tokens['web-1']}/${cluster.tokens['web-2']}/' client.hcl`,
      ),
  },
  {
    title: "a server's key does not match its certificate",
    source: 'https://github.com/envoyproxy/envoy/issues/14022',
    cause: (cluster) =>
      failToStart(
        cluster,
        'server-3',
        'cp tls/agent-key.pem ~/right-key.pem; ssh server-2 cat /etc/consul.d/tls/agent-key.pem >tls/agent-key.pem',
      ),
    symptom: [LOG, /does not match/],
    ...ON_SERVER,
    check: 'config',
    summary: /key|config/i,
    cure: (cluster) => fix(cluster, 'server-3', 'cat ~/right-key.pem >tls/agent-key.pem'),
  },
  {
    title: 'a server was off for longer than server_rejoin_age_max',
    source: `${ISSUES}/20722`,
    cause: (cluster) =>
      failToStart(
        cluster,
        'server-3',
        `echo "{\\"last_seen_unix\\":$(date -d '30 days ago' +%s)}" >/opt/consul/server_metadata.json`,
      ),
    symptom: [LOG, /server_rejoin_age_max/],
    ...ON_SERVER,
    check: 'data-dir',
    summary: /server_rejoin_age_max|days/,
    cure: (cluster) => fix(cluster, 'server-3', `echo 'server_rejoin_age_max = "1000h"' >>server.hcl`),
    cleanUp: (cluster) => cluster.sh('server-3', 'rm -f /opt/consul/server_metadata.json'),
  },
  {
    title: "a server's data directory is in Consul's format",
    skip: NO_CONSUL,
    cause: (cluster) => failToStart(cluster, 'server-3', LEAVE_CONSULS_DATA),
    symptom: [LOG, /belongs to a HashiCorp Consul server/],
    ...ON_SERVER,
    check: 'data-dir',
    summary: /Consul/,
    cure: (cluster) =>
      fix(cluster, 'server-3', 'mv /opt/consul /opt/consul.before; consul migrate data /opt/consul.before /opt/consul'),
  },
])
