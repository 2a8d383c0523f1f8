/** Federated datacenters in virtual time, 100 ms of round trip apart, for the scenarios of replicated keys. */
import assert from 'node:assert/strict'
import type { KVReplication } from '../../../src/model/sites/kv-replication.ts'
import { NO_TXN_OP } from '../../../src/model/txn.ts'
import { anEntry } from '../../support/cluster.ts'
import { Datacenter, runIn } from '../agents/datacenter.ts'
import { bodyOf, type Machine } from '../agents/machine.ts'

export const PREFIX = 'config/'
const ONE_WAY_MS = 50

export type Keys = Record<string, string>

export class Sites extends Datacenter {
  /** The servers of dc1, dc2 and so on. */
  readonly sites: Machine[][]

  /** @param sizes the number of servers in each datacenter. The first is the primary */
  constructor([primary, ...secondaries]: number[]) {
    const shared = { acl: { enabled: false }, connect: { enabled: false }, primary_datacenter: 'dc1' }
    super(primary!, { shared })
    this.sites = [this.servers]
    for (const size of secondaries) {
      const datacenter = `dc${this.sites.length + 1}`
      const retry_join = [`192.0.2.${this.machines.length + 1}`]
      const retry_join_wan = this.sites.flat().map(({ ip }) => ip)
      const own = {
        server: true,
        bootstrap_expect: size,
        datacenter,
        retry_join,
        retry_join_wan,
        retry_interval_wan: '1s',
      }
      this.sites.push(Array.from({ length: size }, (_, i) => this.add(`${datacenter}-s${i + 1}`, own)))
    }
    this.setWan(ONE_WAY_MS)
  }

  /** Without an argument, it heals a cut. */
  setWan(oneWayMs = ONE_WAY_MS): void {
    for (const [at, site] of this.sites.entries())
      for (const a of site) for (const b of this.sites.slice(at + 1).flat()) this.network.delay(a.ip, b.ip, oneWayMs)
  }

  at(at: Machine, request: string, content: object | string = ''): Promise<string> {
    return this.send(request, content, { at })
  }

  async must<T>(at: Machine, request: string, content: object | string = ''): Promise<T> {
    const response = await this.at(at, request, content)
    assert.match(response, /^200 /, `${request}: ${response}`)
    return JSON.parse(response.slice(4))
  }

  /** In transactions, whose number of operations is limited. */
  async put(at: Machine, keys: Keys): Promise<void> {
    const ops = Object.entries(keys).map(([Key, value]) => ({
      ...NO_TXN_OP,
      KV: { Verb: 'set' as const, DirEnt: anEntry({ Key, Value: Buffer.from(value) }) },
    }))
    for (let first = 0; first < ops.length; first += 128)
      await at.call('Txn.Apply', { Ops: ops.slice(first, first + 128) })
  }

  async keys(at: Machine, options = {}): Promise<Keys> {
    const { Entries } = await at.call('KVS.List', { Key: PREFIX, ...options })
    return keysOf(Entries)
  }

  async state(at: Machine): Promise<KVReplication | undefined> {
    const response = await this.at(at, 'GET /v1/kv-replications')
    return response.startsWith('200 ') ? JSON.parse(response.slice(4))[0] : undefined
  }

  async reaches(at: Machine, wanted: KVReplication['State']): Promise<KVReplication> {
    let state: KVReplication | undefined
    await this.until(`${at.name} is ${wanted}`, async () => {
      state = await this.state(at)
      return state?.State === wanted
    }).catch((error: Error) => assert.fail(`${error.message}\n${JSON.stringify(state)}`))
    return state!
  }

  holds(at: Machine, wanted: Keys): Promise<void> {
    const text = (keys: Keys) => JSON.stringify(Object.entries(keys).sort())
    return this.until(`${at.name} has the keys`, () =>
      this.keys(at).then(
        (keys) => text(keys) === text(wanted),
        () => false,
      ),
    )
  }

  async declare(at = this.servers[0]!): Promise<void> {
    await this.must(at, `PUT /v1/kv-replication/${PREFIX}`)
  }

  async leaderOf(site: Machine[]): Promise<Machine> {
    const address = await this.must<string>(site[0]!, 'GET /v1/status/leader')
    return site.find(({ ip }) => address.startsWith(`${ip}:`))!
  }

  async save(at: Machine): Promise<Uint8Array> {
    return bodyOf(await at.request('/v1/snapshot', {}))
  }

  async restore(at: Machine, body: Uint8Array): Promise<void> {
    assert.equal((await at.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
  }

  /** Calls `see` with each state of the prefix that a blocking query gets, until the returned function is called. */
  watch(at: Machine, see: (keys: Keys) => void): () => void {
    let isOver = false
    const follow = async () => {
      for (let MinQueryIndex = 0; !isOver;) {
        const reply = await at.call('KVS.List', { Key: PREFIX, AllowStale: true, MinQueryIndex }).catch(() => undefined)
        if (reply === undefined) await this.sleep(200)
        else if (!isOver && reply.Index !== MinQueryIndex) see(keysOf(reply.Entries))
        MinQueryIndex = reply?.Index ?? MinQueryIndex
      }
    }
    follow().catch(this.world.onError)
    return () => {
      isOver = true
    }
  }
}

const keysOf = (entries: readonly { Key: string; Value: Uint8Array | null }[] | null): Keys =>
  Object.fromEntries((entries ?? []).map(({ Key, Value }) => [Key, Buffer.from(Value ?? []).toString()]))

/** Runs the script once every datacenter can write to every other. It gets the first server of each. */
export function inSites(
  sizes: number[],
  script: (sites: Sites, ...first: [Machine, Machine, Machine]) => Promise<void>,
) {
  return runIn(new Sites(sizes), async (sites) => {
    const first = sites.sites.map(([server]) => server!)
    for (const from of first)
      for (const to of first.keys())
        await sites.until(
          'the federation',
          async () => (await sites.at(from, `PUT /v1/kv/up?dc=dc${to + 1}`)) === '200 true',
        )
    await script(sites, ...(first as [Machine, Machine, Machine]))
  })
}
