/** A datacenter in which one client agent can be kept from syncing while gossip still connects it. */
import assert from 'node:assert/strict'
import { Datacenter, runIn } from './datacenter.ts'
import type { LinkEffect } from './links.ts'
import type { Machine } from './machine.ts'

interface Token {
  AccessorID: string
  SecretID: string
}

const BOUND_MS = 10_000
const FAIL_OPEN = { proconsul: { instance_selection: { db: { fail_open: true } } } }

/** `client` looks names up, `host` has the instances, and the others carry gossip. */
export class Cluster extends Datacenter {
  readonly host: Machine
  #policies = 0

  constructor(servers = 1, ofHost: object = {}) {
    super(servers, { shared: { ...FAIL_OPEN, connect: { enabled: false } } })
    this.host = this.add('host', ofHost)
    this.add('relay', {})
  }

  /** As Patroni does it. */
  async register(Name: string, Tags: string[] = [], more: object = {}): Promise<void> {
    const Check = { CheckID: Name, TTL: '1h', Status: 'passing' }
    await this.atHost('PUT /v1/agent/service/register', { Name, Tags, EnableTagOverride: true, Check, ...more })
  }

  async atHost(request: string, content: object | string = ''): Promise<void> {
    assert.match(await this.send(request, content, { at: this.host }), /^200/, request)
  }

  /** @returns the function that heals it */
  cut(from: Machine[], to: Machine[], effect: LinkEffect = {}): () => void {
    const faults = [
      { from, to, loss: 1, ...effect },
      { from: to, to: from, loss: 1, ...effect },
    ]
    for (const fault of faults) this.network.faults.add(fault)
    return () => {
      for (const fault of faults) this.network.faults.delete(fault)
    }
  }

  async resolves(name: string): Promise<boolean> {
    return (await this.lookUp(`${name}.service.consul`)) > 0
  }

  async becomes(name: string, expected: boolean, boundMs = BOUND_MS): Promise<void> {
    const since = this.world.now
    await this.until(`${name} resolves: ${expected}`, async () => (await this.resolves(name)) === expected)
    assert.ok(this.world.now - since <= boundMs, `${name} took ${this.world.now - since} ms`)
  }

  /** Keeps reading the catalog of a server. */
  async stays(passing: Record<string, boolean>, forMs: number, everyMs = 50): Promise<void> {
    for (const end = this.world.now + forMs; this.world.now < end; await this.sleep(everyMs)) {
      for (const [query, expected] of Object.entries(passing)) {
        const found = await this.send(`GET /v1/health/service/${query}&passing&stale`, '', { at: this.servers[0]! })
        assert.equal(found !== '200 []', expected, `${query} at ${this.world.now}`)
      }
    }
  }

  async unsyncedChecks(): Promise<string[]> {
    const checks = await this.json<{ CheckID: string }[]>('GET /v1/health/node/host')
    return checks.flatMap(({ CheckID }) => (CheckID.includes('unsynced') ? CheckID : []))
  }

  async failed(): Promise<void> {
    const isFailed = async () => (await this.send('GET /v1/health/state/critical')).includes('serfHealth')
    await this.until('the failure of the host', isFailed)
  }

  async isReporting(): Promise<boolean> {
    return (await this.send('GET /v1/agent/members')).includes('proconsul_us')
  }

  /** Lets the host notice a cut, and waits for its report. */
  async report(): Promise<void> {
    await this.register('new')
    await this.until('the report', () => this.isReporting())
  }

  async restartHost(): Promise<void> {
    await this.host.stop()
    await this.host.start()
  }

  async createToken(Rules: string): Promise<Token> {
    const { ID } = await this.json<{ ID: string }>('PUT /v1/acl/policy', { Name: `p${this.#policies++}`, Rules })
    return this.json('PUT /v1/acl/token', { Policies: [{ ID }] })
  }

  async letAnonymousRead(): Promise<void> {
    const Rules = 'node_prefix "" { policy = "read" }\nservice_prefix "" { policy = "read" }'
    await this.json('PUT /v1/acl/policy', { Name: 'dns', Rules })
    await this.json('PUT /v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies: [{ Name: 'dns' }] })
  }

  /** The token may write this service, and nothing else. */
  async registerWithOwnToken(Name: string, Tags: string[] = []): Promise<Token> {
    const token = await this.createToken(`service "${Name}" { policy = "write" }`)
    const service = { Name, Tags, Check: { CheckID: Name, TTL: '1h', Status: 'passing' } }
    const options = { at: this.host, token: token.SecretID }
    assert.equal(await this.send('PUT /v1/agent/service/register', service, options), '200')
    return token
  }

  async synced(): Promise<void> {
    await this.until('the sync', async () => !(await this.isReporting()) && (await this.unsyncedChecks()).length === 0)
  }
}

/** Runs the script once `host` is in the catalog. It has only these tokens, and these further settings. */
export function withHost(tokens: object, settings: object, script: (dc: Cluster) => Promise<void>): Promise<void> {
  const acl = { enabled: true, default_policy: 'deny', tokens }
  return runIn(new Cluster(1, { acl, ...settings }), async (dc) => {
    await dc.until('the host', async () => (await dc.send('GET /v1/health/node/host')).includes('alive'))
    await script(dc)
  })
}

/** Runs the script once `host` has synced `web` and the primary `db`. */
export function inCluster(script: (dc: Cluster) => Promise<void>, servers = 1): Promise<void> {
  return runIn(new Cluster(servers), async (dc) => {
    await dc.until('the host', async () => (await dc.send('GET /v1/health/node/host')).includes('alive'))
    await dc.register('db', ['primary'])
    await dc.register('web')
    await dc.becomes('primary.db', true)
    await dc.sleep(5000)
    await script(dc)
  })
}
