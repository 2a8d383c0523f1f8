/** `consul services register -node` and `deregister -node`: services on a catalog node without an agent. */

import type { CatalogCheck, Consul, HealthCheck, ServiceDefinition } from '../api/index.ts'
import { deregisterIfKnown, nodeRegistration, readNode, requireAddress } from '../api/services/node-registration.ts'
import { EXTERNAL_NODE_META } from '../model/catalog/agentless.ts'
import { SERF_HEALTH } from '../model/catalog/health.ts'
import type { Io } from './command.ts'
import { filterString } from './filter-string.ts'
import { shellWord } from './kv/display.ts'

/** Checks that exist already keep their status, so that a repeated registration does not take the service out. */
export async function registerOnNode(io: Io, consul: Consul, node: string, service: ServiceDefinition): Promise<void> {
  const registration = nodeRegistration(node, service)
  const stored = await checksOf(consul, node, service.ID || service.Name)
  // The check of a failed agent would keep the service out too.
  if (stored.some(({ CheckID }) => CheckID === SERF_HEALTH)) throw hasAgent(node)
  await requireAddress(consul.catalog, node, service)
  const Checks = (registration.Checks ?? []).map((check): CatalogCheck => {
    const known = stored.find(({ CheckID }) => CheckID === check.CheckID)
    return known === undefined ? check : { ...check, Status: known.Status, Output: known.Output }
  })
  await consul.catalog.register({ ...registration, Checks })
  if (Checks.some(({ Definition }) => !Definition?.TTL) && !(await isExternal(consul, node))) {
    io.err(
      `Warning: node ${JSON.stringify(node)} lacks the metadata external-node=true, without which checkers skip it by default.`,
    )
  }
}

/** @returns false if the node had no such service */
export async function deregisterFromNode(io: Io, consul: Consul, node: string, id: string): Promise<boolean> {
  const { catalog } = consul
  const stored = await checksOf(consul, node, id)
  const agent = stored.find(({ CheckID }) => CheckID === SERF_HEALTH)
  const drain = `consul drain start -node=${shellWord(node)} -id=${shellWord(id)} -reason=TEXT`
  if (agent?.Status === 'passing') {
    const advice = 'Run the command against that agent, without -node, or take the instance out of service from here:'
    throw new Error(
      `node ${JSON.stringify(node)} has an agent, which would register it again. ${advice}\n\n    ${drain}`,
    )
  }
  if (agent !== undefined) {
    const advice = `To keep the instance out of service then, drain it:\n\n    ${drain} -service=NAME -force\n`
    io.err(
      `Warning: if the agent of node ${JSON.stringify(node)} comes back, it registers its services again. ${advice}`,
    )
  }
  const { value } = await catalog.nodeServices(node, { filter: `ID == ${filterString(id)}` })
  if (!(await deregisterIfKnown(catalog, node, id))) return false
  if (value?.Node) return Boolean(value.Services?.length)
  // The node is missing or unreadable. Only a token that may write it succeeds again, and that token would have seen
  // it.
  return !(await deregisterIfKnown(catalog, node, id))
}

/** Those of the instance, and that of the node's agent. */
async function checksOf({ health }: Consul, node: string, id: string): Promise<HealthCheck[]> {
  const filter = `ServiceID == ${filterString(id)} or CheckID == "${SERF_HEALTH}"`
  return (await health.node(node, { filter })).value
}

/** The agent's anti-entropy would undo the change. */
function hasAgent(node: string): Error {
  return new Error(`node ${JSON.stringify(node)} has an agent: run the command against that agent, without -node`)
}

/** True also if the token may not read the node. */
async function isExternal({ catalog }: Consul, node: string): Promise<boolean> {
  const found = await readNode(catalog, node)
  return !found || Object.entries(EXTERNAL_NODE_META).every(([key, wanted]) => found.Meta?.[key] === wanted)
}
