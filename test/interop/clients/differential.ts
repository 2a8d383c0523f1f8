/**
 * For clients that others wrote: what they are told by our agent must be what the real Consul 1.16.4 told them in the same
 * scenario. REAL_CONSUL_1_16 names the real one's binary; without it, what it said is read from a recording, which
 * INTEROP_RECORD=clients writes anew. Hidden is what is each agent's own: ids, indexes, ports, times.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'

export interface Pair {
  ours: AgentProcess
  /** Undefined where the real Consul cannot be had: then what it said before counts. */
  theirs: AgentProcess | undefined
  all(): AgentProcess[]
  stop(): Promise<void>
}

/** @param real the other one's program */
export async function startPair(
  args: readonly string[] = ['-dev', '-node=x', '-log-level=err'],
  real = process.env.REAL_CONSUL_1_16,
): Promise<Pair> {
  const ours = await startAgentProcess([...args])
  const theirs =
    real === undefined
      ? undefined
      : await startAgentProcess([...args, '-hcl=ports { grpc_tls = -1 }'], { command: real })
  const all = () => (theirs === undefined ? [ours] : [ours, theirs])
  await Promise.all(all().map((agent) => settled(agent)))
  return { ours, theirs, all, stop: async () => void (await Promise.all(all().map((agent) => agent.kill()))) }
}

/** What a client was told at one step: the step's name, and the value or error as the client gave it. */
export type Step = [name: string, told: unknown]

/** Where ours answers otherwise on purpose, and what. */
const BETTER: Record<string, string> = {
  // It succeeded before 1.16, and scripts that clean up rely on it.
  'deregister none': 'null',
}

/**
 * Fails where the client was told different things at the same step.
 * @param scenario names its recording
 * @param live what the real one has just said, where there is one
 */
export function assertToldAlike(scenario: string, ours: readonly Step[], live: readonly Step[] | undefined): void {
  const path = join(import.meta.dirname, '../testdata/consul-1.16.4', `client ${scenario.replaceAll('/', ' ')}.br`)
  if (live !== undefined && process.env.INTEROP_RECORD === 'clients') {
    writeFileSync(path, brotliCompressSync(JSON.stringify(live)))
  }
  const theirs = live ?? (JSON.parse(brotliDecompressSync(readFileSync(path)).toString()) as Step[])
  assert.deepEqual(
    ours.map(([name]) => name),
    theirs.map(([name]) => name),
  )
  const different = ours.flatMap(([name, told], i) => {
    const [one, other] = [JSON.stringify(told), JSON.stringify(theirs[i]![1])]
    return one === other || BETTER[name] === one ? [] : [`${name}\n  ours:   ${one}\n  theirs: ${other}`]
  })
  assert.equal(different.length, 0, `${different.length} of ${ours.length} differ:\n${different.join('\n')}`)
}

const ID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g
const INDEX_FIELD = /^(Create|Modify|Lock|LTime)(Index)?$|^LTime$/
/**
 * Where two agents in dev mode differ, and may: how far away nodes are, for how long they think, and which version servers
 * tell one another.
 */
const OWN_FIELD = /^(Coord|Vec|Height|Adjustment|Error|version)$/

/** Gives each agent's steps the same words for what is its own. One for each run of a scenario. */
export function hider({ ports }: AgentProcess): (told: unknown) => unknown {
  const ids = new Map<string, string>()
  const text = (value: string): string => {
    let hidden = value.replace(ID, (id) => {
      if (!ids.has(id)) ids.set(id, `<id ${ids.size + 1}>`)
      return ids.get(id)!
    })
    for (const [name, port] of Object.entries(ports)) {
      hidden = hidden.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), `<${name}>`)
    }
    return hidden
  }
  const hide = (value: unknown): unknown => {
    if (typeof value === 'string') return text(value)
    if (typeof value === 'number' && Object.values(ports).includes(value)) return text(String(value))
    if (Array.isArray(value)) return value.map(hide)
    if (typeof value !== 'object' || value === null) return typeof value === 'bigint' ? String(value) : value
    return Object.fromEntries(
      Object.entries(value).map(([name, each]) => {
        if (INDEX_FIELD.test(name) && typeof each === 'number') return [name, each === 0 ? 0 : '<index>']
        if (OWN_FIELD.test(name)) return [name, `<${typeof each}>`]
        return [text(name), hide(each)]
      }),
    )
  }
  return hide
}
