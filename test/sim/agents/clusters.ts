/** A datacenter without ACLs, beside which a scenario starts further clusters with the same name. */
import assert from 'node:assert/strict'
import { Datacenter } from './datacenter.ts'
import { Machine } from './machine.ts'

const SHARED = { acl: { enabled: false }, connect: { enabled: false }, retry_interval: '30s' }
export const ALONE = { server: true, bootstrap_expect: 1, retry_join: [] }

export class Clusters extends Datacenter {
  constructor(size: number) {
    super(size, { shared: { ...SHARED, retry_join: ['192.0.2.1'] } })
  }

  async start(name: string, settings: object): Promise<Machine> {
    const machine = this.add(name, settings)
    await machine.start()
    return machine
  }

  /** Starts another cluster of one server, in a higher term. */
  async startOther(name = 'other', settings = {}): Promise<Machine> {
    const at = this.add(name, { ...ALONE, ...settings })
    for (let i = 0; i < 4; i++) {
      at.crash()
      await at.start()
      await this.until('a write', async () => (await this.send('PUT /v1/kv/other', '', { at })) === '200 true')
    }
    return at
  }

  /** Kills the agent, and starts it on its data directory with other settings. */
  async restart(old: Machine, changed: object): Promise<Machine> {
    old.crash()
    const settings = { ...SHARED, node_name: old.name, bind_addr: old.ip, ports: { grpc_tls: -1 }, ...changed }
    const machine = new Machine(this.network, 7000 + this.machines.length, settings, () => {}, old.disk)
    this.machines.push(machine)
    await machine.start()
    return machine
  }

  async members(at: Machine): Promise<{ Name: string; Status: number; Tags: Record<string, string> }[]> {
    return JSON.parse((await this.send('GET /v1/agent/members', '', { at })).slice(4))
  }

  async alive(at: Machine): Promise<string> {
    return (await this.members(at))
      .flatMap(({ Name, Status }) => (Status === 1 ? Name : []))
      .sort()
      .join(' ')
  }

  async idOf(at: Machine): Promise<string | undefined> {
    return (await this.members(at)).find(({ Name }) => Name === at.name)?.Tags.proconsul_cluster
  }

  async assertKeys(machines: Machine[], key: string): Promise<void> {
    for (const at of machines)
      assert.equal(await this.send('GET /v1/kv/?keys&stale', '', { at }), `200 ["${key}"]`, at.name)
  }
}
