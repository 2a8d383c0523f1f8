/** `consul services register -node` and `deregister -node`: services on a catalog node without an agent. */
import type { CatalogCheck, Consul, HealthCheck, ServiceDefinition } from '../api/index.ts'
import { nodeRegistration, requireAddress } from '../api/node-registration.ts'
import { EXTERNAL_NODE_META } from '../model/catalog/agentless.ts'
import { SERF_HEALTH } from '../model/catalog/health.ts'
import type { Io } from './command.ts'

/** Checks that exist already keep their status, so that a repeated registration does not take the service out. */
export async function registerOnNode(io: Io, consul: Consul, node: string, service: ServiceDefinition): Promise<void> {
  const registration = nodeRegistration(node, service)
  const stored = await checksOf(consul, node, service.ID || service.Name)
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

/** @returns false if the node had no such service; the catalog reports success then too */
export async function deregisterFromNode(consul: Consul, node: string, id: string): Promise<boolean> {
  await checksOf(consul, node, id)
  const { value } = await consul.catalog.nodeServices(node, { filter: `ID == ${JSON.stringify(id)}` })
  await consul.catalog.deregister({ Node: node, ServiceID: id })
  // A token that may not read the node learns nothing.
  return !value?.Node || Boolean(value.Services?.length)
}

/** @throws if the node has an agent, whose anti-entropy would undo the change */
async function checksOf({ health }: Consul, node: string, id: string): Promise<HealthCheck[]> {
  const filter = `ServiceID == ${JSON.stringify(id)} or CheckID == "${SERF_HEALTH}"`
  const { value } = await health.node(node, { filter })
  if (value.some(({ CheckID, Status }) => CheckID === SERF_HEALTH && Status === 'passing'))
    throw new Error(`node ${JSON.stringify(node)} has an agent: run the command against that agent, without -node`)
  return value
}

/** True also if the token may not read the node. */
async function isExternal({ catalog }: Consul, node: string): Promise<boolean> {
  const { value } = await catalog.nodeServices(node, { filter: 'ID == ""' })
  const found = value?.Node
  return !found || Object.entries(EXTERNAL_NODE_META).every(([key, wanted]) => found.Meta?.[key] === wanted)
}
