/**
 * `npm run bench -- streams-scale`: measures how long streaming stalls a server's event loop, with a service of 10,000
 * instances, a node with 1,000 instances, and 500 subscribers to each: when they all subscribe at once, and when
 * something changes.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as wait } from 'node:timers/promises'
import { pickPorts } from '../../test/support/ports.ts'
import { pipeline, put } from '../pipeline.ts'
import { readStream, type StreamReader } from '../stream-reader.ts'
import { type Agent, start } from '../watched-agent.ts'

const INSTANCES = 10_000
const CROWD = 1_000
const SUBSCRIBERS = 500
const QUIET_MS = 500

const register = (Node: string, Address: string, Service?: string, ID = Service) =>
  put(
    '/v1/catalog/register',
    JSON.stringify({ Node, Address, ...(Service && { Service: { ID, Service, Port: 80, Tags: ['v1', 'eu'] } }) }),
  )

async function write(agent: Agent, count: number, make: (n: number) => Buffer): Promise<void> {
  let n = 0
  await pipeline(agent.port, 8, 4, () => (n < count ? make(n++) : undefined)).finished
}

/** Waits until no more data arrives. */
async function settled(readers: readonly StreamReader[]): Promise<number> {
  for (let before = 0; ; await wait(QUIET_MS)) {
    const bytes = readers.reduce((sum, reader) => sum + reader.bytes, 0)
    if (bytes > 0 && bytes === before) return bytes
    before = bytes
  }
}

async function measure(agent: Agent, what: string, work: () => Promise<StreamReader[]>): Promise<StreamReader[]> {
  await wait(QUIET_MS)
  await agent.stalls('reset')
  const startedAt = performance.now()
  const readers = await work()
  const bytes = await settled(readers)
  const { processorMs, clockMs, busyMs, residentMb } = await agent.stalls('read')
  const seconds = (performance.now() - startedAt - QUIET_MS) / 1000
  console.log(
    `${what.padEnd(48)} stall ${processorMs.toFixed(1)} ms CPU, ${clockMs.toFixed(1)} ms wall clock; ${busyMs.toFixed(0)} ms busy in ${seconds.toFixed(1)} s; ${(bytes / 1e6).toFixed(0)} MB sent in total; ${residentMb.toFixed(0)} MB resident`,
  )
  return readers
}

const folder = mkdtempSync(join(tmpdir(), 'proconsul-streams-'))
const ports = await pickPorts(5)
const agent = await start(folder, ports, ['-hcl=limits { rpc_max_conns_per_client = 10000 }'])
try {
  await write(agent, INSTANCES, (n) => register(`node-${n}`, '10.0.0.1', 'web'))
  await write(agent, CROWD, (n) => register('crowded', '10.0.0.1', 'many', `many-${n}`))
  const follow = (count: number, service: string) => async () =>
    Array.from({ length: count }, () => readStream(ports[2]!, service))
  // The first connection also loads the HTTP/2 module.
  const first = await measure(agent, `one subscribes to ${INSTANCES} instances`, follow(1, 'web'))
  const crowd = await measure(
    agent,
    `${SUBSCRIBERS} subscribe to the ${CROWD} instances of a node`,
    follow(SUBSCRIBERS, 'many'),
  )
  await measure(agent, 'that node changes its address', async () => {
    await write(agent, 1, () => register('crowded', '10.0.0.2'))
    return crowd
  })
  for (const reader of crowd) reader.stop()
  const all = await measure(
    agent,
    `${SUBSCRIBERS} subscribe to ${INSTANCES} instances at once`,
    follow(SUBSCRIBERS, 'web'),
  )
  await measure(agent, 'one instance changes', async () => {
    await write(agent, 1, () => register('node-7', '10.0.0.2', 'web'))
    return all
  })
  for (const reader of [...first, ...all]) reader.stop()
} finally {
  await agent.kill()
  rmSync(folder, { recursive: true, force: true })
}
