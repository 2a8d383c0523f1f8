/**
 * Three secured datacenters of one server each. `server-1` is the primary dc1, `server-2` its secondary dc2, and
 * `server-3` the independent dc3, which dc1 has dialed as the peer `partner`.
 */
import assert from 'node:assert/strict'
import {
  bootstrapAcls,
  createToken,
  guideFile,
  installAgent,
  issueCertificate,
  newSecret,
  nodeIdentity,
  openFirewalls,
  restoreAgent,
  START,
  saveAgent,
  setToken,
} from './agents.ts'
import { orStop, type Site, startSite } from './site.ts'
import type { Patient } from './table.ts'

const ADDRESSES = { 'server-1': '10.0.0.11', 'server-2': '10.0.0.12', 'server-3': '10.0.0.13' }
const SETTINGS = {
  'server-1': { datacenter: 'dc1', hcl: 'primary_datacenter = "dc1"' },
  'server-2': {
    datacenter: 'dc2',
    hcl: 'primary_datacenter = "dc1"\nretry_join_wan = ["10.0.0.11"]\nacl { enable_token_replication = true }',
  },
  'server-3': { datacenter: 'dc3', hcl: 'addresses { grpc_tls = "0.0.0.0" }' },
}
const REPLICATION_RULES = `acl = "write"
operator = "write"
service_prefix "" {
  policy     = "read"
  intentions = "read"
}`

export interface Datacenters extends Patient {
  replicationToken: string
}

async function install(site: Site, machine: keyof typeof SETTINGS): Promise<void> {
  const { datacenter, hcl } = SETTINGS[machine]
  const common = guideFile('consul.hcl').replace('"dc1"', `"${datacenter}"`)
  await installAgent(site, machine, common.replace(/^retry_join.*/m, ''))
  await site.configure(machine, 'server.hcl', guideFile('server.hcl').replace('expect = 3', 'expect = 1'))
  await site.configure(machine, 'site.hcl', `${hcl}\n`)
  await site.sh(machine, issueCertificate(`-server -dc=${datacenter}`))
}

async function startIndependent(site: Site, machine: 'server-1' | 'server-3'): Promise<void> {
  await site.sh(machine, START)
  await bootstrapAcls(site, machine)
  const { SecretID } = await createToken(site, nodeIdentity(machine, SETTINGS[machine].datacenter), machine)
  await setToken(site, machine, 'agent', SecretID)
}

async function startSecondary(site: Site, replicationToken: string): Promise<void> {
  await site.api('server-1', 'PUT', '/v1/acl/policy', { Name: 'replication', Rules: REPLICATION_RULES })
  await createToken(site, { SecretID: replicationToken, Policies: [{ Name: 'replication' }] })
  const { SecretID } = await createToken(site, nodeIdentity('server-2', 'dc2'))
  const tokens = `acl {\n  tokens {\n    agent = "${SecretID}"\n    replication = "${replicationToken}"\n  }\n}\n`
  await site.configure('server-2', 'tokens.hcl', tokens)
  await site.sh('server-2', START)
}

function establishPeering(site: Site): Promise<void> {
  return site.eventually('a peering', async () => {
    const token = await site.sh('server-3', 'consul peering generate-token -name dc1')
    site.secrets.add(token)
    await site.sh('server-1', `consul peering establish -name partner -peering-token ${token}`)
  })
}

async function assertHealthy(site: Site): Promise<void> {
  await site.api('server-1', 'GET', '/v1/catalog/nodes?dc=dc2')
  await site.api('server-2', 'GET', '/v1/catalog/nodes?dc=dc1')
  const replication = await site.api<Record<string, string>>('server-2', 'GET', '/v1/acl/replication')
  assert.ok(replication.Running && replication.LastSuccess! > replication.LastError!, JSON.stringify(replication))
  assert.equal((await site.api<{ State: string }>('server-1', 'GET', '/v1/peering/partner')).State, 'ACTIVE')
}

export async function startDatacenters(): Promise<Datacenters> {
  const site = await startSite(ADDRESSES)
  const machines = Object.keys(SETTINGS) as (keyof typeof SETTINGS)[]
  const datacenters: Datacenters = {
    ...site,
    replicationToken: newSecret(site),
    healthy: () => site.eventually('healthy datacenters', () => assertHealthy(site)),
    async restore() {
      await openFirewalls(site)
      await Promise.all(machines.map((machine) => restoreAgent(site, machine)))
      await datacenters.healthy()
    },
  }
  return orStop(datacenters, async () => {
    await Promise.all(machines.map((machine) => install(site, machine)))
    await Promise.all([startIndependent(site, 'server-1'), startIndependent(site, 'server-3')])
    await Promise.all([startSecondary(site, datacenters.replicationToken), establishPeering(site)])
    await datacenters.healthy()
    await Promise.all(machines.map((machine) => saveAgent(site, machine)))
  })
}
