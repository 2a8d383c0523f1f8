/**
 * What is particular to the ping of a node with `external-probe`, with consul-esm's conventions: its check, the key
 * that holds the start of its failure, its removal and its coordinate. probes.ts schedules it like any external check.
 */
import { seededRandom } from '../../base/random.ts'
import { type Index, type Millis, NANOS_PER_MS, type WallMs } from '../../base/text/units.ts'
import { NODE_PROBE_CHECK, NODE_PROBE_DEFAULTS, type NodeProbeSettings } from '../../model/catalog/agentless.ts'
import type { Node } from '../../model/catalog/catalog.ts'
import type { NodeCoordinate } from '../../model/catalog/coordinate.ts'
import { type HealthCheck, type HealthCheckDefinition, NO_CHECK, NO_DEFINITION } from '../../model/catalog/health.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { msOf, timeOf } from '../../model/time.ts'
import { marshalTime, unmarshalTime } from '../../model/time-binary.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import { CoordinateClient, distanceSeconds, isCoordinate } from '../gossip/coordinate.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, kvKey, nodeKey, nodePrefix } from '../store/engine/tables.ts'
import { monitorKind } from './definition.ts'
import type { Change, MonitorTime, NodeProbe } from './messages.ts'

const CHECK_NAME = 'External Node Status'
export const ALIVE = 'Node alive or reachable'
export const UNREACHABLE = 'Node not live or unreachable'
export const PING_DEFINITION: HealthCheckDefinition = { ...NO_DEFINITION, Timeout: 5_000 * NANOS_PER_MS }
/** Longer than any host name. */
const ADDRESS_LENGTH_MAX = 256
/** A quarter of what the leader's batches hold, so that those of agents are not dropped. */
const COORDINATES_PER_SECOND = 32
/** How long a turn lasts. Results are not exactly one interval apart. */
const TURN_INTERVALS = 1.25
/** A coordinate that moves less is not written. */
const MOVE_SECONDS_MIN = 0.001

export function asksForProbe({ Meta, Address }: Node): boolean {
  return Meta?.['external-probe'] === 'true' && Address !== ''
}

export function nodeProbeOf({ Address, CreateIndex }: Node): NodeProbe {
  return {
    address: Address.slice(0, ADDRESS_LENGTH_MAX),
    nodeIndex: CreateIndex,
    settings: NODE_PROBE_DEFAULTS,
    failedAt: undefined,
    coordinateAt: undefined,
  }
}

/** Stands for the check until the first result creates it. Its status is "". */
export function missingCheck(node: string): HealthCheck {
  return { ...NO_CHECK, Node: node, CheckID: NODE_PROBE_CHECK, Name: CHECK_NAME }
}

/** If checkers disagree, the most patient one counts. @param all at least one */
export function prevailing(all: NodeProbeSettings[]): NodeProbeSettings {
  return all.reduce((a, b) =>
    (b.ReconnectTimeoutMs - a.ReconnectTimeoutMs || compare(a.KVPath, b.KVPath)) > 0 ? b : a,
  )
}

const compare = (a: string, b: string) => Number(a > b) - Number(a < b)

export function failureKey({ Node }: HealthCheck, { settings }: NodeProbe): string {
  return `${settings.KVPath}probes/${Node}`
}

/** @returns undefined unless the check is critical, and its key holds a time that is not about a former node */
export function failureStart(txn: ReadTxn, check: HealthCheck, probe: NodeProbe): WallMs | undefined {
  const entry = check.Status === 'critical' ? txn.get('kvs', kvKey(failureKey(check, probe))) : undefined
  const time = entry?.Value && entry.ModifyIndex >= probe.nodeIndex ? unmarshalTime(entry.Value) : undefined
  return time !== undefined && time.seconds > 0 ? msOf(time) : undefined
}

