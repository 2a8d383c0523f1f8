/**
 * What a write may overwrite, as far as its arguments tell the agent that accepts it. That agent may know neither the
 * state nor the name of the primary datacenter, so a target errs on the wide side, but never spans two logs.
 */
import { traitsOf } from '../../model/method-traits.ts'
import type { ToDatacenter } from '../../model/query.ts'
import type { Args, Method } from '../../model/rpc.ts'

/** The log of the primary datacenter, for the tables that only it writes. No datacenter has such a name. */
const PRIMARY_LOG = '/primary'
/** Only the state tells whether a token is local or global, so no two tokens are known to share a log. */
export const TOKEN_LOG = '/token'
/** A shortened path covers more, and is cheap to compare. */
const PATH_CHARS_MAX = 256

export interface WriteTarget {
  readonly log: string
  /** Covers all paths that start with it. Undefined if the write overwrites nothing. */
  readonly path: string | undefined
}

export function targetOf<M extends Method>(method: M, args: Args<M>, localDatacenter: string): WriteTarget {
  if (method === 'ACL.CheckAndSet')
    return targetOf((args as Args<'ACL.CheckAndSet'>).Method, args as never, localDatacenter)
  const { datacenter: rule } = traitsOf(method)
  const isOfToken = rule === 'tokens' || rule === 'token-set' || method === 'ACL.Logout'
  const requested = (args as ToDatacenter).Datacenter || localDatacenter
  const pathOf = PATHS[method]
  const path = pathOf === undefined ? method.slice(0, method.indexOf('.') + 1) : pathOf(args)
  return {
    log: isOfToken ? TOKEN_LOG : rule === 'primary' ? PRIMARY_LOG : requested,
    path: path?.slice(0, PATH_CHARS_MAX),
  }
}

export function overlaps(a: WriteTarget, b: WriteTarget): boolean {
  if (a.log !== b.log || a.path === undefined || b.path === undefined) return false
  return a.path.startsWith(b.path) || b.path.startsWith(a.path)
}

const nothing = () => undefined
const named = (table: string, name: string | undefined) => (name ? `${table}${name.toLowerCase()}\0` : undefined)
const key = (verb: string, name: string) => `KVS.${name}${verb.endsWith('-tree') ? '' : '\0'}`
const node = ({ Node }: { Node: string }) => named('Catalog.', Node)
const entry = ({ Entry }: Args<'ConfigEntry.Apply' | 'ConfigEntry.Delete'>) => named(`${Entry?.Kind}/`, Entry?.Name)

/** Any other method covers all of its RPC service, such as `KVS.`. */
const PATHS: { readonly [M in Method]?: (args: Args<M>) => string | undefined } = {
  'ACL.Login': nothing,
  'ACL.Logout': nothing,
  'ACL.OIDCCallback': nothing,
  'ACL.TokenClone': nothing,
  'ACL.TokenDelete': ({ TokenID }) => named('', TokenID),
  'ACL.TokenRotate': ({ TokenID }) => named('', TokenID),
  'ACL.TokenSet': ({ ACLToken }) => named('', ACLToken.AccessorID),
  'Agentless.Deregister': node,
  'Agentless.Maintenance': node,
  'Agentless.RegisterCheck': node,
  'Agentless.RegisterService': node,
  'Agentless.Renew': (args) => named(node(args) ?? 'Catalog.', args.CheckID),
  'Catalog.Deregister': node,
  'Catalog.Register': node,
  'Catalog.UpdateCheck': node,
  'ConfigEntry.Apply': entry,
  'ConfigEntry.Delete': entry,
  'ConnectCA.Sign': nothing,
  'Intention.Apply': () => 'service-intentions/',
  'Internal.EventFire': nothing,
  'KVS.Apply': ({ Op, DirEnt }) => key(Op, DirEnt.Key),
  'Session.Apply': nothing,
  'Session.Renew': nothing,
  'Txn.Apply': ({ Ops }) =>
    Ops?.length
      ? Ops.map(({ KV, Session }) => (KV ? key(KV.Verb, KV.DirEnt.Key) : Session ? '' : 'Catalog.')).reduce(
          commonPrefix,
        )
      : undefined,
}

function commonPrefix(a: string, b: string): string {
  let length = 0
  while (length < Math.min(a.length, PATH_CHARS_MAX) && a[length] === b[length]) length++
  return a.slice(0, length)
}
