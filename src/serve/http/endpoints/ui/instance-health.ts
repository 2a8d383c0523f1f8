/** Counts the instances of each service by health, for `/v1/internal/ui/services?instance-health`. */
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'

/** Best first. Maintenance covers the checks of an instance that was stopped for it, but not a dead agent. */
const STATES = ['Passing', 'Warning', 'Critical', 'Maintenance', 'Unreachable'] as const
const MAINTENANCE = /^_(node_maintenance$|service_maintenance:)/

export type InstanceHealth = Record<'Passing' | 'Warning' | 'Critical' | 'Maintenance', number>

const noInstances = (): InstanceHealth => ({ Passing: 0, Warning: 0, Critical: 0, Maintenance: 0 })

/** @returns the index in `STATES` */
function severityOf({ Checks }: CheckServiceNode): number {
  let worst = 0
  for (const { CheckID, Status } of Checks) {
    if (Status === 'warning') worst = Math.max(worst, STATES.indexOf('Warning'))
    if (Status !== 'critical') continue
    const state = CheckID === 'serfHealth' ? 'Unreachable' : MAINTENANCE.test(CheckID) ? 'Maintenance' : 'Critical'
    worst = Math.max(worst, STATES.indexOf(state))
  }
  return worst
}

/** The checks of a sidecar count for its instance too. @returns the counts of a service, by its name and peer */
export function instanceHealth(instances: readonly CheckServiceNode[]): (name: string, peer: string) => InstanceHealth {
  const keyOf = ({ Node }: CheckServiceNode, id: string) => `${Node.PeerName ?? ''}\0${Node.Node}\0${id}`
  const ofSidecars = new Map<string, number>()
  for (const proxy of instances) {
    const severity = proxy.Service.Kind === 'connect-proxy' ? severityOf(proxy) : 0
    if (severity === 0) continue
    const key = keyOf(proxy, proxy.Service.Proxy.DestinationServiceID)
    ofSidecars.set(key, Math.max(severity, ofSidecars.get(key) ?? 0))
  }
  const byService = new Map<string, InstanceHealth>()
  for (const instance of instances) {
    const { Node, Service } = instance
    const key = `${Service.Service}\0${Node.PeerName ?? ''}`
    const counts = byService.get(key) ?? noInstances()
    byService.set(key, counts)
    const state = STATES[Math.max(severityOf(instance), ofSidecars.get(keyOf(instance, Service.ID)) ?? 0)]!
    counts[state === 'Unreachable' ? 'Critical' : state] += 1
  }
  return (name, peer) => byService.get(`${name}\0${peer}`) ?? noInstances()
}
