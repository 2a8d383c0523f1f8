/**
 * The RPCs of one run of anti-entropy. Its tasks are generators, which yield a call and are resumed with its result.
 */

import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Origin } from '../../model/catalog/origin.ts'
import { sentBy } from '../../model/catalog/sender.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { isAclError } from '../../model/errors.ts'
import type { Answers } from './answers.ts'
import type { Checks } from './checks.ts'
import type { LocalCall, LocalContext, LocalInput, LocalSettings } from './messages.ts'
import type { LocalState } from './state.ts'
import type { UnsyncedReporter } from './unsynced-reporter.ts'

export interface SyncDeps extends LocalContext {
  state: LocalState
  checks: Checks
  answers: Answers
  reporter: UnsyncedReporter
}

export type Call = Pick<LocalCall, 'method' | 'args'>
export type CallResult = LocalInput & { kind: 'reply' | 'failed' }
export type Task<Result = void> = Generator<Call, Result, CallResult>

/**
 * Why a write failed:
 * - `denied`: its token is unknown or lacks a permission;
 * - `refused`: the servers do not accept its size or form;
 * - `full`: they have no memory for it at present;
 * - `missing`: the catalog lacks the service or check that it refers to;
 * - `outage`: any other write would fail too.
 */
export type Failure = LocalInput & { kind: 'failed'; cause: 'denied' | 'refused' | 'full' | 'missing' | 'outage' }

const REFUSALS: ReadonlySet<ErrorCode> = new Set(['refused', 'bad-request', 'not-found', 'too-large'])

export function agentToken({ tokens }: LocalSettings): string {
  return tokens?.agent() ?? ''
}

type Rows = Pick<RegisterRequest, 'Service' | 'Check' | 'Checks' | 'SkipNodeUpdate'>

export function registration(settings: LocalSettings, Token: string, rows: Rows): Call {
  const node = {
    Datacenter: settings.datacenter,
    ID: settings.nodeId,
    Node: settings.nodeName,
    Address: settings.address,
    TaggedAddresses: settings.taggedAddresses,
    NodeMeta: settings.meta,
    ...(settings.locality && { Locality: settings.locality }),
  }
  return { method: 'Catalog.Register', args: { ...node, ...sentBy('own-agent'), SkipNodeUpdate: true, Token, ...rows } }
}

export function checkUpdate(settings: LocalSettings, { CheckID, ServiceID, Status, Output }: HealthCheck): Call {
  const node = { Datacenter: settings.datacenter, Node: settings.nodeName, NodeID: settings.nodeId }
  return {
    method: 'Catalog.UpdateCheck',
    args: { ...node, CheckID, ServiceID, Status, Output, Token: agentToken(settings) },
  }
}

export type RowId = { ServiceID: string } | { CheckID: string }

export function deregistration(
  { datacenter, nodeName }: LocalSettings,
  Token: string,
  row: RowId,
  Origin: Origin,
): Call {
  return { method: 'Catalog.Deregister', args: { Datacenter: datacenter, Node: nodeName, ...row, Token, Origin } }
}

/**
 * Errors arrive as text, and an unknown one may be a rule of the servers or a broken connection between two of them.
 * It counts as a refusal only if they accept an empty write, and then reject this one again.
 */
export function* write(settings: LocalSettings, call: Call): Task<Failure | undefined> {
  const first = failureOf(yield call)
  if (first?.cause !== 'refused' || first.code !== 'refused') return first
  const control = failureOf(yield registration(settings, call.args.Token ?? '', {}))
  if (control?.cause === 'outage' || control?.cause === 'refused') return { ...first, cause: 'outage' }
  return failureOf(yield call)
}

export function failureOf(result: CallResult): Failure | undefined {
  if (result.kind === 'reply') return undefined
  const { code, errorKind } = result
  if (errorKind === 'unknown-service' || errorKind === 'missing-service' || errorKind === 'unknown-check')
    return { ...result, cause: 'missing' }
  if (isAclError(code)) return { ...result, cause: 'denied' }
  if (code === 'memory-full') return { ...result, cause: 'full' }
  return { ...result, cause: REFUSALS.has(code) && errorKind !== 'server-failure' ? 'refused' : 'outage' }
}
