/** Starts and commands the generator processes, which run the simulated agents. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Disposables } from '../../src/base/disposables.ts'
import { treeCpuMs, treeResidentMb } from '../table/processes.ts'
import { countsOf } from './counts.ts'
import type { ShardCommand, ShardMessage, ShardSettings, ShardStatus } from './shard-messages.ts'

/** An agent has four descriptors, and more while it changes servers. A process may be limited to 20,000. */
const AGENTS_PER_SHARD = 2500
/** A single one would be too slow for the deadlines of its agents while a core is idle. */
const SHARDS_MIN = 2

interface Shard {
  child: ChildProcess
  /** The commands that await their reply, oldest first. */
  pending: PromiseWithResolvers<ShardStatus>[]
}

export class Fleet {
  readonly #shards: Shard[] = []

  /** @param shards defaults to as few as the descriptors allow, but two */
  static async start(
    disposables: Disposables,
    settings: Omit<ShardSettings, 'shard' | 'shards'>,
    shards = Math.max(Math.ceil(settings.size.agents / AGENTS_PER_SHARD), SHARDS_MIN),
  ): Promise<Fleet> {
    const fleet = new Fleet()
    for (let shard = 0; shard < shards; shard++) fleet.#fork(disposables)
    await Promise.all(
      fleet.#shards.map((to, shard) => request(to, { kind: 'configure', settings: { shard, shards, ...settings } })),
    )
    return fleet
  }

  /** @returns the status of all shards together, after the command */
  async command(command: ShardCommand): Promise<ShardStatus> {
    const all = await Promise.all(this.#shards.map((shard) => request(shard, command)))
    return all.reduce((a, b) => ({
      unsynced: a.unsynced + b.unsynced,
      wrongViews: a.wrongViews + b.wrongViews,
      wrongView: a.wrongView ?? b.wrongView,
      strayViews: a.strayViews + b.strayViews,
      changedAtMs: Math.max(a.changedAtMs, b.changedAtMs),
      missedProbes: a.missedProbes + b.missedProbes,
      counts: countsOf((name) => a.counts[name] + b.counts[name]),
      lastError: a.lastError ?? b.lastError,
    }))
  }

  status(): Promise<ShardStatus> {
    return this.command({ kind: 'status' })
  }

  cpuMs(): number {
    return this.#shards.reduce((sum, { child }) => sum + treeCpuMs(child.pid!), 0)
  }

  residentMb(): number {
    return this.#shards.reduce((sum, { child }) => sum + treeResidentMb(child.pid!), 0)
  }

  #fork(disposables: Disposables): void {
    const execArgv = ['--conditions=proconsul-source']
    const child = fork(join(import.meta.dirname, 'agents/shard.ts'), { execArgv, serialization: 'advanced' })
    const shard: Shard = { child, pending: [] }
    this.#shards.push(shard)
    const exited = once(child, 'exit').then(() => {
      for (const { reject } of shard.pending.splice(0)) reject(new Error('a generator process has exited'))
    })
    disposables.defer(() => child.kill('SIGKILL') && exited)
    child.on('message', (message: ShardMessage) => {
      if (message.kind === 'status') return shard.pending.shift()?.resolve(message.status)
      for (const other of this.#shards) if (other !== shard) other.child.send(message, () => {})
    })
  }
}

function request({ child, pending }: Shard, command: ShardCommand): Promise<ShardStatus> {
  const reply = Promise.withResolvers<ShardStatus>()
  pending.push(reply)
  child.send(command, (error) => error && reply.reject(error))
  return reply.promise
}
