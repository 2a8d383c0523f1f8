/**
 * Decides which of the servers that autopilot has removed count as missing. A failure leaves a gap unless another
 * server has taken the place, after the failure or, in a rolling replacement, before it. The cluster's size tells the
 * latter: a server beyond the size that the cluster has had for a while is a spare.
 */
import { attempt } from '../../base/attempt.ts'
import type { MissingServer } from '../../model/cluster/operator.ts'

/** The oldest are forgotten beyond this. A cluster has up to seven servers. */
const MISSING_MAX = 16
/** The smallest cluster from which autopilot removes a voter. */
const SIZE_MIN = 3

/** Stored as JSON in the system metadata. */
export interface MissingRecord {
  /** The number of servers that the cluster is meant to have. */
  Size: number
  /** The number of servers at the last update. More than that are replacements. */
  Present: number
  /** Oldest first. */
  Missing: MissingServer[]
}

/** The record of a cluster that has none stored. @param expect the servers' `bootstrap_expect` */
export function initialRecord(expect: number): MissingRecord {
  return { Size: Math.max(SIZE_MIN, expect), Present: 0, Missing: [] }
}

/** @returns undefined if there is nothing to store */
export function recordText(record: MissingRecord, expect: number): string | undefined {
  if (record.Missing.length > 0) return JSON.stringify(record)
  return record.Size === initialRecord(expect).Size ? undefined : JSON.stringify({ ...record, Present: 0 })
}

export function parseRecord(text: string | undefined): MissingRecord | undefined {
  const found = attempt(() => JSON.parse(text ?? '') as Partial<MissingRecord> | null)
  const { Size, Present, Missing } = found ?? {}
  const isValid = typeof Size === 'number' && typeof Present === 'number' && Array.isArray(Missing)
  return isValid ? { Size, Present, Missing } : undefined
}

/** @param present the number of servers without the failed ones */
export function afterFailures(record: MissingRecord, failed: readonly MissingServer[], present: number): MissingRecord {
  const { Size } = record
  const wanted = present <= Size ? Size : roundUpToOdd(present)
  const earlier = record.Missing.filter(({ ID }) => !failed.some((each) => each.ID === ID))
  return { Size, Present: present, Missing: newest([...earlier, ...failed], Math.min(wanted - present, MISSING_MAX)) }
}

export interface Census {
  /** The number of servers, without the missing ones. */
  present: number
  /** Whether a live server of the cluster has this one's name or ID. */
  isBack(server: MissingServer): boolean
  /** Whether the number of servers has lasted for longer than a replacement takes. */
  isSettled: boolean
}

/** Drops the servers that are back or replaced, and follows the size as operators change it. */
export function afterCensus(record: MissingRecord, { present, isBack, isSettled }: Census): MissingRecord {
  const joined = Math.max(0, present - record.Present)
  const absent = record.Missing.filter((server) => !isBack(server))
  const Missing = newest(absent, record.Missing.length - joined)
  const total = present + Missing.length
  // An even number tolerates no more failures than one less: such a cluster has a spare, or is about to get a server.
  const grown = isSettled ? Math.max(record.Size, roundUpToOdd(total + 1) - 2) : record.Size
  return { Size: Math.max(SIZE_MIN, Math.min(grown, roundUpToOdd(total))), Present: present, Missing }
}

const roundUpToOdd = (count: number) => (count % 2 === 0 ? count + 1 : count)

function newest(servers: MissingServer[], count: number): MissingServer[] {
  return count > 0 ? servers.slice(-count) : []
}
