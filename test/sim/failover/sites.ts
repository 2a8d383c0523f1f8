/** Three federated datacenters for the tests of failovers, and a watcher that judges its own indexes. */
import assert from 'node:assert/strict'
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import { ROOT } from '../agents/datacenter.ts'
import { bodyOf, type Machine } from '../agents/machine.ts'
import { Scene } from '../last-known/scene.ts'

export interface Seen {
  index: number
  /** The sorted addresses, or the status of an error. */
  text: string
}

export class Sites extends Scene {
  readonly dc2: Machine[]
  readonly dc3: Machine

  constructor({ servers = 1, remoteServers = 1, shared = {} } = {}) {
    super(servers, { acl: { enabled: false }, primary_datacenter: 'dc1', ...shared })
    const remote = (name: string, datacenter: string, size: number, first: number) =>
      this.add(name, {
        datacenter,
        server: true,
        bootstrap_expect: size,
        retry_join: size === 1 ? [] : [`192.0.2.${first}`],
        retry_join_wan: ['192.0.2.1'],
        retry_interval_wan: '1s',
      })
    const first = this.machines.length + 1
    this.dc2 = Array.from({ length: remoteServers }, (_, i) => remote(`t${i + 1}`, 'dc2', remoteServers, first))
    this.dc3 = remote('u1', 'dc3', 1, 0)
  }

  async federated(): Promise<void> {
    for (const name of ['dc2', 'dc3'])
      await this.until(name, async () => (await this.send(`PUT /v1/kv/a?dc=${name}`)) === '200 true')
  }

  /** Registers or changes the instance with an address `10.N.x.y` in the datacenter `dcN`. */
  instance(
    Address: string,
    Status: string,
    { Service = 'web', Tags = [] as string[], Output = '' } = {},
  ): Promise<void> {
    const at = [this.client, this.dc2[0], this.dc3][Number(Address.split('.')[1]) - 1]
    const Check = { CheckID: Service, Name: 'alive', ServiceID: Service, Status, Output }
    const TaggedAddresses = { wan: Address.replace('10.', '100.') }
    const Node = `node-${Address.replaceAll('.', '-')}`
    return this.put(
      'catalog/register',
      { Node, Address, TaggedAddresses, Service: { Service, Port: 80, Tags }, Check },
      at,
    )
  }

  /** Returns once the targets are followed. */
  async declare(service: string, declaration: object = { Datacenters: ['dc2', 'dc3', 'dc1'] }): Promise<void> {
    await this.put(`failover/${service}`, declaration)
    await this.sleep(2_000)
  }

  /** @param query such as `web?passing` */
  async health(query: string, at = this.client): Promise<Seen> {
    const response = await at.request(`/v1/health/service/${query}`, { headers: { 'x-consul-token': ROOT } })
    const body = String(await bodyOf(response))
    if (response.status !== 200) return { index: 0, text: String(response.status) }
    const addresses = (JSON.parse(body) as CheckServiceNode[]).map(({ Node }) => Node.Address)
    return { index: Number(response.header('x-consul-index')), text: addresses.sort().join(' ') }
  }

  /** Follows a query. `texts` has each different result, and `wakes` counts the responses with a higher index. */
  watch(query: string, at = this.client): { texts: string[]; wakes: number } {
    const watcher = { texts: [] as string[], wakes: 0 }
    const follow = async () => {
      for (let index = 0; ;) {
        const seen = await this.health(`${query}&index=${index}&wait=30s`, at)
        if (seen.index === 0) {
          await this.sleep(500)
          continue
        }
        assert.ok(seen.index >= index, `the index of ${query} has fallen from ${index} to ${seen.index}`)
        if (seen.text !== watcher.texts.at(-1)) {
          assert.ok(seen.index > index, `${query} has changed to "${seen.text}" at the same index`)
          watcher.texts.push(seen.text)
        }
        if (seen.index > index) watcher.wakes += 1
        index = seen.index
      }
    }
    follow().catch((error: unknown) => this.world.onError(error))
    return watcher
  }

  /** Cuts the links between the servers of dc1 and these. */
  cutOff(machines: readonly Machine[]): void {
    for (const { ip } of machines)
      for (const server of this.servers) this.network.delay(ip, server.ip, Number.POSITIVE_INFINITY)
  }

  async snapshot(at: Machine): Promise<Uint8Array> {
    return bodyOf(await at.request('/v1/snapshot', { headers: { 'x-consul-token': ROOT } }))
  }

  async restore(at: Machine, body: Uint8Array): Promise<void> {
    assert.equal((await at.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
  }

  async lastIndex(): Promise<number> {
    const self = await this.send('GET /v1/agent/self', '', { at: await this.leader() })
    return Number(JSON.parse(self.slice(4)).Stats.raft.last_log_index)
  }
}
