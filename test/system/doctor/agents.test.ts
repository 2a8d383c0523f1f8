/** `consul doctor` for troubles of running agents: their resources, keyrings and settings. */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { CRASH, createToken, START, serviceIdentity, setToken } from '../../support/doctor/agents.ts'
import { type Cluster, SERVERS, startCluster } from '../../support/doctor/cluster.ts'
import { ISSUES, testTroubles } from '../../support/doctor/table.ts'

const RELOAD = 'systemctl reload consul'
const RESTART = `${CRASH}; ${START}`
const NEW_KEY = randomBytes(32).toString('base64')
const EXTRA = '/etc/consul.d/extra.hcl'
const BACKUPS = '/var/backups/consul'
const SELF = 'curl -s -H "X-Consul-Token: $CONSUL_HTTP_TOKEN" http://127.0.0.1:8500/v1/agent/self'

/** Adds a file to an agent's configuration. @param apply RELOAD or RESTART */
async function addSettings(cluster: Cluster, machine: string, hcl: string, apply: string): Promise<void> {
  await cluster.configure(machine, 'extra.hcl', `${hcl}\n`)
  await cluster.sh(machine, apply)
}

const onServers = (cluster: Cluster, script: string) => Promise.all(SERVERS.map((name) => cluster.sh(name, script)))

async function memoryUtilization(cluster: Cluster, machine: string): Promise<number> {
  const { Gauges } = await cluster.api<{ Gauges: { Name: string; Value: number }[] }>(
    machine,
    'GET',
    '/v1/agent/metrics',
  )
  return Gauges.find(({ Name }) => Name.endsWith('runtime.memory_utilization'))!.Value
}

/** Installs NEW_KEY on all agents, and then restarts `web-1` with these keys. It uses the first. */
async function splitKeyring(cluster: Cluster, keys: string[]): Promise<void> {
  await cluster.sh('server-1', `consul keyring -install=${NEW_KEY}`)
  await cluster.sh('web-1', `${CRASH}; cat >/opt/consul/serf/local.keyring; ${START}`, JSON.stringify(keys))
}

function useOnlyOldKey(cluster: Cluster): Promise<void> {
  const script = `consul keyring -install=${cluster.gossipKey}
    consul keyring -use=${cluster.gossipKey}
    consul keyring -remove=${NEW_KEY}`
  return cluster.eventually('the old keyring', () => cluster.sh('server-1', script))
}

/** Holds as many blocking queries as the agent's default limit allows, like a Prometheus with many services. */
const WATCHERS = `for (let n = 0; n < 200; n++) {
  const headers = { "X-Consul-Token": process.env.CONSUL_HTTP_TOKEN }
  const url = "http://127.0.0.1:8500/v1/kv/watched?index=99999999"
  const watch = () => http.get(url, { headers, agent: false }, (response) => response.resume())
    .on("error", () => {}).on("close", () => setTimeout(watch, 200))
  watch()
}`

