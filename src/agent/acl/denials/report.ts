/** Reports one agent's record of denials, without what the reader may not see. It is loaded on first use. */
import type { RecentCallers } from '../../../base/metrics/callers.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { maySeeCallers } from '../../../core/acl/callers.ts'
import type { Need } from '../../../core/acl/denials/needs.ts'
import type { DenialRow } from '../../../core/acl/denials/record.ts'
import { ruleOf } from '../../../core/acl/denials/rule.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import type { Host } from '../../../host/host.ts'
import { ANONYMOUS_TOKEN_ID } from '../../../model/acl/acl.ts'
import {
  type AclDenial,
  type AclDenials,
  type DenialsQuery,
  UNKNOWN_ACCESSOR,
  WITHHELD,
} from '../../../model/acl/denials.ts'
import type { Self } from '../../../serve/backend.ts'
import { mayRead } from '../../../serve/http/framework/permit.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type ResolveToken, tokenOfAuthorizer } from '../resolved-token.ts'
import type { DenialRecorder } from './recorder.ts'

/** Of one agent. Every group of the record has at least its latest rows among them. */
const ROWS_MAX = 500

export interface DenialsDeps {
  config: Pick<RuntimeConfig, 'acl' | 'nodeName'>
  host: Pick<Host, 'date' | 'log'>
  /** Undefined without ACLs. */
  denials: Pick<DenialRecorder, 'record' | 'tokens'> | undefined
  callers: Pick<RecentCallers, 'collect'>
  resolveToken: ResolveToken
  local: Pick<Self, 'checks' | 'ttlOf'>
}

/** Rejects unless the query's token has `agent:read` on this agent. */
export async function agentDenials(deps: DenialsDeps, { Token = '', Accessor }: DenialsQuery): Promise<AclDenials> {
  const { acl, nodeName: Node } = deps.config
  const { authorizer } = await deps.resolveToken(Token)
  requirePermission(authorizer, 'agent', 'read', Node)
  // Read workers pass on their denials together with their callers.
  await deps.callers.collect?.()
  const rows = (deps.denials?.record.list(deps.host.date()) ?? []).filter(
    (row) => Accessor === '' || (row.accessor === Accessor && showsCaller(deps, authorizer, row)),
  )
  const DefaultPolicy = acl.enabled ? acl.defaultPolicy : ''
  return {
    Denials: shownTo(deps, authorizer, rows.slice(0, ROWS_MAX)),
    Agents: [{ Node, DefaultPolicy, Omitted: Math.max(0, rows.length - ROWS_MAX), Error: '' }],
  }
}

export const latestFirst = (a: AclDenial, b: AclDenial): number => Date.parse(b.LastTime) - Date.parse(a.LastTime)

/**
 * A token that stands for the callers without one is nobody's own: the anonymous token, the default token and the DNS
 * token. A server cannot tell whether the token of an RPC is another agent's default token.
 */
function isOwn({ denials }: DenialsDeps, reader: Authorizer, { accessor, group, operation }: DenialRow): boolean {
  if (reader.accessor !== accessor || accessor === ANONYMOUS_TOKEN_ID) return false
  if (group === 'tokenless' || group === 'dns' || (group === 'token' && operation.startsWith('RPC '))) return false
  const secret = tokenOfAuthorizer(reader)?.SecretID
  return secret === undefined || secret !== denials?.tokens?.defaultToken()
}

const showsCaller = (deps: DenialsDeps, reader: Authorizer, row: DenialRow) =>
  isOwn(deps, reader, row) || maySeeCallers(reader)

/** @param reader has `agent:read` on this agent */
export function shownTo(deps: DenialsDeps, reader: Authorizer, rows: readonly DenialRow[]): AclDenial[] {
  const { nodeName: Node } = deps.config
  // The agent may have learned since that a text is a secret.
  const { secrets } = deps.host.log
  const readable = deps.local.checks().filter(({ check }) => mayRead(reader, check, Node))
  const checkIds = new Set(readable.map(({ check }) => check.CheckID))
  // A token that may write ACLs can grant itself any name.
  const readsAllNames = reader.allowed('acl', 'write', '')

  function shown(row: DenialRow): AclDenial {
    const mayName = ({ resource, name }: Need) =>
      name === '' || readsAllNames || isOwn(deps, reader, row) || reader.allowed(resource, 'read', name)
    const names = row.needs.map((need) => (mayName(need) ? secrets.redact(need.name) : WITHHELD))
    const hasRule = row.needs.every(({ hasRule, name }, at) => hasRule && names[at] === name)
    const hasCaller = showsCaller(deps, reader, row)
    const isNobody = row.accessor === UNKNOWN_ACCESSOR || row.accessor === ANONYMOUS_TOKEN_ID
    const readsToken = isOwn(deps, reader, row) || reader.allowed('acl', 'read', '')
    const CheckID = checkIds.has(row.checkId) ? row.checkId : ''
    return {
      Node,
      Kind: row.kind,
      Origin: row.origin,
      Accessor: hasCaller || isNobody ? row.accessor : WITHHELD,
      Description: readsToken ? secrets.redact(row.description) : '',
      Address: hasCaller || row.address === '' ? row.address : WITHHELD,
      Operation: row.operation,
      Missing: row.needs.map(({ resource: Resource, access: Access, isPrefix: IsPrefix }, at) => ({
        Resource,
        Access,
        Name: names[at]!,
        IsPrefix,
      })),
      Rule: hasRule ? row.needs.map(ruleOf).join('\n') : '',
      IsOverridden: row.needs.some(({ isOverridden }) => isOverridden),
      OverridesDeny: row.needs.some(({ overridesDeny }) => overridesDeny),
      CheckID,
      CheckTTLMs: CheckID === '' ? 0 : (deps.local.ttlOf?.(CheckID) ?? 0),
      Count: row.count,
      FirstTime: new Date(row.firstAt).toISOString(),
      LastTime: new Date(row.lastAt).toISOString(),
    }
  }
  return rows.map(shown).sort(latestFirst)
}
