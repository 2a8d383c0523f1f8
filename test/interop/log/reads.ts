/** Reads a follower's own state through the HTTP API. Two followers with the same log must respond identically. */

import { INTENDED_DIFFERENCES, withoutFields } from '../../../src/model/intended-differences.ts'
import type { AgentProcess } from '../../support/process.ts'
import { OLD_KINDS } from './config-entries.ts'
import { GATEWAYS, NODES, SERVICES } from './fixture.ts'
import { textOf, withoutZeroValues } from './records.ts'

const forEach = (names: readonly string[], ...paths: string[]) =>
  paths.flatMap((path) => names.map((name) => path.replace('{}', name)))

const PLAIN = [
  ...['/v1/catalog/nodes', '/v1/catalog/services', '/v1/health/state/any', '/v1/health/state/critical'],
  ...['/v1/kv/?recurse', '/v1/kv/?keys&separator=/', '/v1/kv/a/?recurse', '/v1/session/list', '/v1/query'],
  ...['/v1/coordinate/nodes', '/v1/connect/intentions', '/v1/internal/federation-states', '/v1/internal/ui/nodes'],
  '/v1/operator/autopilot/configuration',
  ...forEach(NODES, '/v1/catalog/node/{}', '/v1/catalog/node-services/{}', '/v1/health/node/{}', '/v1/session/node/{}'),
  ...forEach(SERVICES, '/v1/catalog/service/{}', '/v1/catalog/connect/{}', '/v1/health/checks/{}'),
  ...forEach(SERVICES, '/v1/health/service/{}', '/v1/health/connect/{}', '/v1/health/ingress/{}'),
  ...forEach(SERVICES, '/v1/connect/intentions/match?by=source&name={}'),
  ...forEach(SERVICES, '/v1/connect/intentions/match?by=destination&name={}'),
  ...forEach(SERVICES, '/v1/connect/intentions/check?source=web&destination={}'),
  ...forEach(GATEWAYS, '/v1/catalog/gateway-services/{}', '/v1/internal/ui/gateway-services-nodes/{}'),
]
const MESH = [
  ...forEach(SERVICES, '/v1/discovery-chain/{}', '/v1/config/service-intentions/{}'),
  ...forEach(OLD_KINDS, '/v1/config/{}'),
]

export interface Read {
  status: number
  index: string
  body: string
}

/** @returns the responses by path */
export async function readAll({ http }: Pick<AgentProcess, 'http'>): Promise<Map<string, Read>> {
  const found = new Map<string, Read>()
  for (const path of [...PLAIN, ...MESH]) {
    const { status, headers, body } = await http('GET', `${path}${path.includes('?') ? '&' : '?'}stale`)
    found.set(path, {
      status,
      index: String(headers['x-consul-index'] ?? ''),
      body: status === 200 ? normalizeBody(path, body) : '',
    })
  }
  return found
}

/** Consul returns a service's tags in random order. */
function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, Array.isArray(each) ? each.sort() : each]),
  )
}

function normalizeBody(path: string, body: string): string {
  try {
    const { url, field } = INTENDED_DIFFERENCES.intentionFields
    const parsed = url.test(path) ? withoutFields(JSON.parse(body), field) : JSON.parse(body)
    return textOf(withoutZeroValues(path === '/v1/catalog/services' ? sorted(parsed) : parsed)) ?? 'nothing'
  } catch {
    return body
  }
}
