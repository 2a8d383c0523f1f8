/** Servers and a client agent with default deny and default timing, for scripted scenarios in virtual time. */
import assert from 'node:assert/strict'
import type { LogRecord } from '../../../src/base/logging/log.ts'
import { textLine } from '../../../src/base/logging/log-lines.ts'
import { World } from '../../../src/sim/world.ts'
import { bodyOf, Machine } from './machine.ts'
import { IpNetwork } from './network.ts'
import { prepareProcess, watched } from './runtime.ts'

export const ROOT = '00000000-0000-4000-8000-00000000ffff'
const SEED = Number(process.env.PROCONSUL_SIM_SEED ?? 1)

export class Datacenter {
  readonly world = new World()
  readonly network: IpNetwork
  /** Each line starts with the agent's name. */
  readonly errors: string[] = []
  readonly servers: Machine[]
  readonly client: Machine
  readonly machines: Machine[] = []
  onLog: ((machine: Machine, record: LogRecord) => void) | undefined
  readonly #seed: number
  readonly #shared: object

  /** `shared` has settings of every agent, and `ofServers` further ones of the servers. */
  constructor(size: number, { seed = SEED, shared = {}, ofServers = {} } = {}) {
    this.network = new IpNetwork(this.world, seed)
    this.#seed = seed
    this.#shared = shared
    this.servers = Array.from({ length: size }, (_, i) =>
      this.add(`s${i + 1}`, { server: true, bootstrap_expect: size, ...ofServers }),
    )
    this.client = this.add('client', {})
  }

  add(name: string, own: object): Machine {
    const number = this.machines.length + 1
    const tokens = { initial_management: ROOT, agent: ROOT, default: ROOT }
    const settings = {
      node_name: name,
      bind_addr: `192.0.2.${number}`,
      retry_join: ['192.0.2.1', '192.0.2.2'],
      retry_interval: '1s',
      acl: { enabled: true, default_policy: 'deny', tokens },
      ports: { grpc_tls: -1 },
      telemetry: { enable_host_metrics: false },
      ...this.#shared,
      ...own,
    }
    const machine: Machine = new Machine(this.network, 100 * this.#seed + number, settings, (record) => {
      this.onLog?.(machine, record)
      if (record.level === 'error') this.errors.push(`${name} ${textLine(record, 0)}`)
      if (process.env.PROCONSUL_SIM_LOG) console.log(name, textLine(record, this.world.now))
    })
    this.machines.push(machine)
    return machine
  }

  sleep(ms: number): Promise<void> {
    return new Promise((done) => this.world.after(ms, done))
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (const deadline = this.world.now + 90_000; !(await holds()); await this.sleep(200))
      assert.ok(this.world.now < deadline, `timed out: ${what}\n${this.errors.slice(-10).join('\n')}`)
  }

  /** @param request such as "PUT /v1/kv/a". @returns the status and the body */
  async send(request: string, content: object | string = '', { at = this.client, token = ROOT } = {}): Promise<string> {
    const [method, url] = request.split(' ') as [string, string]
    const body = typeof content === 'string' ? content : JSON.stringify(content)
    const response = await at.request(url, { method, body, headers: { 'x-consul-token': token } })
    return `${response.status} ${await bodyOf(response)}`.trim()
  }

  async json<T>(request: string, content: object | string = ''): Promise<T> {
    const response = await this.send(request, content)
    assert.match(response, /^200 /)
    return JSON.parse(response.slice(4))
  }

  /** @returns the number of A records that the client agent gives within 2 s */
  async lookUp(name: string): Promise<number> {
    return (await this.resolve(name, this.client, 2000))?.length ?? 0
  }

  /** @returns the addresses in the response; undefined at the timeout */
  async resolve(name: string, at: Machine, timeoutMs: number): Promise<string[] | undefined> {
    const response = await at.queryDns({ type: 'query', id: 1, questions: [{ type: 'A', name }] }, timeoutMs)
    return response?.answers?.flatMap((answer) => (answer.type === 'A' ? answer.data : []))
  }

  async leader(): Promise<Machine> {
    const address = await this.json<string>('GET /v1/status/leader')
    return this.servers.find(({ ip }) => address.startsWith(`${ip}:`))!
  }

  writable(): Promise<void> {
    return this.until('a write', async () => (await this.send('PUT /v1/kv/writable')) === '200 true')
  }
}

/** Runs the script once the datacenter accepts writes. */
export function inDatacenter(size: number, script: (dc: Datacenter) => Promise<void>): Promise<void> {
  return runIn(new Datacenter(size), script)
}

/** Starts the agents, and runs the script once they accept writes. */
export async function runIn<D extends Datacenter>(
  dc: D,
  script: (dc: D) => Promise<void>,
  limitMs = 900_000,
): Promise<void> {
  await prepareProcess()
  const failures: unknown[] = []
  const fail = (error: unknown) => void failures.push(error)
  let isOver = false
  dc.world.onError = fail
  async function play(): Promise<void> {
    await Promise.all(dc.machines.map((machine) => machine.start()))
    await dc.writable()
    await script(dc)
    isOver = true
  }
  await watched(() => {
    play().catch(fail)
    return dc.world.run(limitMs, () => isOver || failures.length > 0)
  }, fail)
  for (const machine of dc.machines) machine.crash()
  if (failures.length > 0) throw failures[0]
  assert.ok(isOver, 'the scenario hangs')
}
