/** URLs of the catalog's pages. What was imported from a peer has `?peer=NAME`. */
import type { CheckServiceNode } from '../../../src/api/index.ts'
import { linkTo } from '../../router.ts'

export function serviceLink(datacenter: string, name: string, peer?: string, ...tab: string[]): string {
  return linkTo(datacenter, ['services', name, ...tab], { peer })
}

export function nodeLink(datacenter: string, name: string, peer?: string, ...tab: string[]): string {
  return linkTo(datacenter, ['nodes', name, ...tab], { peer })
}

export function instanceLink(datacenter: string, { Node, Service }: Instance, ...tab: string[]): string {
  return serviceLink(datacenter, Service.Service, Node.PeerName, 'instances', Node.Node, Service.ID, ...tab)
}

/** The page that shows a check: its instance's, or its node's. */
export function checkLink(datacenter: string, check: CheckOwner): string {
  const { Node, ServiceID, ServiceName, PeerName } = check
  if (ServiceID === '') return nodeLink(datacenter, Node, PeerName)
  return serviceLink(datacenter, ServiceName, PeerName, 'instances', Node, ServiceID)
}

interface Instance {
  Node: Pick<CheckServiceNode['Node'], 'Node' | 'PeerName'>
  Service: Pick<CheckServiceNode['Service'], 'Service' | 'ID'>
}

interface CheckOwner {
  Node: string
  ServiceID: string
  ServiceName: string
  PeerName?: string
}
