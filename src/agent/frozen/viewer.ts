/** The token that reads a served snapshot. It has a store of its own, so that no list or export includes it. */
import { uuid } from '../../base/random.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore, type Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { type AclToken, MANAGEMENT_POLICY_ID } from '../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../model/acl/empty-token.ts'
import { BUILTIN_POLICIES } from '../../model/acl/policies.ts'
import { timeOf } from '../../model/time.ts'

export interface Viewer {
  token: AclToken
  store: Store
}

/** It is a management token, because reading the secret of a lost token takes `acl:write`. */
export function makeViewer(host: Pick<Host, 'random' | 'date'>): Viewer {
  const policy = BUILTIN_POLICIES.find(({ ID }) => ID === MANAGEMENT_POLICY_ID)!
  const token: AclToken = {
    ...EMPTY_TOKEN,
    AccessorID: uuid(host.random),
    SecretID: uuid(host.random),
    Description: 'Snapshot viewer',
    Policies: [{ ID: policy.ID, Name: policy.Name }],
    CreateTime: timeOf(host.date()),
  }
  const store = makeStore(memoryRows())
  const replacement = store.replace()
  const stored = { Syntax: 0, Datacenters: null, Hash: null, CreateIndex: 1, ModifyIndex: 1 }
  replacement.txn.put('acl-policies', { ...policy, ...stored })
  replacement.txn.put('acl-tokens', token)
  replacement.commit(1)
  return { token, store }
}
