/** Joins service instances with their sidecar proxies, whose checks must pass too for mesh traffic. */
import type { CheckServiceNode, UiNode } from '../../../src/api/index.ts'
import { isProxy } from '../../../src/api/overview/failures.ts'
import { conditionOf } from '../../../src/api/overview/health.ts'
import { withoutMirrors } from '../../../src/model/catalog/drain-check.ts'

export interface Instance extends CheckServiceNode {
  proxy: CheckServiceNode | undefined
}

const keyOf = (node: string, id: string) => `${node}\0${id}`

/** @param endpoints the service's mesh endpoints; those that are no sidecar of an instance are ignored */
export function withProxies(
  instances: readonly CheckServiceNode[],
  endpoints: readonly CheckServiceNode[],
): Instance[] {
  const proxies = new Map(
    endpoints
      .filter(({ Service }) => isProxy(Service))
      .map((each) => [keyOf(each.Node.Node, each.Service.Proxy.DestinationServiceID), each]),
  )
  return instances.map((instance) => {
    const proxy = proxies.get(keyOf(instance.Node.Node, instance.Service.ID))
    const more = proxy?.Checks.filter(({ ServiceID }) => ServiceID !== '') ?? []
    return { ...instance, Checks: withoutMirrors([...instance.Checks, ...more]), proxy }
  })
}

/** Whether an instance is critical only by its sidecar, so that DNS returns it. */
export function failsBySidecar({ Checks, proxy }: Instance): boolean {
  const critical = Checks.filter(({ Status }) => Status === 'critical')
  return conditionOf(Checks) === 'critical' && critical.every(({ ServiceID }) => ServiceID === proxy?.Service.ID)
}

/** A node's instances. Sidecars are listed too, each with its own checks. */
export function instancesOfNode({ Services, Checks, ...node }: UiNode): Instance[] {
  const Node = { ...node, Datacenter: '', CreateIndex: 0, ModifyIndex: 0 }
  const byService = new Map<string, UiNode['Checks']>()
  for (const check of Checks) byService.set(check.ServiceID, [...(byService.get(check.ServiceID) ?? []), check])
  const checksOf = (id: string) => byService.get(id) ?? []
  const all = Services.map((Service) => ({ Node, Service, Checks: [...checksOf(''), ...checksOf(Service.ID)] }))
  return withProxies(all, all)
}
