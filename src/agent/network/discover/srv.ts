/** `provider=srv`: the targets and ports of the DNS SRV records of `_SERVICE._PROTO.DOMAIN`. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Provider } from './provider.ts'

export const discoverSrv: Provider = async ({ service, proto, domain }, { host, signal }) => {
  if (!service || !domain) throw new Error('service and domain are required')
  if (host.lookupSrv === undefined) throw new Error('this host cannot look up SRV records')
  const targets = await host.lookupSrv(`_${service}._${proto || 'tcp'}.${domain}`, signal)
  return targets.map(({ name, port }) => joinHostPort(name, port))
}
