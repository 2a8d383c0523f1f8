/**
 * The cluster of docs/guides/own-pki.md, with default timing: `server-1` to `server-3`, and the client agent
 * `web-1` with the service `web`. `web-2` is configured like `web-1`, but does not run. In a script:
 *
 *     const cluster = await startCluster()
 *     console.log(await cluster.sh('web-1', 'ssh server-3 sudo systemctl stop consul; consul members'))
 *     await cluster.restore()
 *     await cluster.stop()
 */
import assert from 'node:assert/strict'
import {
  bootstrapAcls,
  CRASH,
  createToken,
  DNS_POLICY,
  guideFile,
  installAgent,
  issueCertificate,
  newSecret,
  nodeIdentity,
  openFirewalls,
  restoreAgent,
  START,
  saveAgent,
  serviceIdentity,
  setToken,
  TRY_START,
} from './agents.ts'
import { orStop, type Site, startSite } from './site.ts'

export const SERVERS = ['server-1', 'server-2', 'server-3']
export const RUNNING = [...SERVERS, 'web-1']
const CLIENTS = ['web-1', 'web-2']
const ADDRESSES = {
  'server-1': '10.0.0.11',
  'server-2': '10.0.0.12',
  'server-3': '10.0.0.13',
  'web-1': '10.0.0.21',
  'web-2': '10.0.0.22',
}
const ALIVE = 1

export interface Cluster extends Site {
  /** The secrets of the agents' tokens by machine, and those of `dns` and of the service `web`. */
  tokens: Readonly<Record<string, string>>
  /** Starts the agents that do not run yet, and creates the tokens. */
  finishSetup(): Promise<void>
  /** Waits until the ordinary API shows three healthy voters, live members, and `web` in DNS. */
  healthy(): Promise<void>
  /** Undoes changes to the agents' files, processes and firewalls, and makes `server-1` the leader. */
  restore(): Promise<void>
}

interface Autopilot {
  Healthy: boolean
  Servers: { ID: string; Name: string; Leader: boolean; Voter: boolean }[]
}

const autopilotOf = (site: Site) => site.api<Autopilot>('server-1', 'GET', '/v1/operator/autopilot/health')

async function assertHealthy(site: Site): Promise<void> {
  const { Healthy, Servers } = await autopilotOf(site)
  assert.ok(Healthy && Servers.filter(({ Voter }) => Voter).length === SERVERS.length, JSON.stringify(Servers))
  for (const machine of ['server-1', 'web-1']) {
    const members = await site.api<{ Name: string; Status: number }[]>(machine, 'GET', '/v1/agent/members')
    const alive = members.filter(({ Status }) => Status === ALIVE).map(({ Name }) => Name)
    assert.deepEqual(
      RUNNING.filter((name) => !alive.includes(name)),
      [],
      `not alive for ${machine}`,
    )
  }
  assert.deepEqual(await site.api('web-1', 'GET', '/v1/health/state/critical'), [])
  assert.match(await site.sh('web-1', 'dig +short @127.0.0.1 -p 8600 web.service.consul'), /10\.0\.0\.21/)
}

/** With a known leader, a test can restart `server-3` without an election. */
async function electFirstServer(site: Site): Promise<void> {
  await site.eventually('server-1 as the leader', async () => {
    const first = (await autopilotOf(site)).Servers.find(({ Name }) => Name === 'server-1')!
    if (first.Leader) return
    await site.api('server-1', 'POST', `/v1/operator/raft/transfer-leader?id=${first.ID}`)
    assert.fail('the leadership has only just been transferred')
  })
}

async function removeSpareClient(site: Site): Promise<void> {
  const wasUsed = await site.sh('web-2', 'ls -A /opt/consul')
  if (wasUsed === '') return
  await site.sh('web-2', `systemctl stop consul; cd /; rm -rf opt/consul/* etc/consul.d; tar -xf /run/saved.tar`)
  await site.run('server-1', 'consul force-leave -prune web-2')
}

function clientFile(agent: string, { dns, web }: Cluster['tokens']): string {
  return `auto_encrypt { tls = true }
acl {
  tokens {
    agent = "${agent}"
    dns   = "${dns}"
  }
}
service {
  name  = "web"
  port  = 8080
  token = "${web}"
}
`
}

async function finishSetup(cluster: Cluster): Promise<void> {
  const { tokens } = cluster
  await Promise.all(SERVERS.map((server) => cluster.sh(server, START)))
  await bootstrapAcls(cluster, 'server-1')
  for (const node of Object.keys(ADDRESSES))
    await createToken(cluster, { SecretID: tokens[node], Description: `agent ${node}`, ...nodeIdentity(node) })
  await createToken(cluster, { SecretID: tokens.dns, Description: 'DNS', ...DNS_POLICY })
  await createToken(cluster, { SecretID: tokens.web, Description: 'service web', ...serviceIdentity('web') })
  await Promise.all(SERVERS.map((server) => setToken(cluster, server, 'agent', tokens[server]!)))
  await cluster.sh('web-1', START)
  await cluster.healthy()
  await electFirstServer(cluster)
  await Promise.all(Object.keys(ADDRESSES).map((machine) => saveAgent(cluster, machine)))
}

/** The machines with their files, before any agent has started. */
export async function installCluster(): Promise<Cluster> {
  const site = await startSite(ADDRESSES)
  const tokens = Object.fromEntries([...Object.keys(ADDRESSES), 'dns', 'web'].map((name) => [name, newSecret(site)]))
  const cluster: Cluster = {
    ...site,
    tokens,
    finishSetup: () => finishSetup(cluster),
    healthy: () => site.eventually('a healthy cluster', () => assertHealthy(site)),
    async restore() {
      await openFirewalls(site)
      await Promise.all([removeSpareClient(site), ...SERVERS.map((server) => restoreAgent(site, server))])
      await restoreAgent(site, 'web-1')
      await cluster.healthy()
      await electFirstServer(site)
    },
  }
  const install = async (machine: string) => {
    await installAgent(site, machine)
    if (CLIENTS.includes(machine)) return site.configure(machine, 'client.hcl', clientFile(tokens[machine]!, tokens))
    await site.configure(machine, 'server.hcl', guideFile('server.hcl'))
    await site.sh(machine, issueCertificate())
  }
  return orStop(cluster, () => Promise.all(Object.keys(ADDRESSES).map(install)))
}

export async function startCluster(): Promise<Cluster> {
  const cluster = await installCluster()
  return orStop(cluster, cluster.finishSetup)
}

/** Restarts an agent after a script has changed its files. Does not wait for it, since it may never be ready. */
export async function restartWith(site: Site, machine: string, script: string): Promise<void> {
  await site.sh(machine, `${CRASH}\ncd /etc/consul.d\n${script}\n${TRY_START}`)
}
