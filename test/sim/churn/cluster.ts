/** The churn soak (test/support/churn) on three simulated servers and a client agent, which share this process. */
import { join } from 'node:path'
import { getHeapSpaceStatistics, setFlagsFromString, writeHeapSnapshot } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import {
  type ChurnCluster,
  type Figure,
  type Reply,
  SERVER_SETTINGS,
  SETTINGS,
  type Visitor,
} from '../../support/churn/cluster.ts'
import { type ChurnOptions, runChurn } from '../../support/churn/run.ts'
import { Datacenter, runIn } from '../agents/datacenter.ts'
import { bodyOf, type Machine } from '../agents/machine.ts'
import { unwatched } from '../agents/runtime.ts'

const KIB = 1 << 10
const MIB = 1 << 20
/** For all four agents: tables with a fixed bound that have yet to fill up, and what V8 learns about hot functions. */
const HEAP_ALLOWANCE = 8 * MIB
/** The simulated disks, and the pools of small buffers. */
const BUFFER_ALLOWANCE = 2 * MIB
/** A few segments of the log. */
const DISK_ALLOWANCE = 128 * KIB
const FILES_ALLOWANCE = 8
/** Long enough for an election, and for the timers that have come due to do their work. */
const WAKING_MS: Millis = 20_000

export interface SimulatedChurnOptions extends ChurnOptions {
  /** A folder for a heap snapshot of each measurement. */
  heapSnapshots?: string | undefined
}

/** @returns a line for each figure that has grown */
export async function simulateChurn(options: SimulatedChurnOptions): Promise<string[]> {
  const dc = new Datacenter(3, { seed: options.seed, shared: SETTINGS, ofServers: SERVER_SETTINGS })
  let grown: string[] = []
  const script = async () => {
    grown = await runChurn(new SimulatedCluster(dc, options.heapSnapshots), options)
  }
  await runIn(dc, script, Number.POSITIVE_INFINITY)
  return grown
}

export class SimulatedCluster implements ChurnCluster {
  readonly isReal = false
  readonly servers: string[]
  readonly client: string
  readonly #dc: Datacenter
  readonly #heapSnapshots: string | undefined
  #visitors = 0

  constructor(dc: Datacenter, heapSnapshots: string | undefined) {
    this.servers = dc.servers.map(({ name }) => name)
    this.client = dc.client.name
    this.#dc = dc
    this.#heapSnapshots = heapSnapshots
  }

  now(): Instant {
    return this.#dc.world.now
  }

  sleep(ms: Millis): Promise<void> {
    return this.#dc.sleep(ms)
  }

  async send(agent: string, request: string, body: string, token: string): Promise<Reply> {
    const [method, url] = request.split(' ') as [string, string]
    const response = await this.#machine(agent).request(url, { method, body, headers: { 'x-consul-token': token } })
    const index = Number(response.header('x-consul-index') ?? 0)
    return { status: response.status, body: await bodyOf(response), index }
  }

  async lookUp(agent: string, name: string): Promise<void> {
    const addresses = await this.#dc.resolve(name, this.#machine(agent), 10_000)
    if (addresses === undefined) throw new Error(`${agent} did not answer the query for ${name}`)
  }

  async startVisitor(name: string, nodeId: string): Promise<Visitor> {
    const { machines } = this.#dc
    const number = this.#visitors++
    const address = `198.18.${(number >> 7) & 0xff}.${1 + (number & 0x7f)}`
    const machine = this.#dc.add(name, { node_id: nodeId, bind_addr: address })
    await machine.start()
    const remove = () => void machines.splice(machines.indexOf(machine), 1)
    return {
      leave: () => machine.terminate().then(remove),
      async crash() {
        machine.crash()
        remove()
      },
    }
  }

  /** Simulating each heartbeat of a year would take days, so all machines are suspended together. */
  async skip(ms: Millis): Promise<void> {
    const { machines } = this.#dc
    for (const machine of machines) machine.suspend()
    await this.sleep(ms)
    for (const machine of machines) machine.wake()
    await this.sleep(WAKING_MS)
  }

  outside<T>(task: () => Promise<T>): Promise<T> {
    return this.#dc.world.outside(() => unwatched(task))
  }

  async resources(label: string): Promise<Figure[]> {
    const figures: Figure[] = []
    for (const { name, disk } of this.#dc.machines) {
      const sizes = await disk.fileSizes()
      const bytes = sizes.reduce((sum, size) => sum + size, 0)
      figures.push({ name: `disk of ${name}`, value: bytes, unit: 'bytes', allowance: DISK_ALLOWANCE })
      figures.push({ name: `files of ${name}`, value: sizes.length, unit: 'count', allowance: FILES_ALLOWANCE })
    }
    this.#dc.errors.length = 0
    const { heapBytes, bufferBytes } = liveMemory()
    const folder = this.#heapSnapshots
    if (folder !== undefined) unwatched(() => writeHeapSnapshot(join(folder, `${label}.heapsnapshot`)))
    return [
      { name: 'heap of all agents', value: heapBytes, unit: 'bytes', allowance: HEAP_ALLOWANCE },
      { name: 'buffers of all agents', value: bufferBytes, unit: 'bytes', allowance: BUFFER_ALLOWANCE },
      ...figures,
    ]
  }

  #machine(agent: string): Machine {
    return this.#dc.machines.find(({ name }) => name === agent)!
  }
}

/** Without compiled code. */
function liveMemory(): { heapBytes: number; bufferBytes: number } {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  // The second collection waits until the buffers of the first have been freed.
  collect()
  collect()
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => !/code|trusted/.test(space_name))
  const heapBytes = spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0)
  return { heapBytes, bufferBytes: process.memoryUsage().arrayBuffers }
}
