/** Reads tokens, policies and roles for responses: links get their current names, and dangling links are dropped. */

import type { Index } from '../../../base/text/units.ts'
import type { AclLink, AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import { FIRST_TOKEN_COPY } from '../../../model/cluster/system-metadata.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { aclNamePrefix, exactKey, fold } from '../engine/tables.ts'
import { readIndex } from '../read-indexes.ts'
import { systemMetadata } from '../system-metadata.ts'

type LinkTable = 'acl-policies' | 'acl-roles'
type Owner = Pick<AclToken, 'Policies'> & Partial<Pick<AclToken, 'Roles'>>

/** For one read. It looks each policy and role up once, since many tokens share them. */
export class LinkReader {
  readonly #txn: ReadTxn
  readonly #names = { 'acl-policies': new Map<string, string | null>(), 'acl-roles': new Map<string, string | null>() }
  readonly #indexes = new Map<string, Index>()

  constructor(txn: ReadTxn) {
    this.#txn = txn
  }

  token(token: AclToken): AclToken {
    const Policies = this.current('acl-policies', token.Policies)
    const Roles = this.current('acl-roles', token.Roles)
    return Policies === token.Policies && Roles === token.Roles ? token : { ...token, Policies, Roles }
  }

  current(table: LinkTable, links: AclLink[] | null): AclLink[] | null {
    if (links === null || links.every(({ ID, Name }) => this.#nameOf(table, ID) === Name)) return links
    return links.flatMap(({ ID }) => {
      const Name = this.#nameOf(table, ID)
      return Name === null ? [] : [{ ID, Name }]
    })
  }

  /** The index of the last change to the links of a token or role, which its own table's index misses. */
  index({ Policies, Roles }: Owner): Index {
    return Math.max(this.#indexOf(Policies), this.#indexOf(Roles))
  }

  #indexOf(links: AclLink[] | null | undefined): Index {
    let highest = 0
    for (const { ID } of links ?? []) {
      let index = this.#indexes.get(ID)
      if (index === undefined) {
        index = readIndex(this.#txn, 'ACL link', ID)
        this.#indexes.set(ID, index)
      }
      highest = Math.max(highest, index)
    }
    return highest
  }

  #nameOf(table: LinkTable, id: string): string | null {
    let name = this.#names[table].get(id)
    if (name === undefined) {
      name = this.#txn.get(table, fold(id))?.Name ?? null
      this.#names[table].set(id, name)
    }
    return name
  }
}

export function tokenWithCurrentLinks(txn: ReadTxn, token: AclToken): AclToken {
  return new LinkReader(txn).token(token)
}

export function roleWithCurrentLinks(txn: ReadTxn, role: AclRole): AclRole {
  const Policies = new LinkReader(txn).current('acl-policies', role.Policies)
  return Policies === role.Policies ? role : { ...role, Policies }
}

/** The highest `LinkReader.index` of these tokens or roles. */
export function linksIndex(txn: ReadTxn, owners: Iterable<Owner>): Index {
  const links = new LinkReader(txn)
  let index = 0
  for (const owner of owners) index = Math.max(index, links.index(owner))
  return index
}

export function tokenBySecret(txn: ReadTxn, secret: string): AclToken | undefined {
  return txn.get('acl-tokens', exactKey(secret))
}

export function policyByName(txn: ReadTxn, name: string): AclPolicy | undefined {
  for (const policy of txn.by('acl-policies-by-name', aclNamePrefix(name))) return policy
  return undefined
}

export function roleByName(txn: ReadTxn, name: string): AclRole | undefined {
  for (const role of txn.by('acl-roles-by-name', aclNamePrefix(name))) return role
  return undefined
}

/** Whether this secondary datacenter may still lack tokens that the primary has had all along. */
export const isFirstTokenCopy = (txn: ReadTxn): boolean => systemMetadata(txn, FIRST_TOKEN_COPY) !== undefined
