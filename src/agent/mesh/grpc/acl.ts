/** The gRPC service `ACLService`: login and logout, through the RPC methods that the HTTP API uses. */
import { quoteGo } from '../../../base/go/quote.ts'
import type { Millis } from '../../../base/text/units.ts'
import { pollUntil } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { GrpcMethods, ServerCall } from '../../../serve/grpc/call.ts'
import { unary } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { LOGIN, LOGOUT } from '../../../wire/grpc/public.ts'
import { POLL_MS, type ServiceDeps } from './service-deps.ts'

/** How long a login waits for its token to be replicated to this server, where the client will use it next. */
const REPLICATION_WAIT_MS: Millis = 2_000

export function aclMethods({ config, host, store, dispatch, admit, log }: ServiceDeps): GrpcMethods {
  function admitWrite(call: ServerCall): void {
    admit(call.path, 'write')
    if (!config.acl.enabled) throw new ConsulError('acl-disabled')
  }

  /** @param otherwise the status of a refusal that is not the server's failure */
  function refusal(error: unknown, action: 'create' | 'delete', otherwise: number): unknown {
    if (!(error instanceof ConsulError) || error.code !== 'refused') return error
    if (error.kind === 'no-local-tokens') {
      return new GrpcError(GRPC.failedPrecondition, 'token replication is required for auth methods to function')
    }
    if (error.kind !== 'server-failure') return new GrpcError(otherwise, error.message)
    log.error(`failed to ${action} token`, { error: error.message })
    return new GrpcError(GRPC.internal, `failed to ${action} token`)
  }

  return {
    [LOGIN.path]: unary(LOGIN, async ({ Datacenter, ...Auth }, call, signal) => {
      admitWrite(call)
      const datacenter = Datacenter || config.datacenter
      const Token = await dispatch.call('ACL.Login', { Datacenter: datacenter, Auth }, { signal }).catch((error) => {
        if (!isNotFound(error)) throw refusal(error, 'create', GRPC.unauthenticated)
        throw new GrpcError(GRPC.invalidArgument, `auth method ${quoteGo(Auth.AuthMethod)} not found`)
      })
      if (datacenter === config.datacenter) {
        const isApplied = () => store.applied >= Token.CreateIndex
        await pollUntil(host, isApplied, { intervalMs: POLL_MS, timeoutMs: REPLICATION_WAIT_MS })
      }
      return { Token }
    }),

    [LOGOUT.path]: unary(LOGOUT, async ({ Token, Datacenter }, call, signal) => {
      admitWrite(call)
      if (Token === '') throw new GrpcError(GRPC.invalidArgument, 'token is required')
      const args = { Datacenter: Datacenter || config.datacenter, Token }
      await dispatch.call('ACL.Logout', args, { signal }).catch((error) => {
        // Logging out twice succeeds.
        if (!isNotFound(error)) throw refusal(error, 'delete', GRPC.internal)
      })
      return {}
    }),
  }
}

const isNotFound = (error: unknown) => error instanceof ConsulError && error.code === 'acl-not-found'
