/** A token with every field at its zero value, as the base of the tokens that servers create. */
import { ZERO_TIME } from '../time.ts'
import type { AclToken } from './acl.ts'

export const EMPTY_TOKEN: Readonly<AclToken> = {
  AccessorID: '',
  SecretID: '',
  Description: '',
  Policies: null,
  Roles: null,
  ServiceIdentities: null,
  NodeIdentities: null,
  Type: '',
  Rules: '',
  Local: false,
  AuthMethod: '',
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: ZERO_TIME,
  Hash: null,
  CreateIndex: 0,
  ModifyIndex: 0,
}
