/**
 * Assembles the xDS server. This module is loaded on first use, and with it the schema, the
 * generator and the watches: other modules may import only its types.
 */
import type { Host } from '../../../host/host.ts'
import type { Backend } from '../../../serve/backend.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import type { DefaultIntention } from '../default-intention.ts'
import { makeProxyConfigs } from '../proxycfg/proxy-configs.ts'
import { withAdmission } from './admission.ts'
import { type ClusterSize, StreamLimiter } from './capacity.ts'
import { makeXdsServer, type XdsServer } from './server.ts'

export { extensionError } from '../../../core/xds/extensions/built-in.ts'

export interface XdsDeps {
  host: Host
  backend: Backend
  resolveToken: ResolveToken
  watchDefaultAllow: DefaultIntention['watch']
  /** The current `xds.update_max_per_second`. */
  updatesPerSecond(): number
  /** Only on servers, which also serve catalog proxies. */
  clusterSize: ClusterSize | undefined
}

export function startXds({
  host,
  backend,
  resolveToken,
  watchDefaultAllow,
  updatesPerSecond,
  clusterSize,
}: XdsDeps): XdsServer {
  const { self } = backend
  const log = host.log.named('envoy')
  const ipv6 = host.interfaces().some(({ family }) => family === 6)
  const configs = makeProxyConfigs({
    host,
    backend: { ...backend, call: recordingQueries(backend) },
    resolveToken,
    ipv6,
    watchDefaultAllow,
    log: host.log.named('proxycfg'),
  })
  return makeXdsServer({
    host,
    log,
    resolveToken,
    updatesPerSecond,
    configs: withAdmission(host, configs),
    nodeName: self.nodeName,
    isLocal: (id) => self.services().some(({ service }) => service.ID === id),
    limiter: clusterSize && new StreamLimiter(host, clusterSize, log),
  })
}

/** Only the result of a prepared query names the service of such an upstream. Proxies share it, so it is the agent's. */
function recordingQueries(backend: Backend): Backend['call'] {
  return (method, args, context) => {
    const reply = backend.call(method, args, context)
    if (method !== 'PreparedQuery.Execute') return reply
    return reply.then((found) => {
      backend.uses?.replied('proxy', backend.self.advertiseAddress, method, args, found)
      return found
    })
  }
}
