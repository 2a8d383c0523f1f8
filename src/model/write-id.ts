/**
 * The identity that an agent gives a write, so that the leader recognizes a second copy of it
 * (docs/internals/exactly-once.md). core/retry/sender.ts makes identities, and core/retry/applied-writes.ts judges
 * them.
 */
import type { Index, Millis } from '../base/text/units.ts'
import { type ConsulError, refused } from './errors.ts'

/** What a log entry records of the write that it performs. */
export interface WriteNumber {
  /** Random, and new at each start of the agent. Only that agent and the servers know it. */
  Sender: string
  /** Counts the sender's writes from 1. Every attempt of a write has the same. It is 0 in a fence without a write. */
  Seq: number
  /** All writes with a lower number have ended. */
  Floor: number
}

/** The copies that a sender has given up, and that may still wait somewhere. A fence makes them void. */
export interface GivenUp {
  /** Rises whenever the sender gives up a copy. */
  Revision: number
  /** All copies that were sent with a lower revision than this are given up. */
  Epoch: number
  /** So are the copies of these writes, whose callers have left. Those below the floor are omitted. */
  Canceled: readonly number[] | null
}

export interface WriteId extends WriteNumber, GivenUp {
  /** By datacenter, a log index that was committed before any copy of the write could be applied. The default is 0. */
  Since: Readonly<Record<string, Index>> | null
}

export interface LoggedWrite extends WriteNumber {
  /** Makes the entry a fence. */
  givenUp?: GivenUp | undefined
  /** The reply as JSON, if the leader made it before the proposal and no other server could derive it. */
  reply?: string | undefined
}

/**
 * A server remembers the writes after this index of its datacenter's log, which was committed at least that long ago.
 */
export interface MemoryStart {
  datacenter: string
  index: Index
  ageMs: Millis
}

/** The leader's refusal of a copy, which has had no effect. Without `start`, its sender has given it up. */
export interface IdRefusal {
  start?: MemoryStart
}

const REFUSED = 'the identity of the write is outdated'
/** Anchored, since other messages quote what callers have sent. */
const REFUSAL = new RegExp(
  `^(?:rpc error making call: )*${REFUSED}(?:: (\\S+) remembers writes after index (\\d+), for (\\d+) ms)?$`,
)

export function idRefusalError({ start }: IdRefusal): ConsulError {
  if (start === undefined) return refused(REFUSED)
  return refused(
    `${REFUSED}: ${start.datacenter} remembers writes after index ${start.index}, for ${Math.floor(start.ageMs)} ms`,
  )
}

/** @returns undefined for the message of any other error */
export function idRefusalOf(message: string): IdRefusal | undefined {
  const [isRefusal, datacenter, index, ageMs] = REFUSAL.exec(message) ?? []
  if (isRefusal === undefined) return undefined
  return datacenter === undefined ? {} : { start: { datacenter, index: Number(index), ageMs: Number(ageMs) } }
}
