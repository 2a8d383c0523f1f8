/** Builds the token that auto-config issues to an agent: a local token with the agent's node identity. */
import type { AclToken } from '../../../model/acl/acl.ts'
import type { Command } from '../../../model/command.ts'
import { ZERO_TIME } from '../../../model/time.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import type { Env } from '../table.ts'
import { newToken } from './token.ts'

/** @throws ConsulError refused if this datacenter does not store tokens */
export function nodeTokenCommand(txn: ReadTxn, node: string, Description: string, env: Env): Command {
  const draft: AclToken = {
    AccessorID: '',
    SecretID: '',
    Description,
    Local: true,
    AuthMethod: '',
    Type: '',
    Rules: '',
    Policies: null,
    Roles: null,
    ServiceIdentities: null,
    NodeIdentities: [{ NodeName: node, Datacenter: env.datacenter }],
    ExpirationTime: null,
    ExpirationTTL: 0,
    CreateTime: ZERO_TIME,
    Hash: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  return { type: 'ACLTokenSet', body: { ...options, Tokens: [newToken(txn, draft, env)] } }
}
