/**
 * The two ways to keep a query's result current: an event stream, and a loop of blocking queries. A source is bound to
 * one server and never retries. It ends at any discontinuity, such as a lost connection, a restore or an ACL change, and
 * its view then opens another (read-view.ts).
 */

import { deepEqual } from '../../base/deep-equal.ts'
import { sizeOf } from '../../base/heap-size.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Selection } from '../../core/methods/catalog/health.ts'
import type { CheckServiceNode, IndexedCheckServiceNodes } from '../../model/catalog/health-methods.ts'
import { checkServiceNodesJson } from '../../wire/json/rows.ts'
import type { CallOptions } from '../rpc/pool.ts'
import type { Materializer } from '../subscribe/materializer.ts'
import type { Heartbeat } from './heartbeat.ts'
import type { Result, ViewArgs } from './queries.ts'
import type { Budget } from './size.ts'

export interface Source {
  readonly server: ServerInfo
  readonly heartbeat: Heartbeat
  /** Whether it was started from an RPC's reply. Otherwise its first result must be compared with one. */
  readonly seeded: boolean
  readonly ended: boolean
  /** Whether it ended because its result exceeded the memory budget, or its filter the match budget. */
  readonly oversized: boolean
  /** The same object until the result changes; undefined while there is no complete result. */
  current(): Result | undefined
  /** Whether clients cannot tell the current result from this reply, apart from the index. */
  matches(reply: Result): boolean
  /** Reports that a read was served from the result. */
  used(): void
  stop(): void
}

interface SourceDeps {
  server: ServerInfo
  heartbeat: Heartbeat
  budget: Budget
}

/** Consul's servers do not abort a blocking query that its caller has abandoned, so the wait is short. */
const WAIT_MS: Millis = 30_000
const TIMEOUT_MS: Millis = WAIT_MS + 15_000
/** Maximum number of consecutive changes that are fetched without a read in between. */
const UNREAD_CHANGES_MAX = 4

/** @param call sends the query, with these additional arguments, to the source's server */
export function blockingSource(
  { server, heartbeat, budget }: SourceDeps,
  seed: Result,
  call: (blocking: ViewArgs, options: CallOptions) => Promise<Result>,
): Source {
  const controller = new AbortController()
  const options = { signal: controller.signal, timeoutMs: TIMEOUT_MS }
  let result: Result | undefined
  /** Each change costs a credit and each read earns one, so that a view never costs more RPCs than it saves. */
  let credit = UNREAD_CHANGES_MAX
  const source = {
    server,
    heartbeat,
    seeded: true,
    ended: false,
    oversized: false,
    current: () => result,
    matches: (reply: Result) => result !== undefined && deepEqual(contentOf(result), contentOf(reply)),
    used() {
      if (credit < UNREAD_CHANGES_MAX) credit += 1
    },
    stop() {
      source.ended = true
      result = undefined
      budget.release(source)
      controller.abort()
    },
  }

  async function run(): Promise<void> {
    for (let reply = seed; credit > 0 && !source.ended; credit -= 1) {
      source.oversized = !budget.reserve(source, sizeOf(reply))
      if (source.oversized) return
      result = reply
      const MinQueryIndex = Math.max(1, reply.Index)
      reply = await call({ MinQueryIndex, MaxQueryTime: WAIT_MS * NANOS_PER_MS }, options)
      // A timeout, an ACL change or a restore. After a restore, Consul returns the result from before it.
      if (reply.Index <= MinQueryIndex) return
    }
  }

  run().then(source.stop, source.stop)
  return source
}

function contentOf(result: Result): object {
  const ResultsFilteredByACLs = result.ResultsFilteredByACLs === true
  return { ...result, Index: 0, LastContact: 0, KnownLeader: true, ResultsFilteredByACLs }
}

/**
 * @param stream ends with its first subscription
 * @param selection the query's filters
 */
export function streamSource(
  { server, heartbeat, budget }: SourceDeps,
  stream: Pick<Materializer, 'current' | 'stoppedAt' | 'stop'>,
  selection: Selection,
): Source {
  /** The unfiltered list that `result` was derived from. */
  let instances: readonly CheckServiceNode[] | undefined
  let result: IndexedCheckServiceNodes | undefined
  const source = {
    server,
    heartbeat,
    seeded: false,
    oversized: false,
    get ended() {
      return stream.stoppedAt !== null
    },
    current(): Result | undefined {
      const view = stream.current
      if (view === undefined) return undefined
      if (view.instances === instances && view.index === result?.Index) return result
      instances = view.instances
      const Nodes = budget.reserve(source, sizeOfInstances(instances)) ? selection.selectNow(instances) : undefined
      if (Nodes === undefined) {
        source.oversized = true
        source.stop()
        return undefined
      }
      result = { Index: view.index, LastContact: 0, KnownLeader: true, Nodes: Nodes.length > 0 ? Nodes : null }
      return result
    },
    // Protobuf does not distinguish null from empty as msgpack does, so the rows are compared as they are encoded.
    matches: (reply: Result) =>
      result !== undefined && !reply.ResultsFilteredByACLs && sameInstances(result, reply as IndexedCheckServiceNodes),
    used() {},
    stop() {
      stream.stop()
      budget.release(source)
      instances = undefined
      result = undefined
    },
  }
  return source
}

function sameInstances(one: IndexedCheckServiceNodes, other: IndexedCheckServiceNodes): boolean {
  const [ours, theirs] = [one.Nodes ?? [], other.Nodes ?? []]
  const json = (instance: CheckServiceNode) => checkServiceNodesJson([instance], -1)
  return ours.length === theirs.length && ours.every((instance, i) => json(instance) === json(theirs[i]!))
}

const instanceSizes = new WeakMap<CheckServiceNode, number>()

/** Measures only the instances that are new since the last call. */
function sizeOfInstances(instances: readonly CheckServiceNode[]): number {
  let total = 0
  for (const instance of instances) {
    let bytes = instanceSizes.get(instance)
    if (bytes === undefined) {
      bytes = sizeOf(instance)
      instanceSizes.set(instance, bytes)
    }
    total += bytes
  }
  return total
}
