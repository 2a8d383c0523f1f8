/** The tables of a server's public gRPC methods. They are loaded with the first connection. */
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { aclMethods } from './acl.ts'
import { connectCaMethods } from './connect-ca.ts'
import { dataplaneMethods } from './dataplane.ts'
import { serverDiscoveryMethods } from './server-discovery.ts'
import type { ServiceDeps } from './service-deps.ts'

export function forwardedMethods(deps: ServiceDeps): GrpcMethods {
  return { ...aclMethods(deps), ...connectCaMethods(deps) }
}

export function publicMethods(deps: ServiceDeps): GrpcMethods {
  return { ...forwardedMethods(deps), ...dataplaneMethods(deps), ...serverDiscoveryMethods(deps) }
}
