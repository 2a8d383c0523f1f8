/** The ACL rules that the catalog's pages need, to name them to a token that sees nothing. */
import { usePermissions } from '../../permissions.ts'

const rule = (resource: string, name: string) => `${resource} ${JSON.stringify(name)} { policy = "read" }`

export const READ_NODES = rule('node_prefix', '')
export const READ_SERVICES = rule('service_prefix', '')

/** The rules that the token lacks to see a service's instances, or the one on `node`; "" while that is unknown. */
export function useMissingRule(datacenter: string, service: string, peer: string | undefined, node?: string): string {
  const [mayReadService, mayReadNode] = usePermissions(datacenter, [
    { Resource: 'service', Access: 'read', Segment: service },
    { Resource: 'node', Access: 'read', Segment: node ?? '' },
  ])
  // Rules for single names do not apply to imports.
  if (peer !== undefined) return `${READ_SERVICES} ${READ_NODES}`
  if (mayReadService === undefined) return ''
  const nodeRule = node === undefined ? READ_NODES : rule('node', node)
  if (mayReadService) return node !== undefined && mayReadNode ? '' : nodeRule
  return mayReadNode ? rule('service', service) : `${rule('service', service)} ${nodeRule}`
}
