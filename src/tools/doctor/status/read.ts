/** The reads of `consul status`, which are those of the web UI's overview. `consul doctor` shares some. */

import { ApiError, type Consul, type RequestOptions } from '../../../api/index.ts'
import { attribute, FAILING_INSTANCES } from '../../../api/overview/attribute.ts'
import { type FailingCheck, untimed } from '../../../api/overview/failures.ts'
import { messageOf } from '../../../base/message-of.ts'
import { errorOfResponse } from '../../../cli/response-error.ts'
import { DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { withoutMirrors } from '../../../model/catalog/drain-check.ts'
import { ConsulError } from '../../../model/errors.ts'
import { oneLine, type Unchecked } from '../finding.ts'

/** Whether the token lacks a permission. One that no server could resolve is denied too, but may well have it. */
export function isDenial(error: unknown): boolean {
  const { code, message: text = '' } = error instanceof ConsulError ? error : (errorOfResponse(error) ?? {})
  return code === 'permission-denied' && !text.includes(DOWN_ACCESSOR)
}

/** The client's own deadline, or that of its signal, has passed. */
export function isTimeout(error: unknown): boolean {
  return error instanceof Error && (error.name === 'TimeoutError' || isTimeout(error.cause))
}

/** Collects what could not be read, with the reason. */
export class Reads {
  readonly unchecked: Unchecked[] = []
  /** Those among them that neither a permission nor the agent's version accounts for. */
  readonly failures: Unchecked[] = []
  /** The error of a read whose token does not exist. */
  unknownToken: unknown

  /** @returns undefined if the read fails */
  async attempt<T>(subject: string, permission: string, read: Promise<T>): Promise<T | undefined> {
    try {
      return await read
    } catch (error) {
      this.failed(subject, error, permission)
      return undefined
    }
  }

  failed(Subject: string, error: unknown, Permission: string): void {
    const {
      code,
      kind,
      message = messageOf(error),
    } = errorOfResponse(error) ?? (error instanceof ConsulError ? error : {})
    if (code === 'acl-not-found' && error instanceof ApiError) this.unknownToken = error
    const isSwitchedOff =
      code === 'acl-disabled' || kind === 'mesh-disabled' || kind === 'peering-disabled' || kind === 'history-disabled'
    if (isSwitchedOff) return
    if (isDenial(error) && Permission !== '') this.denied(Subject, Permission)
    else if (isUnsupported(error)) this.skipped(Subject, 'the agent or a server runs Consul or an earlier release')
    else {
      const Reason = isTimeout(error) ? 'there was no response in time' : oneLine(message)
      this.skipped(Subject, Reason)
      const isOutage = !(error instanceof ApiError) || error.status >= 429
      if (isOutage && !isDenial(error)) this.failures.push({ Subject, Reason })
    }
  }

  denied(Subject: string, Permission: string): void {
    this.unchecked.push({ Subject, Reason: `the token lacks ${Permission}`, Permission })
  }

  skipped(Subject: string, Reason: string): void {
    this.unchecked.push({ Subject, Reason })
  }
}

const isUnsupported = (error: unknown) =>
  error instanceof ApiError && (error.status === 404 || errorOfResponse(error)?.kind === 'unknown-method')

export type Failing = ReturnType<typeof attribute> & {
  /** False if ACLs may hide failures. */
  isComplete: boolean
  /** False if more checks fail than the servers list. */
  isWhole: boolean
}

/** While nothing fails, this is one small read, whatever the size of the catalog. */
export async function readFailing(consul: Consul, reads: Reads, options: RequestOptions): Promise<Failing | undefined> {
  const subject = 'failing services and nodes'
  const found = await reads.attempt(subject, 'node:read and service:read', failingChecks(consul, options))
  if (found === undefined) return undefined
  const { checks, isWhole, isComplete, isTimed } = found
  if (!isComplete) reads.denied(`some ${subject}`, 'node:read and service:read on all names')
  // Consul cannot count instances by health, and would list all nodes of all services.
  const selection = { ...options, brief: true, filter: isTimed ? '' : FAILING_INSTANCES }
  const summaries =
    checks.length === 0 ? undefined : await reads.attempt('failing services', '', consul.ui.services(selection))
  return { ...attribute(checks, isWhole, summaries?.value ?? []), isComplete, isWhole }
}

async function failingChecks(consul: Consul, options: RequestOptions) {
  try {
    const { Failing, FailingCount, Complete } = (await consul.ui.healthHistory(options)).value
    return {
      checks: Failing as FailingCheck[],
      isWhole: Failing.length === FailingCount,
      isComplete: Complete,
      isTimed: true,
    }
  } catch (error) {
    if (!isUnsupported(error)) throw error
  }
  const everything = (['node', 'service'] as const).map((Resource) => ({ Resource, Access: 'read' as const }))
  const [critical, warning, permissions] = await Promise.all([
    consul.health.state('critical', options),
    consul.health.state('warning', options),
    // Consul does not tell an anonymous caller that it has filtered a result.
    consul.acl.authorize(everything, options).catch(() => []),
  ])
  const isComplete = permissions.every(({ Allow }) => Allow)
  return {
    checks: [...withoutMirrors(critical.value), ...warning.value].map(untimed),
    isWhole: true,
    isComplete,
    isTimed: false,
  }
}
