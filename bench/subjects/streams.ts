/**
 * `npm run bench -- streams`: measures streaming subscriptions to a service with 1,000 instances, on a Consul
 * server and a Proconsul server. Both run at once and are measured alternately; the result is the median of the
 * per-round ratios.
 */
import { Agent, request } from 'node:http'
import { performance } from 'node:perf_hooks'
import { figure } from '../figure.ts'
import { median } from '../load.ts'
import { readStream, type StreamReader } from '../stream-reader.ts'
import { cpuMs, type StartedAgent, startAgent, type TargetName } from '../targets.ts'

const INSTANCES = 1_000
/** Sequential changes per round. */
const CHANGES = 100
const SUBSCRIBERS = 500
const CHANGES_PER_SECOND = 100
const SETTLE_MS = 1_000

type Round = Record<TargetName, Measured>
interface Measured {
  /** Time from sending a change until the subscriber receives it. */
  ms: number
  bytes: number
}

const connections = new Agent({ keepAlive: true, maxSockets: 8 })

function register(agent: StartedAgent, i: number, port: number): Promise<void> {
  const body = {
    Node: `node-${i}`,
    Address: '10.0.0.1',
    Service: { Service: 'web', Tags: ['v1', 'eu'], Port: port, Meta: { version: '1.2.3' } },
    Check: { Name: 'web alive', Status: 'passing', ServiceID: 'web', Output: 'HTTP GET: 200 OK' },
  }
  return new Promise((done, fail) => {
    const call = request(`${agent.http}/v1/catalog/register`, { method: 'PUT', agent: connections }, (response) => {
      response.resume().on('end', () => (response.statusCode === 200 ? done() : fail(new Error('not registered'))))
    })
    call.on('error', fail).end(JSON.stringify(body))
  })
}

export async function benchStreams(commands: Record<TargetName, string>, { pairs }: { pairs: string }): Promise<void> {
  const limits = '-hcl=limits { rpc_max_conns_per_client = 10000 }'
  const agents: StartedAgent[] = []
  try {
    for (const name of ['consul', 'proconsul'] as const) {
      // Consul opens a fixed gRPC TLS port, which may be in use.
      const own = name === 'consul' ? ['-hcl=ports { grpc_tls = -1 }'] : []
      const flags = ['-dev', '-node=bench', '-bind=127.0.0.1', '-client=127.0.0.1', limits, ...own]
      agents.push(await startAgent(name, commands[name], flags))
    }
    for (const agent of agents) {
      const left = Array.from({ length: INSTANCES }, (_, i) => i).values()
      const work = async () => {
        for (const i of left) await register(agent, i, 1)
      }
      await Promise.all(Array.from({ length: 8 }, work))
    }
    await benchOneSubscriber(agents, Number(pairs))
    await benchManySubscribers(agents, Number(pairs))
  } finally {
    for (const agent of agents) await agent.stop()
  }
}

async function settled(readers: readonly StreamReader[]): Promise<void> {
  for (let before = -1; ;) {
    await new Promise((done) => setTimeout(done, SETTLE_MS))
    const bytes = readers.reduce((sum, reader) => sum + reader.bytes, 0)
    if (bytes === before) return
    before = bytes
  }
}

async function inRounds<T>(
  agents: readonly StartedAgent[],
  count: number,
  run: (agent: StartedAgent, round: number) => Promise<T>,
) {
  const rounds: Record<TargetName, T>[] = []
  for (let i = 0; i < count; i++) {
    const round = {} as Record<TargetName, T>
    for (const agent of i % 2 === 0 ? agents : agents.toReversed()) round[agent.name] = await run(agent, i)
    rounds.push(round)
  }
  return rounds
}

/** One subscriber with sequential changes. */
async function benchOneSubscriber(agents: readonly StartedAgent[], pairs: number): Promise<void> {
  const readers = new Map(agents.map((agent) => [agent.name, readStream(agent.serverPort, 'web')]))
  await settled([...readers.values()])
  const change = async (agent: StartedAgent, port: number): Promise<Measured> => {
    const reader = readers.get(agent.name)!
    const before = reader.bytes
    const startedAt = performance.now()
    const received = new Promise<number>((done) => {
      reader.onData = () => done(performance.now() - startedAt)
    })
    await register(agent, port % INSTANCES, port)
    return { ms: await received, bytes: reader.bytes - before }
  }
  const measure = async (agent: StartedAgent, round: number): Promise<Measured> => {
    const changes: Measured[] = []
    for (let i = 0; i < CHANGES; i++) changes.push(await change(agent, 2 + round * CHANGES + i))
    return { ms: median(changes.map(({ ms }) => ms)), bytes: median(changes.map(({ bytes }) => bytes)) }
  }
  // Warm up the JIT.
  await inRounds(agents, 3, measure)
  const rounds: Round[] = await inRounds(agents, Math.max(5, pairs), (agent, round) => measure(agent, round + 3))
  console.log(`\none of ${INSTANCES} instances changes (median of ${rounds.length} rounds of ${CHANGES} changes)`)
  print('latency to the subscriber', 'ms', rounds, ({ ms }) => ms)
  print('bytes per change', ' B', rounds, ({ bytes }) => bytes)
  for (const reader of readers.values()) reader.stop()
}

/** Server CPU time with many subscribers. */
async function benchManySubscribers(agents: readonly StartedAgent[], pairs: number): Promise<void> {
  const seconds = 5
  const measure = async (agent: StartedAgent, round: number) => {
    const readers = Array.from({ length: SUBSCRIBERS }, () => readStream(agent.serverPort, 'web'))
    await settled(readers)
    const received = () => readers.reduce((sum, reader) => sum + reader.bytes, 0)
    const receivedBefore = received()
    const before = cpuMs(agent.pid)
    const startedAt = performance.now()
    const writes: Promise<void>[] = []
    for (let i = 0; i < seconds * CHANGES_PER_SECOND; i++) {
      const wait = startedAt + (i * 1000) / CHANGES_PER_SECOND - performance.now()
      if (wait > 1) await new Promise((done) => setTimeout(done, wait))
      writes.push(register(agent, i, 10_000 + round * 1_000 + i))
    }
    await Promise.all(writes)
    const spent = cpuMs(agent.pid) - before
    await settled(readers)
    const bytes = (received() - receivedBefore) / SUBSCRIBERS / writes.length
    for (const reader of readers) reader.stop()
    return { ms: spent / writes.length, bytes }
  }
  const rounds = await inRounds(agents, pairs, measure)
  console.log(`\n${SUBSCRIBERS} subscribers, ${CHANGES_PER_SECOND} changes per second (median of ${pairs} rounds)`)
  print('CPU time per change', 'ms', rounds, ({ ms }) => ms)
  print('bytes per change and subscriber', ' B', rounds, ({ bytes }) => bytes)
}

function print<T>(
  what: string,
  unit: string,
  rounds: readonly Record<TargetName, T>[],
  of: (measured: T) => number,
): void {
  const [theirs, ours] = (['consul', 'proconsul'] as const).map((name) =>
    median(rounds.map((round) => of(round[name]))),
  )
  const ratio = median(rounds.map(({ consul, proconsul }) => of(proconsul) / of(consul)))
  const shown = [theirs!, ours!].map((value) => figure(value, unit).padStart(11))
  console.log(
    `  ${what.padEnd(32)}${shown.join('')}${ratio.toFixed(2).padStart(8)}   ≤ 1${ratio > 1 ? '  missed' : ''}`,
  )
}
