/**
 * Rights as a server's own state gives them. A secret is looked up once; what was found holds until one of the rows that it
 * rests on changes, so that a request costs one look into a map, and a right that is taken away is gone with the commit.
 */
import type { WallMs } from '../../base/units.ts'
import type { Compile } from '../../core/acl/compile.ts'
import { policiesOf } from '../../core/acl/grants.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { exactKey, fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclPolicy, AclToken } from '../../model/acl.ts'
import { expiryOf, onExpiry, PassingRights } from './rights.ts'

/** Of so many secrets the rights are remembered. */
const REMEMBERED_MAX = 65_536

export interface StateRightsParts {
  store: Store
  datacenter: string
  compile: Compile
  host: Pick<Host, 'now' | 'date' | 'wake'>
  /** Called with each secret that a token is found for. */
  hide(secret: string): void
}

interface Remembered {
  rights: PassingRights
  expires: WallMs
  unwatch: Cancel
}

/** @returns undefined for a secret that no token of the state has, or one that has expired */
export function stateRights({ store, datacenter, compile, host, hide }: StateRightsParts) {
  const remembered = new Map<string, Remembered>()

  function forget(secret: string): void {
    const known = remembered.get(secret)
    if (known === undefined) return
    remembered.delete(secret)
    known.unwatch()
    known.rights.end()
  }

  return (secret: string): PassingRights | undefined => {
    const known = remembered.get(secret)
    if (known !== undefined) {
      if (known.expires === Number.POSITIVE_INFINITY || host.date() < known.expires) return known.rights
      forget(secret)
      return undefined
    }
    const found = store.read((txn) => lookUp(txn, secret, datacenter))
    if (found === undefined) return undefined
    const { token, policies, rows } = found
    hide(secret)
    const expires = expiryOf(token)
    if (host.date() >= expires) return undefined
    let cancelExpiry: Cancel | undefined
    const rights = new PassingRights(compile(policies, token.AccessorID), token, (watched) => {
      cancelExpiry?.()
      cancelExpiry = watched ? onExpiry(host, expires, () => forget(secret)) : undefined
    })
    const unwatch = store.watch({ keys: rows, prefixes: new Set() }, () => forget(secret))
    remembered.set(secret, { rights, expires, unwatch })
    if (remembered.size > REMEMBERED_MAX) forget(remembered.keys().next().value!)
    return rights
  }
}

/** The rows as `Footprint` names them: a policy that is missing may come. */
function lookUp(txn: ReadTxn, secret: string, datacenter: string) {
  const key = exactKey(secret)
  const token: AclToken | undefined = txn.get('acl-tokens', key)
  if (token === undefined) return undefined
  const rows = new Set([`acl-tokens\0${key}`])
  const row = <T extends 'acl-policies' | 'acl-roles'>(table: T, id: string) => {
    rows.add(`${table}\0${fold(id)}`)
    return txn.get(table, fold(id))
  }
  const policies: AclPolicy[] = policiesOf(
    token,
    { policy: (id) => row('acl-policies', id), role: (id) => row('acl-roles', id) },
    datacenter,
  )
  return { token, policies, rows }
}
