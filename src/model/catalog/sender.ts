/**
 * Who has sent a registration. Its content cannot tell, since a script may copy all that an agent sends for its node.
 *
 * The sender is in the request's `ModifyIndex`, which servers of every version forward and log, and otherwise ignore.
 * Consul's would drop a new field.
 */
import type { RegisterRequest } from './catalog.ts'

/** `unknown` is what agents of Consul send, both for themselves and for their HTTP clients. */
export type Sender = 'own-agent' | 'api-client' | 'unknown'

/** No row has the index of `own-agent`, so a copied row cannot pass for it. */
const INDEXES = { 'own-agent': Number.MAX_SAFE_INTEGER, 'api-client': 1 } as const

/** The fields that name the sender of a registration. */
export function sentBy(sender: keyof typeof INDEXES): { ModifyIndex: number } {
  return { ModifyIndex: INDEXES[sender] }
}

export function senderOf({ ModifyIndex }: RegisterRequest): Sender {
  if (!ModifyIndex) return 'unknown'
  return ModifyIndex === INDEXES['own-agent'] ? 'own-agent' : 'api-client'
}
