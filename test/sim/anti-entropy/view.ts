/** A node's rows, in a form in which those of the agent and of the catalog can be compared. */
import type { NodeService } from '../../../src/model/catalog/catalog.ts'
import type { HealthCheck } from '../../../src/model/catalog/health.ts'

export const STATUSES = ['passing', 'warning', 'critical'] as const

export interface View {
  /** The service ID of each check. */
  owners: Map<string, string>
  /** The JSON of each row, by its kind and exact ID. */
  rows: Map<string, string>
  /** The index in `STATUSES` of each instance's worst check, including the node's. */
  health: Map<string, number>
}

/** The fields that only one side has. */
const IGNORED = new Set(['CreateIndex', 'ModifyIndex', 'LocallyRegisteredAsSidecar'])
const texts = new WeakMap<object, string>()

function textOf(row: object): string {
  if (!texts.has(row)) {
    // An alias quotes any one of the failing checks.
    const isAlias = (row as HealthCheck).Type === 'alias'
    const fields = Object.entries(row).filter(([name]) => !IGNORED.has(name) && !(isAlias && name === 'Output'))
    texts.set(row, JSON.stringify(Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1)))))
  }
  return texts.get(row)!
}

export function viewOf(meta: object, services: readonly NodeService[], checks: readonly HealthCheck[]): View {
  const owners = new Map(checks.map(({ CheckID, ServiceID }) => [CheckID, ServiceID]))
  const view: View = { rows: new Map([['node', textOf(meta)]]), health: new Map(), owners }
  for (const check of checks) view.rows.set(`check ${check.CheckID}`, textOf(check))
  for (const service of services) {
    view.rows.set(`service ${service.ID}`, textOf(service))
    const own = checks.filter(({ ServiceID }) => ServiceID === '' || ServiceID === service.ID)
    const worst = STATUSES.findLastIndex((status) => own.map(({ Status }) => Status).includes(status))
    view.health.set(service.ID, Math.max(0, worst))
  }
  return view
}

export function differences(a: View, b: View): string[] {
  return [...new Set([...a.rows.keys(), ...b.rows.keys()])].filter((key) => a.rows.get(key) !== b.rows.get(key))
}