/** The operations of a write. The key changes together with the check. */
export function nodeOperations(txn: ReadTxn, check: HealthCheck, probe: NodeProbe, change: Change): TxnOp[] {
  const Key = failureKey(check, probe)
  const stored = txn.get('kvs', kvKey(Key))
  const entry = (Value: Uint8Array | null, ModifyIndex: Index): DirEntry => {
    return { Key, Value, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex }
  }
  const clear: TxnOp[] = stored
    ? [{ ...NO_TXN_OP, KV: { Verb: 'delete-cas', DirEnt: entry(null, stored.ModifyIndex) } }]
    : []
  const node = txn.get('nodes', nodeKey(check.Node))
  if (node === undefined) return clear
  if (change.kind === 'forget') {
    const last = txn.get('checks', checkKey(check.Node, NODE_PROBE_CHECK))
    // Nothing would ever change its status again. A check that someone else has written since is theirs.
    const isResult = last?.Name === CHECK_NAME && monitorKind(last.Definition) === undefined
    const isOwn = isResult && (last.Output === check.Output || last.Output === ALIVE || last.Output === UNREACHABLE)
    // A registration that forgets the metadata removes all of it, and must not bring a dead node's services back.
    const isDeliberate = !asksForProbe(node) && Object.keys(node.Meta ?? {}).length > 0
    return isOwn && isDeliberate ? [{ ...NO_TXN_OP, Check: { Verb: 'delete-cas', Check: last } }, ...clear] : clear
  }
  if (change.kind === 'deregister') {
    return [
      { ...NO_TXN_OP, Check: { Verb: 'delete-cas', Check: check } },
      { ...NO_TXN_OP, Node: { Verb: 'delete-cas', Node: node } },
      ...clear,
    ]
  }
  const { status: Status, output: Output, failedAt } = change
  const mustStart = failedAt !== undefined && failureStart(txn, check, probe) === undefined
  if (check.Status === Status && check.Output === Output && !mustStart) return failedAt === undefined ? clear : []
  const Check = { ...missingCheck(node.Node), Status, Output, ModifyIndex: check.ModifyIndex }
  const write: TxnOp = { ...NO_TXN_OP, Check: { Verb: 'cas', Check } }
  if (!mustStart) return failedAt === undefined ? [write, ...clear] : [write]
  return [
    // Fails if the node is gone, which the creation of its check does not.
    { ...NO_TXN_OP, Node: { Verb: 'get', Node: { ...node, ID: '' } } },
    write,
    { ...NO_TXN_OP, KV: { Verb: 'cas', DirEnt: entry(marshalTime(timeOf(failedAt)), stored?.ModifyIndex ?? 0) } },
  ]
}

/**
 * Whether this result may move the coordinate. The more nodes there are, the longer each waits for its turn.
 * @param phase from 0 to below 1, which spreads the first turns
 */
export function takeCoordinateTurn(now: MonitorTime, probe: NodeProbe, nodes: number, phase: number): boolean {
  const waitMs: Millis = (nodes * 1_000) / COORDINATES_PER_SECOND
  probe.coordinateAt ??= now - phase * waitMs
  if (!probe.settings.UpdatesCoordinates || now < probe.coordinateAt) return false
  const lateMs = (now - probe.coordinateAt) % waitMs
  probe.coordinateAt = now - lateMs + waitMs
  // Missed turns are lost, or all nodes would take theirs at once after an outage.
  return lateMs <= probe.settings.IntervalMs * TURN_INTERVALS
}

/** @returns undefined if it hardly moves, or the checker has no coordinate in the catalog */
export function movedCoordinate(
  txn: ReadTxn,
  { node, checker, rttMs, seed }: { node: string; checker: string; rttMs: Millis; seed: number },
): NodeCoordinate | undefined {
  const [from] = txn.prefix('coordinates', nodePrefix(checker))
  const [stored] = txn.prefix('coordinates', nodePrefix(node))
  const before = stored?.Coord && isCoordinate(stored.Coord) ? stored.Coord : undefined
  const client = new CoordinateClient(seededRandom(seed), before)
  if (!from?.Coord || client.update(checker, from.Coord, rttMs / 1_000) !== undefined) return undefined
  const Coord = client.coordinate
  if (before !== undefined && distanceSeconds(before, Coord) <= MOVE_SECONDS_MIN) return undefined
  return { Node: node, Segment: stored?.Segment ?? '', Coord }
}
