/**
 * Handles tokens of the legacy ACL system (before Consul 1.4, supported until 1.10). They are kept but grant nothing,
 * since their rules use another syntax. Each gets an accessor ID, as Consul 1.8 leaders assign one.
 */

import type { Log } from '../../../base/logging/log.ts'
import { type Random, uuid } from '../../../base/random.ts'
import type { Store } from '../../../core/store/store.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { countGrants, GRANT_KINDS } from '../../../model/acl/grant-kinds.ts'
import type { Replica } from '../../raft/replica.ts'

/** Maximum number of tokens per command. */
const BATCH = 128
/** Maximum number of accessor IDs in the warning. */
const NAMED_MAX = 5

export interface LegacyTokensDeps {
  random: Random
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'propose'>
  log: Log
}

export async function upgradeLegacyTokens({ random, store, replica, log }: LegacyTokensDeps): Promise<void> {
  const legacy = store.read((txn) => [...txn.prefix('acl-tokens', '')]).filter(({ Type }) => Type !== '')
  const withoutAccessor = legacy.filter(({ AccessorID }) => AccessorID === '')
  const upgraded = withoutAccessor.map((token) => ({ ...token, AccessorID: uuid(random) }))
  const options = { CAS: true, AllowMissingLinks: true, ProhibitUnprivileged: false, FromReplication: false }
  for (let at = 0; at < upgraded.length; at += BATCH) {
    await replica.propose({ type: 'ACLTokenSet', body: { ...options, Tokens: upgraded.slice(at, at + BATCH) } })
  }
  const unprivileged = [...legacy.filter(({ AccessorID }) => AccessorID !== ''), ...upgraded].filter(grantsNothing)
  if (unprivileged.length === 0) return
  const shown = unprivileged.slice(0, NAMED_MAX).map(({ AccessorID }) => AccessorID)
  log.warn(
    'legacy ACL tokens (from before Consul 1.4) grant no permissions: attach a policy or role to each with "consul acl token update", or delete it',
    { tokens: unprivileged.length, accessors: shown.join(', ') + (unprivileged.length > NAMED_MAX ? ', ...' : '') },
  )
}

function grantsNothing(token: AclToken): boolean {
  return countGrants(token, GRANT_KINDS) === 0
}
