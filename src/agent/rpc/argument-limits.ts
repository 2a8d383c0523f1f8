/** Size limits of RPC arguments, checked before they are decoded. The HTTP API has its own (serve/http/framework/body-limits.ts). */
import type { Limit } from '../../base/limits.ts'
import { METHOD_PERMISSIONS, NO_PERMISSIONS } from '../../core/acl/required-permissions.ts'
import type { Method } from '../../model/rpc.ts'
import type { CallHeader } from '../../wire/rpc/rpc.ts'

/** Twice the HTTP limit of a login, so that any login that a client agent accepts can be forwarded. */
const SMALL_ARGUMENT_BYTES_MAX = 256 << 10
/** Twice the HTTP limit of a body with one object, and four times that of a URL. */
const ARGUMENT_BYTES_MAX = 4 << 20

export const ARGUMENT_SIZE: Limit = {
  name: 'rpc_argument_size',
  message: 'rejected RPC request: its arguments are over the size limit of the method; check what the client sends',
}

/** Methods that parse a CSR before they can tell which permission the caller needs, so they get the small limit too. */
const SIGNING: readonly Method[] = ['ConnectCA.Sign', 'ConnectCA.SignIntermediate', 'AutoEncrypt.Sign']

const UNAUTHENTICATED = Object.entries(METHOD_PERMISSIONS).flatMap(([method, required]) =>
  required === NO_PERMISSIONS ? [method] : [],
)
const SMALL: ReadonlySet<string> = new Set([...UNAUTHENTICATED, ...SIGNING])

/** Their size is configurable, or they carry registrations, config entries or policies, which may be generated. */
const LARGE: ReadonlySet<string> = new Set<Method>([
  'KVS.Apply',
  'Txn.Apply',
  'Txn.Read',
  'Catalog.Register',
  'FederationState.Apply',
  'ConfigEntry.Apply',
  'ConfigEntry.Delete',
  'ACL.PolicySet',
  'ACL.CheckAndSet',
])

/** The large methods have only the limit of the protocol (wire/rpc/rpc.ts). */
export function argumentBytesMax({ ServiceMethod }: CallHeader): number {
  if (SMALL.has(ServiceMethod)) return SMALL_ARGUMENT_BYTES_MAX
  return LARGE.has(ServiceMethod) ? Number.POSITIVE_INFINITY : ARGUMENT_BYTES_MAX
}
