/** What the bearer of a token may do, wherever that is known: by the agent itself, in its own state, or to other servers. */
import type { Log } from '../../base/log.ts'
import { type Compile, makeCompiler } from '../../core/acl/compile.ts'
import { makeAuthorizer, Permissions } from '../../core/acl/permissions.ts'
import { ROOT_SECRETS } from '../../core/methods/acl-token.ts'
import { BOOTSTRAP_COUNTER } from '../../core/store/acl/acl.ts'
import { exactKey, fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { ANONYMOUS_SECRET, ANONYMOUS_TOKEN_ID } from '../../model/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { SERVER_TOKEN } from '../../model/system-metadata.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type KnownHere, remoteRights, type WatchChanges } from './remote-rights.ts'
import { type FindRights, lasting, UNRESTRICTED } from './rights.ts'
import { stateRights } from './state-rights.ts'
import type { AgentTokens } from './tokens.ts'

export interface RightsParts {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter' | 'nodeName'>
  host: Host
  tokens: AgentTokens
  caller: Pick<Caller, 'call'>
  log: Log
  /** Called once if this agent caches tokens of other servers. */
  watchChanges?: WatchChanges | undefined
}

/** What is known to be secret is not written any more. The anonymous token's is a word that everybody knows. */
function hideIn({ secrets }: Log): (secret: string) => void {
  return (secret) => {
    if (secret !== ANONYMOUS_SECRET) secrets.hide(secret)
  }
}

/** Of a client agent. */
export function clientRights(parts: RightsParts): FindRights {
  const { acl, datacenter } = parts.config
  if (!acl.enabled) return () => UNRESTRICTED
  const compile = makeCompiler(acl.defaultPolicy, (message) => parts.log.warn(message))
  const hide = hideIn(parts.log)
  return withOwnTokens(parts, remoteRights({ ...parts, acl, datacenter, askedDatacenter: datacenter, compile, hide }))
}

/** @param own the secret that this server shows when it asks itself; nobody else knows it */
export function serverRights(parts: RightsParts & { store: Store; own: string }): FindRights {
  const { config, host, store } = parts
  const { acl, datacenter, primaryDatacenter } = config
  if (!acl.enabled) return () => UNRESTRICTED
  const compile = makeCompiler(acl.defaultPolicy, (message) => parts.log.warn(message))
  const hide = hideIn(parts.log)
  const here = stateRights({ store, datacenter, compile, host, hide })
  const isPrimary = datacenter === primaryDatacenter
  /** Without that nobody takes away here what the primary has taken away. */
  const keepsTokens = isPrimary || acl.tokenReplication
  const asked = { ...parts, acl, datacenter, askedDatacenter: primaryDatacenter, compile, hide }
  const watchChanges = keepsTokens ? undefined : parts.watchChanges
  const elsewhere = isPrimary ? undefined : remoteRights({ ...asked, watchChanges, known: knownHere(store) })
  /** A datacenter that keeps the primary's tokens, and has some, knows all there are. */
  const knowsAll = () => keepsTokens && store.read((txn) => txn.counter('acl-tokens')) > 0
  return withOwnTokens(parts, (secret) => {
    const rights = keepsTokens ? here(secret) : undefined
    if (rights !== undefined) return rights
    if (isSame(parts.own, secret) || isSame(leadersToken(store), secret)) return OWN
    if (elsewhere !== undefined && !knowsAll()) return elsewhere(secret)
    if (secret === ANONYMOUS_SECRET) return lasting(compile([], ANONYMOUS_TOKEN_ID))
    throw unknownToken(store)
  })
}

function knownHere(store: Store): KnownHere {
  return {
    policy: (id) => store.read((txn) => txn.get('acl-policies', fold(id))),
    role: (id) => store.read((txn) => txn.get('acl-roles', fold(id))),
    onChange(run) {
      store.onReplace(run)
      store.onCommit(({ changes }) => {
        if (changes.some(({ table }) => table === 'acl-policies' || table === 'acl-roles')) run()
      })
    },
  }
}

const OWN = lasting({ allowed: () => true, all: true, accessor: SERVER_TOKEN })

/** Real servers show one that their leader made, when they ask themselves. "" where there is none. */
function leadersToken(store: Store): string {
  return store.read((txn) => txn.get('system-metadata', exactKey(SERVER_TOKEN)))?.Value ?? ''
}

function unknownToken(store: Store): ConsulError {
  const first = store.read((txn) => txn.counter(BOOTSTRAP_COUNTER)) === 0
  if (!first) return new ConsulError('acl-not-found')
  const hint = 'ACL system must be bootstrapped before making any requests that require authorization'
  return new ConsulError('acl-not-found', `${hint}: ACL not found`)
}

/** Those that no server has to be asked for: an agent that is cut off can still be managed by its recovery token. */
function withOwnTokens({ config, tokens }: RightsParts, find: FindRights): FindRights {
  const recovery = lasting(recoveryAuthorizer(config.nodeName))
  return (secret) => {
    if (ROOT_SECRETS.has(secret)) throw new ConsulError('refused', 'Cannot resolve root ACL')
    if (secret === '') return find(ANONYMOUS_SECRET)
    return isSame(tokens.get('agent_recovery'), secret) ? recovery : find(secret)
  }
}

function recoveryAuthorizer(nodeName: string): ReturnType<Compile> {
  const rules = new Permissions([
    { resource: 'agent', prefix: false, name: nodeName, level: 'write' },
    { resource: 'node', prefix: true, name: '', level: 'read' },
  ])
  return makeAuthorizer(rules, 'deny', `agent-recovery:${nodeName}`)
}

/** In a time that tells nothing of where they differ. @param kept "" is nobody's */
function isSame(kept: string, shown: string): boolean {
  if (kept === '' || kept.length !== shown.length) return false
  // Each request comes by here: two buffers for the system's comparison would cost more than all else that is asked of it.
  let differs = 0
  for (let i = 0; i < kept.length; i++) differs |= kept.charCodeAt(i) ^ shown.charCodeAt(i)
  return differs === 0
}
