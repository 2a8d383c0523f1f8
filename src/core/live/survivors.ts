/**
 * Removes from an old result what gossip shows to be down. own-rows.ts does that for the agent's own instances.
 * Rows are only left out, never changed, so a result still matches the filters of its query.
 */
import { SERF_HEALTH } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { type HealthRule, isHealthy } from '../../model/catalog/selection.ts'

export type Departure = 'left' | 'failed'

/** What the agent knows at this moment. */
export interface Observations {
  nodeName: string
  /** @param hadAgent whether the result shows that the node was a member of the gossip pool */
  departureOf(node: string, hadAgent: boolean): Departure | undefined
}

/** How to read one kind of row. */
export interface InstanceRows<Row> {
  node(row: Row): string
  serviceId(row: Row): string
  hadAgent(row: Row): boolean
  /** Whether a caller would use the instance, going by the result. */
  isUsable(row: Row, rule: HealthRule): boolean
}

export const HEALTH_ROWS: InstanceRows<CheckServiceNode> = {
  node: ({ Node }) => Node.Node,
  serviceId: ({ Service }) => Service.ID,
  hadAgent: ({ Checks }) => Checks?.some(({ CheckID }) => CheckID === SERF_HEALTH) === true,
  isUsable: isHealthy,
}

/**
 * Leaves out the instances on nodes that have left, and those on failed nodes unless no usable one would remain: to an
 * agent that is cut off, every other node seems to have failed.
 * @returns `rows` itself if nothing is left out
 */
export function survivors<Row>(rows: Row[], kind: InstanceRows<Row>, seen: Observations, rule: HealthRule): Row[] {
  const present: Row[] = []
  const alive: Row[] = []
  for (const row of rows) {
    const node = kind.node(row)
    const departure = node === seen.nodeName ? undefined : seen.departureOf(node, kind.hadAgent(row))
    if (departure !== 'left') present.push(row)
    if (departure === undefined) alive.push(row)
  }
  const kept = alive.some((row) => kind.isUsable(row, rule)) ? alive : present
  return kept.length === rows.length ? rows : kept
}
