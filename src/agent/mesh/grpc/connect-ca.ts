/** The gRPC service `ConnectCAService`: the mesh's roots, and the signing of leaf certificates. */
import { guarded } from '../../../base/containment.ts'
import { messageOf } from '../../../base/message-of.ts'
import { trustDomainOf } from '../../../core/mesh/ids.ts'
import { rootsAndConfig } from '../../../core/store/mesh/connect-ca.ts'
import { ConsulError, kindOf } from '../../../model/errors.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { serverStream, unary } from '../../../serve/grpc/methods.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { SIGN, WATCH_ROOTS } from '../../../wire/grpc/public.ts'
import { admitRead, type ServiceDeps, stayAuthenticated } from './service-deps.ts'

const DISABLED = new GrpcError(GRPC.failedPrecondition, 'Connect must be enabled in order to use this endpoint')
const UNINITIALIZED = new GrpcError(GRPC.failedPrecondition, 'Connect CA is not yet initialized')

export function connectCaMethods(deps: ServiceDeps): GrpcMethods {
  const { config, store, dispatch, admit, signer, log } = deps

  async function signingError(error: unknown, request: string): Promise<unknown> {
    if (error instanceof ConsulError && error.code !== 'refused') return error
    const [message, kind] = [messageOf(error), kindOf(error)]
    if (kind === 'invalid-identity') return new GrpcError(GRPC.invalidArgument, message)
    if (kind === 'signing-rate-limited') return new GrpcError(GRPC.resourceExhausted, message)
    if (kind === 'ca-uninitialized') return new GrpcError(GRPC.unavailable, message)
    try {
      await signer.run('readNames', { request })
    } catch (parseError) {
      return new GrpcError(GRPC.invalidArgument, messageOf(parseError))
    }
    log.error('failed to sign leaf certificate', { error: message })
    return new GrpcError(GRPC.internal, 'failed to sign leaf certificate')
  }

  return {
    [SIGN.path]: unary(SIGN, async ({ CSR }, call, signal) => {
      admit(call.path, 'write')
      if (!config.connect.enabled) throw DISABLED
      if (CSR === '') throw new GrpcError(GRPC.invalidArgument, 'CSR is required')
      const args = { Datacenter: config.datacenter, Token: call.token, CSR }
      return dispatch.call('ConnectCA.Sign', args, { signal }).catch(async (error) => {
        throw await signingError(error, CSR)
      })
    }),

    [WATCH_ROOTS.path]: serverStream(WATCH_ROOTS, async (_, call, publish) => {
      if (!config.connect.enabled) throw DISABLED
      await admitRead(deps, call)
      const stopTokenWatch = await stayAuthenticated(deps, call)
      let stopRootsWatch = () => {}
      function update(): void {
        const { value, watchSet } = store.trace(rootsAndConfig)
        const { roots, config: ca } = value
        if (ca === undefined || roots.length === 0) return call.end(UNINITIALIZED)
        stopRootsWatch = store.watch(
          watchSet,
          guarded(update, (error) => call.end(statusOf(error))),
        )
        publish({
          ActiveRootID: roots.find(({ Active }) => Active)?.ID ?? '',
          TrustDomain: trustDomainOf(ca.ClusterID),
          // The message has no fields for the private keys.
          Roots: roots.map(({ RotatedOutAt: { seconds, nanos }, ...root }) => ({
            ...root,
            RotatedOutAt: { Seconds: seconds, Nanos: nanos },
          })),
        })
      }
      update()
      return () => {
        stopTokenWatch()
        stopRootsWatch()
      }
    }),
  }
}
