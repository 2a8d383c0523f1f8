/** The requests of the list endpoints and of the UI's pages, with what their responses must hold. */
import { nodeName, SHARED_SERVICE, type Workload } from './workload.ts'

export interface Read {
  /** After `/v1/`. */
  path: string
  /** A text that the body has at least `count` times. */
  text?: string
  count?: number
  /** The status may be 404: Consul lacks the endpoint, or the list is empty. */
  isOptional?: boolean
}

export function listReads({ agents, instances, services, watched }: Workload): Read[] {
  const node = nodeName(0)
  return [
    { path: 'catalog/nodes', text: '"Node":"node-', count: agents },
    { path: 'catalog/services', text: '"svc-', count: services + 1 },
    { path: `catalog/service/${SHARED_SERVICE}`, text: '"ServiceID":', count: watched },
    { path: `catalog/node/${node}`, text: '"Service":"svc-', count: 1 },
    { path: `catalog/node-services/${node}`, text: '"Service":"svc-', count: 1 },
    { path: 'health/state/any', text: '"CheckID":', count: instances + agents },
    { path: 'health/state/passing', text: '"CheckID":', count: instances + agents },
    { path: 'health/state/critical' },
    { path: `health/checks/${SHARED_SERVICE}`, text: '"CheckID":', count: watched },
    { path: `health/service/${SHARED_SERVICE}`, text: '"Service":"svc-', count: watched },
    { path: 'internal/ui/nodes', text: '"Node":"node-', count: agents },
    { path: 'coordinate/nodes' },
    { path: 'agent/members', text: '"Name":"node-', count: agents },
    { path: 'acl/tokens', text: '"NodeName":"node-', count: agents },
    { path: 'acl/policies' },
    { path: 'acl/roles' },
    { path: 'session/list' },
    { path: 'query' },
    { path: 'kv/?keys', isOptional: true },
    { path: 'config/service-defaults' },
    { path: 'connect/intentions' },
  ]
}

/**
 * What the pages in `ui/pages` read that grows with the datacenter, and Consul's own overview. Consul ignores `brief`.
 */
export function pageReads({ agents, services, watched }: Workload): Read[] {
  return [
    // Overview
    { path: 'internal/ui/health-history', isOptional: true },
    { path: 'internal/ui/catalog-overview' },
    { path: 'operator/autopilot/state' },
    { path: 'operator/raft/configuration' },
    { path: 'agent/members', text: '"Name":"node-', count: agents },
    { path: 'agent/metrics' },
    // Services, and one of them
    { path: 'internal/ui/services?instance-health=true&brief', text: '"Name":"svc-', count: services + 1 },
    { path: `health/service/${SHARED_SERVICE}`, text: '"Service":"svc-', count: watched },
    { path: `health/connect/${SHARED_SERVICE}` },
    { path: `internal/ui/service-topology/${SHARED_SERVICE}?kind=&instance-health` },
    // Nodes, and one of them
    { path: 'internal/ui/nodes?brief', text: '"Node":"node-', count: agents },
    { path: `internal/ui/node/${nodeName(0)}`, text: '"Service":"svc-', count: 1 },
    { path: 'coordinate/nodes' },
    { path: `session/node/${nodeName(0)}` },
    // Tokens
    { path: 'acl/tokens', text: '"NodeName":"node-', count: agents },
  ]
}

/** @returns what is wrong with the response, if anything */
export function errorOf({ text, count = 0, isOptional }: Read, status: number, body: Buffer): string | undefined {
  if (status === 404 && isOptional) return undefined
  if (status !== 200) return `status ${status}: ${body.subarray(0, 200)}`
  if (text === undefined) return undefined
  let found = 0
  for (let at = body.indexOf(text); at >= 0 && found < count; at = body.indexOf(text, at + 1)) found += 1
  return found < count ? `${found} of ${count} results` : undefined
}
