/** Looks up a proxy's registration, merged with the central configuration. */

import type { Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { filterString } from '../filter-string.ts'

export interface Registration extends Pick<NodeService, 'ID' | 'Kind' | 'Service' | 'Port' | 'Proxy'> {
  Datacenter?: string
  Namespace?: string
  Partition?: string
}

/** @param nodeName reads the catalog's entry on this node; by default the agent's own */
export async function fetchRegistration(consul: Consul, id: string, nodeName?: string): Promise<Registration> {
  const found = nodeName ? await fromCatalog(consul, id, nodeName) : await fromAgent(consul, id)
  if (!found.Kind) throw new Error(`service ${JSON.stringify(id)} is not a Connect proxy or gateway`)
  return found
}

async function fromAgent(consul: Consul, id: string): Promise<Registration> {
  try {
    const service = await consul.agent.service(id)
    if (service === null) throw new Error(`unknown service ID: ${id}`)
    return service
  } catch (error) {
    throw new Error(`failed fetch proxy config from local agent: ${messageOf(error)}`)
  }
}

async function fromCatalog(consul: Consul, id: string, nodeName: string): Promise<Registration> {
  const options = { filter: `ID == ${filterString(id)}`, mergeCentralConfig: true }
  const { value } = await consul.catalog.nodeServices(nodeName, options).catch((error) => {
    throw new Error(`failed to fetch proxy config from catalog for node "${nodeName}": ${messageOf(error)}`)
  })
  const service = value?.Services?.[0]
  if (service === undefined) throw new Error(`Proxy service with ID ${JSON.stringify(id)} not found`)
  return { ...service, Datacenter: value?.Node?.Datacenter }
}

/** @returns the ID of the agent's only gateway of this kind */
export async function gatewayOf(consul: Consul, kind: string): Promise<string> {
  const ids = Object.values(await consul.agent.services()).flatMap(({ Kind, ID }) => (Kind === kind ? [ID] : []))
  if (ids.length === 1) return ids[0]!
  if (ids.length === 0) throw new Error(`No ${kind} services registered with this agent`)
  throw new Error(
    `Cannot lookup the ${kind}'s proxy ID because multiple are registered with the agent. Pass -proxy-id with one of: ${ids.join(', ')}`,
  )
}
