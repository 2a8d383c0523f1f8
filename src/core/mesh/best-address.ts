/** The address at which to dial a service instance. */
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'

/** With `wan`, the tagged WAN address takes precedence. The node's address applies if the service has none. */
export function bestAddress({ Node, Service }: CheckServiceNode, wan: boolean): { address: string; port: number } {
  const tagged = wan ? Service.TaggedAddresses?.wan : undefined
  const nodeAddress = (wan && Node.TaggedAddresses?.wan) || Node.Address
  return { address: (tagged ?? Service).Address || nodeAddress, port: tagged?.Port || Service.Port }
}
