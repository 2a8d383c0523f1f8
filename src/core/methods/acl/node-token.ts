/** Builds the token that auto-config issues to an agent: a local token with the agent's node identity. */
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import type { Command } from '../../../model/command.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import type { Env } from '../table.ts'
import { newToken } from './token.ts'

/** @throws ConsulError refused if this datacenter does not store tokens */
export function nodeTokenCommand(txn: ReadTxn, node: string, Description: string, env: Env): Command {
  const NodeIdentities = [{ NodeName: node, Datacenter: env.datacenter }]
  const draft = { ...EMPTY_TOKEN, Description, Local: true, NodeIdentities }
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  return { type: 'ACLTokenSet', body: { ...options, Tokens: [newToken(txn, draft, env)] } }
}
