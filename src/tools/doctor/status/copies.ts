/** Judges the replicated KV prefixes of a datacenter, for `consul status` and `consul doctor`. */
import { ApiError, type Consul, type KVReplication, type RequestOptions } from '../../../api/index.ts'
import { UnsupportedFeatureError } from '../../../api/transport/features.ts'
import { counted, showKey } from '../../../cli/kv/display.ts'
import { showLag } from '../../../cli/kv/replication.ts'
import { errorOfResponse } from '../../../cli/response-error.ts'
import { oneLine } from '../finding.ts'
import type { Reads } from './read.ts'

/** An election or a large change takes a few seconds, and a first copy longer. */
const LAG_MS_MAX = { behind: 5000, waiting: 5000, copying: 120_000 }
const SET_ASIDE_RECENT_MS = 86_400_000
const OTHER_DATACENTER_MS = 2000

/**
 * @param mayAskOthers whether another datacenter may be asked for the prefixes that this one's leader does not know
 * @returns undefined if there is none, also where the agent lacks the feature
 */
export async function readCopies(consul: Consul, reads: Reads, options: RequestOptions, mayAskOthers = true) {
  try {
    const { value } = await consul.kvReplication.list(options)
    return value.length === 0 ? undefined : value
  } catch (error) {
    if (errorOfResponse(error)?.kind === 'unknown-method') return mayAskOthers ? readUncopied(consul) : undefined
    const isAbsent =
      error instanceof UnsupportedFeatureError ||
      // `http_config.block_endpoints` may cover the KV store.
      (error instanceof ApiError && error.status === 403)
    if (!isAbsent) reads.failed('replicated keys', error, '')
    return undefined
  }
}

/** A leader without the feature neither copies nor lists anything, but every other datacenter has the declarations. */
async function readUncopied({ catalog, kvReplication }: Consul): Promise<KVReplication[] | undefined> {
  const timeoutMs = OTHER_DATACENTER_MS
  const datacenters = await catalog.datacenters({ timeoutMs }).catch(() => [])
  const lists =
    datacenters.length > 1 ? datacenters.map((datacenter) => kvReplication.list({ datacenter, timeoutMs })) : []
  const { value } = await Promise.any(lists).catch(() => ({ value: [] }))
  if (value.length === 0) return undefined
  const uncopied = {
    State: 'waiting',
    LagMs: 0,
    Error: 'the leader here runs Consul or an earlier release of Proconsul',
  } as const
  return value.map(({ Prefix, Source }) => ({
    Prefix,
    Source,
    ...uncopied,
    ConflictCount: 0,
    Conflicts: [],
    SetAside: [],
  }))
}

/** What needs attention, as a clause that starts with the prefix. */
export function problemOf(copy: KVReplication, nowMs: number): string | undefined {
  const { Prefix, State, Source, LagMs, ConflictCount, SetAside } = copy
  const [prefix, cause] = [showKey(Prefix), copy.Error && `: ${oneLine(copy.Error)}`]
  if (State === 'conflict') return `${prefix} is not copied because of ${counted(ConflictCount, 'key')} here`
  // A primary that is no source has no lag.
  if (State !== 'source' && State !== 'current' && (LagMs > LAG_MS_MAX[State] || (LagMs === 0 && cause !== '')))
    return State === 'behind'
      ? `${prefix} is ${showLag(copy)} behind ${Source}${cause}`
      : `${prefix} is not copied${cause}`
  const [last] = SetAside
  if (last === undefined || nowMs - Date.parse(last.Time) > SET_ASIDE_RECENT_MS) return undefined
  return `${prefix} had ${counted(last.Count, 'key')} replaced and set aside`
}

export function severityOfCopies(copies: readonly KVReplication[] | undefined, nowMs: number): 'passing' | 'warning' {
  return copies?.some((copy) => problemOf(copy, nowMs) !== undefined) ? 'warning' : 'passing'
}

/** The status's first line, and those below it. */
export function describeCopies(copies: readonly KVReplication[], nowMs: number): [string, string[]] {
  const [first, ...others] = copies.flatMap((copy) => problemOf(copy, nowMs) ?? [])
  if (first !== undefined) return [first, others]
  return [copies.map(({ Prefix, State }) => `${showKey(Prefix)} (${State})`).join(', '), []]
}
