/**
 * Differential testing with third-party clients: a scenario must give the same results against Proconsul as against
 * Consul 1.16.4. REAL_CONSUL_1_16 names Consul's binary; without it a recording is used, which INTEROP_RECORD=clients
 * rewrites. IDs, indexes, ports and times are masked.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'

export interface Pair {
  ours: AgentProcess
  /** Undefined if Consul is not available, in which case the recording is used. */
  theirs: AgentProcess | undefined
  all(): AgentProcess[]
  stop(): Promise<void>
}

/** @param real path of Consul's binary */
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

/** One step of a scenario: its name, and the value or error that the client returned. */
export type Step = [name: string, result: unknown]

/** Intentional differences: Proconsul's result by step name. */
const INTENDED_DIFFERENCES: Record<string, string> = {
  // It succeeded before 1.16, and scripts that clean up rely on it.
  'deregister none': 'null',
}

/**
 * Asserts that each step gave the same result.
 * @param scenario the name of the recording
 * @param live Consul's results, if it was run
 */
export function assertSameSteps(scenario: string, ours: readonly Step[], live: readonly Step[] | undefined): void {
  const path = join(import.meta.dirname, '../testdata/consul-1.16.4', `client-${scenario.replaceAll(/\W+/g, '-')}.br`)
  if (live !== undefined && process.env.INTEROP_RECORD === 'clients') {
    writeFileSync(path, brotliCompressSync(JSON.stringify(live)))
  }
  const theirs = live ?? (JSON.parse(brotliDecompressSync(readFileSync(path)).toString()) as Step[])
  assert.deepEqual(
    ours.map(([name]) => name),
    theirs.map(([name]) => name),
  )
  const different = ours.flatMap(([name, result], i) => {
    const [one, other] = [JSON.stringify(result), JSON.stringify(theirs[i]![1])]
    return one === other || INTENDED_DIFFERENCES[name] === one ? [] : [`${name}\n  ours:   ${one}\n  theirs: ${other}`]
  })
  assert.equal(different.length, 0, `${different.length} of ${ours.length} differ:\n${different.join('\n')}`)
}

const ID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g
const INDEX_FIELD = /^(Create|Modify|Lock|LTime)(Index)?$|^LTime$/
/** Fields that legitimately differ between two dev agents: network coordinates and the advertised version. */
const VARIABLE_FIELD = /^(Coord|Vec|Height|Adjustment|Error|version)$/

/**
 * Returns a function that replaces agent-specific values with stable placeholders. Use a new one for each scenario run.
 */
export function makeMasker({ ports }: AgentProcess): (result: unknown) => unknown {
  const ids = new Map<string, string>()
  const text = (value: string): string => {
    let masked = value.replace(ID, (id) => {
      if (!ids.has(id)) ids.set(id, `<id ${ids.size + 1}>`)
      return ids.get(id)!
    })
    for (const [name, port] of Object.entries(ports)) {
      masked = masked.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), `<${name}>`)
    }
    return masked
  }
  const mask = (value: unknown): unknown => {
    if (typeof value === 'string') return text(value)
    if (typeof value === 'number' && Object.values(ports).includes(value)) return text(String(value))
    if (Array.isArray(value)) return value.map(mask)
    if (typeof value !== 'object' || value === null) return typeof value === 'bigint' ? String(value) : value
    return Object.fromEntries(
      Object.entries(value).map(([name, each]) => {
        if (INDEX_FIELD.test(name) && typeof each === 'number') return [name, each === 0 ? 0 : '<index>']
        if (VARIABLE_FIELD.test(name)) return [name, `<${typeof each}>`]
        return [text(name), mask(each)]
      }),
    )
  }
  return mask
}
