/** Starts the floor (program.mjs) in the roles of three servers and of a client agent. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import type { Disposables } from '../../../src/base/disposables.ts'
import { type Pair, selfSigned, serverNames } from '../../../test/support/certificates.ts'
import { pickPorts } from '../../../test/support/ports.ts'
import { makeDataFolder } from '../agents.ts'
import { probe } from '../probe.ts'
import { type Process, startProcess } from '../processes.ts'
import type { LoadRow } from '../rows.ts'
import type { Subject, Workload } from '../workload.ts'

export interface FloorProcess extends Process {
  port: number
}

interface Settings {
  role: 'follower' | 'leader' | 'client'
  /** The ports of a leader's followers, or that of a client's leader. */
  peers?: number[]
  tls?: Pair
  checks?: { port: number; intervalMs: number }
  /** The values that a server keeps. With them, it runs large-values.mjs. */
  values?: { count: number; bytes: number }
}

export const hasFloor = ({ connections }: LoadRow) => connections === 1

async function startFloor(disposables: Disposables, name: string, settings: Settings): Promise<FloorProcess> {
  const [port = 0] = await pickPorts(1)
  const logPath = join(makeDataFolder(disposables), 'log')
  const started = startProcess(disposables, name, [
    process.execPath,
    join(import.meta.dirname, settings.values === undefined ? 'program.mjs' : 'large-values.mjs'),
    JSON.stringify({ ...settings, port, logPath }),
  ])
  await started.until('its listener', async () => {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    socket.destroy()
    return true
  })
  return { ...started, port }
}

/** @returns the leader first */
export async function startFloorServers(
  disposables: Disposables,
  tls?: Pair,
  values?: Settings['values'],
): Promise<FloorProcess[]> {
  const followers: FloorProcess[] = []
  for (const name of ['follower-1', 'follower-2'])
    followers.push(await startFloor(disposables, name, { role: 'follower', tls, values }))
  const peers = followers.map(({ port }) => port)
  return [await startFloor(disposables, 'leader', { role: 'leader', peers, tls, values }), ...followers]
}

/** Starts a client in front of three servers, all with TLS. */
export async function startSecuredFloor(
  disposables: Disposables,
  checks?: Settings['checks'],
): Promise<{ client: FloorProcess; servers: FloorProcess[] }> {
  const tls = await selfSigned(serverNames())
  const servers = await startFloorServers(disposables, tls)
  const client = await startFloor(disposables, 'client', { role: 'client', peers: [servers[0]!.port], tls, checks })
  return { client, servers }
}

/** @param ofAgents the workload that the agents get */
export function floorSubjectOf(ofAgents: Workload, processes: FloorProcess[]): Subject {
  assert.ok(ofAgents.protocol === 'http/1.1')
  const loaded = processes[0]!
  const workload = { ...ofAgents, origin: `http://127.0.0.1:${loaded.port}` }
  return { workload, processes, loaded, verify: () => probe(workload) }
}