testTroubles(startCluster, [
  {
    title: 'the node was left in maintenance',
    cause: (cluster) => cluster.sh('web-1', 'consul maint -enable -reason="kernel update"'),
    symptom: ['dig @127.0.0.1 -p 8600 web.service.consul', /NXDOMAIN/],
    on: 'web-1',
    check: 'maintenance',
    summary: /web-1|maintenance/,
    cure: (cluster) => cluster.sh('web-1', 'consul maint -disable'),
    cleanUp: (cluster) => cluster.sh('web-1', 'consul maint -disable'),
  },
  {
    title: 'one address has used up http_max_conns_per_client',
    source: `${ISSUES}/7527`,
    async cause(cluster) {
      await cluster.sh(
        'web-1',
        `setsid '${process.execPath}' -e '${WATCHERS}' &>/dev/null & echo $! >/run/watchers.pid`,
      )
      await cluster.shows('web-1', SELF, /too many concurrent connections/)
    },
    symptom: ['consul members', /too many concurrent connections/],
    on: 'web-1',
    check: 'limits',
    summary: /connections|http_max_conns_per_client/,
    cure: (cluster) => addSettings(cluster, 'web-1', 'limits { http_max_conns_per_client = 1000 }', RELOAD),
    cleanUp: (cluster) => cluster.run('web-1', 'kill $(cat /run/watchers.pid)'),
  },
  {
    title: "a server's disk is 95% full",
    source: `${ISSUES}/21875`,
    cause: (cluster) => cluster.sh('server-3', 'mount -o remount,size=400m /opt; fallocate -l 380m /opt/old.log'),
    symptom: ['df /opt/consul', /9[5-9]%/],
    on: 'server-3',
    check: 'disk',
    summary: /server-3|\/opt\/consul|disk/,
    cure: (cluster) => cluster.sh('server-3', 'rm /opt/old.log; mount -o remount,size=8g /opt'),
    cleanUp: (cluster) => cluster.sh('server-3', 'rm -f /opt/old.log; mount -o remount,size=8g /opt'),
  },
  {
    title: 'a server is near memory_limit_mb',
    source: `${ISSUES}/2535`,
    async cause(cluster) {
      await addSettings(cluster, 'server-3', 'proconsul { memory_limit_mb = 96 }', RELOAD)
      await cluster.eventually('70% of the limit in use', async () => {
        if ((await memoryUtilization(cluster, 'server-3')) >= 0.7) return
        for (let n = 0; n < 8; n++)
          await cluster.api('server-1', 'PUT', `/v1/kv/large/${randomUUID()}`, 'x'.repeat(500_000))
        assert.fail('more values have been written')
      })
    },
    symptom: ['journalctl -u consul', /memory use is near the limit/],
    on: 'server-3',
    check: 'memory',
    summary: /server-3|memory/,
    cure: (cluster) => cluster.sh('server-3', `rm ${EXTRA}; ${RELOAD}`),
    cleanUp: (cluster) => cluster.sh('server-1', 'consul kv delete -recurse large/'),
  },
  {
    title: 'backups go to a directory that cannot be written',
    async cause(cluster) {
      const { SecretID } = await createToken(cluster, serviceIdentity('consul-snapshot'))
      const hcl = `proconsul {
        snapshot_agent {
          token = "${SecretID}"
          snapshot { interval = "10s" }
          local_storage { path = "${BACKUPS}" }
        }
      }`
      await onServers(cluster, `install -d -m 755 -o root -g root ${BACKUPS}`)
      await Promise.all(SERVERS.map((server) => addSettings(cluster, server, hcl, RELOAD)))
    },
    symptom: ['journalctl -u consul', /backups.*(permission denied|EACCES)/],
    on: 'server-1',
    check: 'backups',
    summary: /backup/i,
    cure: (cluster) => onServers(cluster, `chown consul: ${BACKUPS}`),
    cleanUp: (cluster) => onServers(cluster, `rm -f ${EXTRA}; ${RELOAD}`),
  },
  {
    title: 'the default token is a management token',
    source: `${ISSUES}/4025`,
    cause: (cluster) => setToken(cluster, 'web-1', 'default', cluster.managementToken),
    symptom: ['CONSUL_HTTP_TOKEN= consul kv put anyone can', /Success/],
    on: 'web-1',
    check: 'insecure',
    summary: /default/,
    cure: (cluster) => setToken(cluster, 'web-1', 'default', ''),
  },
  {
    title: 'script checks can be registered from the network',
    source: `${ISSUES}/4931`,
    cause: (cluster) => addSettings(cluster, 'web-1', 'enable_script_checks = true\nclient_addr = "0.0.0.0"', RESTART),
    symptom: [SELF, /"EnableRemoteScriptChecks": ?true/],
    on: 'web-1',
    check: 'insecure',
    summary: /script/i,
    cure: (cluster) => cluster.sh('web-1', `rm ${EXTRA}; ${RESTART}`),
  },
  {
    title: 'a server lacks verify_incoming',
    cause: (cluster) =>
      cluster.sh('server-3', `sed -i '/verify_incoming/s/true/false/' /etc/consul.d/server.hcl; ${RESTART}`),
    symptom: ['journalctl -u consul', /Internal RPC TLS: Verify Incoming: false/],
    on: 'server-3',
    check: 'insecure',
    summary: /verify_incoming|certificate/,
    cure: (cluster) =>
      cluster.sh('server-3', `sed -i '/verify_incoming/s/false/true/' /etc/consul.d/server.hcl; ${RESTART}`),
  },
  {
    title: 'one server names another primary datacenter',
    cause: (cluster) => addSettings(cluster, 'server-3', 'primary_datacenter = "dc9"', RESTART),
    symptom: ['ssh server-3 journalctl -u consul', /No path to datacenter/],
    on: 'web-1',
    check: 'federation',
    summary: /primary_datacenter of server-3/,
    cure: (cluster) => cluster.sh('server-3', `rm ${EXTRA}; ${RESTART}`),
  },
  {
    title: 'the servers no longer issue certificates to client agents',
    async cause(cluster) {
      await onServers(cluster, `sed -i '/allow_tls/s/true/false/' /etc/consul.d/server.hcl; ${RESTART}`)
    },
    symptom: ['consul kv get a', /reset|EOF|No cluster leader/],
    on: 'web-1',
    check: 'tls',
    summary: /do not issue any/,
    cure: (cluster) => onServers(cluster, `sed -i '/allow_tls/s/false/true/' /etc/consul.d/server.hcl; ${RESTART}`),
  },
  {
    title: 'one agent has missed a new gossip key',
    source: 'https://github.com/hashicorp/serf/issues/579',
    cause: (cluster) => splitKeyring(cluster, [cluster.gossipKey]),
    symptom: ['consul keyring -list', /\[3\/4\]/],
    on: 'server-1',
    check: 'keyring',
    summary: /key/i,
    cure: useOnlyOldKey,
    cleanUp: useOnlyOldKey,
  },
  {
    title: 'only one agent uses a new gossip key',
    source: `${ISSUES}/3393`,
    cause: (cluster) => splitKeyring(cluster, [NEW_KEY, cluster.gossipKey]),
    symptom: ['consul keyring -list-primary', /\[1\/4\]/],
    on: 'server-1',
    check: 'keyring',
    summary: /key/i,
    cure: useOnlyOldKey,
    cleanUp: useOnlyOldKey,
  },
  {
    title: 'a client agent was killed',
    async cause(cluster) {
      await cluster.sh('web-1', CRASH)
      await cluster.shows('server-1', 'consul members', /web-1 .* failed/)
    },
    symptom: ['consul members', /web-1 .* failed/],
    on: 'server-1',
    check: 'failed-nodes',
    summary: /web-1/,
    cure: (cluster) => cluster.sh('web-1', START),
  },
])
