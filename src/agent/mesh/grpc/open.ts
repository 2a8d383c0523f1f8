/** Connects a server to its public gRPC services, whose code is loaded with the first connection. */

import type { Host } from '../../../host/host.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import type { ServiceDeps } from './service-deps.ts'

export interface GrpcServices {
  publicMethods(): Promise<GrpcMethods>
  /** The methods that are also served on the server port, because Consul's servers forward them there. */
  forwardedMethods(): Promise<GrpcMethods>
}

interface GrpcBackend extends Pick<ServiceDeps, 'pools' | 'resolveToken'> {
  raft: Pick<ServiceDeps, 'store' | 'replica'>
  rpc: Pick<ServiceDeps, 'dispatch' | 'admit'>
}

export function grpcServices(
  { config, host, signer }: Pick<ServiceDeps, 'config' | 'signer'> & { host: Host },
  { raft: { store, replica }, pools, rpc: { dispatch, admit }, resolveToken }: GrpcBackend,
): GrpcServices {
  const log = host.log.named('grpc-api')
  const deps = { config, host, store, replica, pools, dispatch, admit, resolveToken, signer, log }
  return {
    publicMethods: async () => (await import('./services.ts')).publicMethods(deps),
    forwardedMethods: async () => (await import('./services.ts')).forwardedMethods(deps),
  }
}
