/** Validates the IDs in ACL lookups. */
import { refused } from '../errors.ts'

const ID_LENGTH = 36

/** @throws ConsulError refused for an ID of the wrong length, with the error text of Consul's state store */
export function vetId(noun: 'token' | 'policy' | 'role' | 'binding rule', id: string): void {
  if (id.length !== ID_LENGTH) throw refused(`failed acl ${noun} lookup: index error: UUID must be 36 characters`)
}
